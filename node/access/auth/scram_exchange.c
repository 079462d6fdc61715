#include "node/access/auth/scram_exchange.h"

#include "base/check.h"
#include "base/split.h"
#include "node/formats/json/base64.h"

static bool is_text(struct slice message)
{
    return message.size && message.size <= SCRAM_MESSAGE_SIZE_MAX && !memchr(message.data, 0, message.size);
}

/* Takes the next attribute, which must begin with `prefix` and have a value. */
static bool take_attribute(struct slice *rest, const char *prefix, struct slice *value)
{
    *value = split_next(rest, ',');
    return split_prefix(value, prefix) && value->size;
}

static bool unescape_name(struct slice text, struct buf *name)
{
    buf_clear(name);
    while (text.size) {
        if (split_prefix(&text, "=2C")) {
            buf_put_u8(name, ',');
        } else if (split_prefix(&text, "=3D")) {
            buf_put_u8(name, '=');
        } else {
            if (text.data[0] == '=') return false;
            buf_put_u8(name, text.data[0]);
            text = slice_of(text.data + 1, text.size - 1);
        }
    }
    return true;
}

static bool is_printable(struct slice text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.data[i] <= ' ' || text.data[i] > '~') return false;
    return true;
}

/* Optional extensions follow the nonce, and are ignored. A mandatory one would come before the name. */
bool scram_exchange_read_first(struct scram_exchange *x, struct slice message)
{
    struct slice rest = message, name, nonce;
    CHECK(!x->challenged_size);
    if (!is_text(message)) return false;
    struct slice channel_binding = split_next(&rest, ','), acts_as = split_next(&rest, ','), bare = rest;
    if (!slice_is(channel_binding, "n") && !slice_is(channel_binding, "y")) return false;
    if (!take_attribute(&rest, "n=", &name) || !take_attribute(&rest, "r=", &nonce)) return false;
    if (acts_as.size && !(split_prefix(&acts_as, "a=") && slice_equal(acts_as, name))) return false;
    if (!is_printable(nonce) || !unescape_name(name, &x->user)) return false;
    buf_clear(&x->binding);
    base64_encode(&x->binding, slice_of(message.data, message.size - bare.size));
    buf_set(&x->nonce, nonce);
    x->client_nonce_size = nonce.size;
    buf_set(&x->transcript, bare);
    return true;
}

void scram_exchange_challenge(struct scram_exchange *x, const struct scram_verifier *verifier,
                              const uint8_t random[SCRAM_RANDOM_SIZE], struct buf *out)
{
    size_t start = out->size;
    CHECK(!x->challenged_size);
    x->verifier = *verifier;
    for (size_t i = 0; i < SCRAM_RANDOM_SIZE; i++) buf_printf(&x->nonce, "%02x", random[i]);
    buf_printf(out, "r=%.*s,s=", (int)x->nonce.size, (const char *)x->nonce.data);
    base64_encode(out, slice_of(verifier->salt.data, verifier->salt.size));
    buf_printf(out, ",i=%u", verifier->iterations);
    buf_printf(&x->transcript, ",%.*s,", (int)(out->size - start), (const char *)out->data + start);
    x->challenged_size = x->transcript.size;
}

/* Before version 2.6.1, librdkafka repeats its own part in front of the whole nonce. */
static bool is_own_nonce(const struct scram_exchange *x, struct slice given)
{
    struct slice whole = buf_slice(&x->nonce), client = slice_of(whole.data, x->client_nonce_size);
    if (given.size == client.size + whole.size && split_begins_with(given, client))
        given = slice_of(given.data + client.size, whole.size);
    return slice_equal(given, whole);
}

bool scram_exchange_read_final(struct scram_exchange *x, struct slice message, struct scram_proof *proof)
{
    struct slice rest = message, binding, nonce, last = {0};
    CHECK(x->challenged_size);
    if (!is_text(message)) return false;
    if (!take_attribute(&rest, "c=", &binding) || !slice_equal(binding, buf_slice(&x->binding))) return false;
    if (!take_attribute(&rest, "r=", &nonce) || !is_own_nonce(x, nonce)) return false;
    while (rest.data) last = split_next(&rest, ',');
    size_t signed_size = message.size - last.size - strlen(",");
    buf_clear(&x->proof);
    if (!split_prefix(&last, "p=") || !last.size || !base64_decode(&x->proof, last)) return false;
    x->transcript.size = x->challenged_size;
    buf_put(&x->transcript, message.data, signed_size);
    *proof = (struct scram_proof){x->verifier.mechanism, buf_slice(&x->transcript), buf_slice(&x->proof)};
    return true;
}

void scram_exchange_confirm(const struct scram_exchange *x, struct buf *out)
{
    struct scram_bytes signature = scram_sign(&x->verifier, buf_slice(&x->transcript));
    buf_printf(out, "v=");
    base64_encode(out, slice_of(signature.data, signature.size));
}

void scram_exchange_close(struct scram_exchange *x)
{
    struct buf *buffers[] = {&x->user, &x->binding, &x->nonce, &x->transcript, &x->proof};
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++) buf_close(buffers[i]);
    *x = (struct scram_exchange){0};
}
