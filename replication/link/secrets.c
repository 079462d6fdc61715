#include "replication/link/secrets.h"

static void compute(uint8_t proof[static LINK_PROOF_SIZE], const struct link_handshake *h, struct slice secret,
                    bool of_dialler)
{
    link_proof(proof, secret, of_dialler, h->is_dialler ? h->hello : h->peer_hello,
               h->is_dialler ? h->peer_hello : h->hello);
}

static void put_proof(struct buf *out, const struct link_handshake *h, struct slice secret)
{
    uint8_t proof[LINK_PROOF_SIZE];
    compute(proof, h, secret, h->is_dialler);
    buf_put(out, proof, sizeof proof);
}

void link_secrets_prove(struct buf *out, const struct link_handshake *h, enum link_secret accepted)
{
    if (!h->is_dialler) {
        CHECK(accepted != LINK_SECRET_NONE);
        put_proof(out, h, accepted == LINK_SECRET_OLD ? h->old_secret : h->secret);
        return;
    }
    put_proof(out, h, h->secret);
    if (h->old_secret.size) put_proof(out, h, h->old_secret);
}

static bool is_proof_of(const struct link_handshake *h, struct slice secret, struct slice given)
{
    uint8_t expected[LINK_PROOF_SIZE];
    compute(expected, h, secret, !h->is_dialler);
    return link_proof_equal(expected, given);
}

enum link_secret link_secrets_check(const struct link_handshake *h, struct slice payload)
{
    struct slice first = payload;
    struct slice second = {0};
    if (!h->is_dialler && payload.size == 2 * (size_t)LINK_PROOF_SIZE) {
        first.size = LINK_PROOF_SIZE;
        second = slice_of(payload.data + LINK_PROOF_SIZE, LINK_PROOF_SIZE);
    }
    if (is_proof_of(h, h->secret, first)) return LINK_SECRET_SHARED;
    if (is_proof_of(h, h->secret, second)) return LINK_SECRET_SECOND;
    if (!h->old_secret.size) return LINK_SECRET_NONE;
    bool has_old = is_proof_of(h, h->old_secret, first) || is_proof_of(h, h->old_secret, second);
    return has_old ? LINK_SECRET_OLD : LINK_SECRET_NONE;
}
