/* Configurations and their bytes. */

#include "base/check.h"
#include "replication/group/raft_internal.h"

/* By hand, as it is done for each message that comes. */
void core_address_of(uint8_t node, char text[static CORE_ADDRESS_SIZE])
{
    if (node >= 100) *text++ = (char)('0' + node / 100);
    if (node >= 10) *text++ = (char)('0' + node / 10 % 10);
    *text++ = (char)('0' + node % 10);
    *text = 0;
}

void core_configuration_encode(const struct group_member *members, uint32_t count, struct buf *b)
{
    struct raft_configuration conf;
    struct raft_buffer encoded;
    char address[CORE_ADDRESS_SIZE];
    raft_configuration_init(&conf);
    for (uint32_t i = 0; i < count; i++) {
        core_address_of(members[i].node, address);
        CHECK(raft_configuration_add(&conf, members[i].node, address,
                                     members[i].role == GROUP_VOTER ? RAFT_VOTER : RAFT_STANDBY) == 0);
    }
    CHECK(raft_configuration_encode(&conf, &encoded) == 0);
    buf_put(b, encoded.base, encoded.len);
    raft_free(encoded.base);
    raft_configuration_close(&conf);
}

bool core_decode_configuration(struct slice bytes, struct raft_configuration *conf)
{
    struct raft_buffer buffer = {(void *)bytes.data, bytes.size};
    raft_configuration_init(conf);
    return bytes.size >= 8 && raft_configuration_decode(&buffer, conf) == 0;
}

uint32_t core_configuration_decode(struct slice bytes, struct group_member *members)
{
    struct raft_configuration conf;
    if (!core_decode_configuration(bytes, &conf)) return 0;
    uint32_t count = conf.n <= GROUP_MEMBERS_MAX ? conf.n : 0;
    for (uint32_t i = 0; i < count; i++) {
        members[i].node = (uint8_t)conf.servers[i].id;
        members[i].role = conf.servers[i].role == RAFT_VOTER ? GROUP_VOTER : GROUP_STANDBY;
    }
    raft_configuration_close(&conf);
    return count;
}

/* R11: the library remembers one configuration that is not committed, and what was committed before it. When two are in
 * the log and the second is replaced, it would go back behind the first, which others have committed: two majorities
 * could do without each other. The log knows better. */
void core_take_configuration(struct raft_core *c)
{
    struct raft_configuration conf;
    struct buf bytes = {0};
    bool committed;
    if (!c->out->configuration || c->faults->repair_off[11]) return;
    uint64_t index = c->out->configuration(c->arg, &bytes, &committed);
    CHECK(index && core_decode_configuration(buf_slice(&bytes), &conf));
    raft_configuration_close(&c->raft.configuration);
    c->raft.configuration = conf;
    c->raft.configuration_uncommitted_index = committed ? 0 : index;
    buf_close(&bytes);
}

bool core_configuration_is(const struct raft_core *c, struct slice bytes)
{
    struct raft_configuration conf;
    if (!core_decode_configuration(bytes, &conf)) return false;
    bool same = conf.n == c->raft.configuration.n;
    for (unsigned i = 0; i < conf.n && same; i++)
        same = conf.servers[i].id == c->raft.configuration.servers[i].id &&
               conf.servers[i].role == c->raft.configuration.servers[i].role;
    raft_configuration_close(&conf);
    return same;
}

uint64_t core_voters(const struct raft_core *c)
{
    uint64_t voters = 0;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *server = &c->raft.configuration.servers[i];
        if (server->role == RAFT_VOTER) voters |= UINT64_C(1) << (server->id & 63);
    }
    return voters;
}
