#include "node/protocols/rules/link_claim.h"

#include <openssl/sha.h>

#include "node/formats/amqp/link_extension.h"
#include "node/formats/amqp10/types.h"
#include "node/formats/message/parked.h"
#include "node/queue/machine/annotations.h"
#include "router/members.h"

uint64_t link_claim_id(const struct principal *p, struct slice client_properties)
{
    int64_t claimed;
    if (!amqp_table_find_integer(client_properties, AMQP_LINK_ID, &claimed) || !claimed) return 0;
    if (p->kind != PRINCIPAL_CLIENT) return (uint64_t)claimed;
    uint8_t digest[SHA256_DIGEST_LENGTH];
    struct buf text = {0};
    buf_put_le64(&text, (uint64_t)claimed);
    auth_put_owner(&text, access_user(p), access_realm(&p->identity));
    CHECK(SHA256(text.data, text.size, digest));
    buf_close(&text);
    struct reader r = reader_of(slice_of(digest, sizeof digest));
    return reader_le64(&r) | 1;
}

enum rule_result link_claim_check_login(const struct principal *p, struct slice client_properties, bool is_anonymous,
                                        struct refusal *refusal)
{
    if (p->kind != PRINCIPAL_CLIENT) return RULE_DONE;
    if (!amqp_table_find(client_properties, AMQP_LINK_UNPRIVILEGED, &(struct amqp_value){0})) return RULE_DONE;
    const struct backend *backend = p->backend;
    struct slice given = buf_slice(&p->identity.given_name);
    bool is_confined = !backend->may_come(backend->self, access_user(p), false) ||
                       (given.size && !backend->may_come(backend->self, given, false));
    if (!is_anonymous && !is_confined) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_ACCESS,
                       "only an administrator's link can log in anonymously, or as a user who is confined to loopback "
                       "addresses; name another user in the URI");
}

bool link_claim_may_park(const struct principal *p)
{
    return topology_level(access_topology(p)) >= LEVEL_OF_VERSION_1_3;
}

static void annotate(struct buf *annotations, const char *key, struct slice text)
{
    struct buf value = {0};
    amqp10_put_string(&value, text);
    for (size_t i = value.size - text.size; i < value.size; i++) /* It must be valid UTF-8. */
        if (value.data[i] > '~') value.data[i] = '?';
    buf_put_counted(annotations, slice_str(key));
    buf_put_counted(annotations, buf_slice(&value));
    buf_close(&value);
}

void link_claim_park(const struct principal *p, struct backend_channel *channel, uint32_t group, uint64_t dseq,
                     bool is_unroutable, struct slice destination)
{
    CHECK(link_claim_may_park(p));
    struct buf annotations = {0};
    annotate(&annotations, "x-parked-reason", slice_str(parked_reason_name(is_unroutable ? PARKED_UNROUTABLE : PARKED_REJECTED)));
    annotate(&annotations, "x-parked-destination", destination);
    struct command_modify modify = {SETTLE_PARK, dseq, dseq, .annotations = buf_slice(&annotations)};
    p->backend->modify(p->backend->self, channel, group, &modify);
    buf_close(&annotations);
}
