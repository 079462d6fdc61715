// room: node_access_auth
/* The input is a client's first message, a line end, and its final message. No proof fits an invented verifier, and
 * reading a message again changes nothing. */
#include "base/check.h"
#include "base/split.h"
#include "node/access/auth/scram_exchange.h"

static void finish(struct scram_exchange *x, struct slice message)
{
    static const uint8_t random[SCRAM_RANDOM_SIZE];
    struct scram_verifier verifier;
    struct scram_proof proof;
    struct buf out = {0};
    scram_invent(slice_str("secret"), buf_slice(&x->user), message.size % SCRAM_MECHANISMS, &verifier);
    scram_exchange_challenge(x, &verifier, random, &out);
    if (scram_exchange_read_final(x, message, &proof)) {
        size_t size = proof.transcript.size;
        CHECK(scram_exchange_read_final(x, message, &proof));
        CHECK(proof.transcript.size == size);
        CHECK(!scram_proof_fits(&verifier, &proof));
        scram_exchange_confirm(x, &out);
    }
    buf_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct scram_exchange x = {0};
    struct slice rest = slice_of(data, size), first = split_next(&rest, '\n');
    if (scram_exchange_read_first(&x, first)) {
        CHECK(scram_exchange_read_first(&x, first));
        CHECK(x.user.size > 0);
        finish(&x, rest);
    }
    scram_exchange_close(&x);
    return 0;
}
