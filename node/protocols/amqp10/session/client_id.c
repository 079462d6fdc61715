/* Unique client IDs (JMS 2.0, section 6.1.2). A connection holds its ID as a hidden exclusive queue, so the ID is unique in
 * the vhost on all nodes, and becomes free when the connection or its node is gone. */
#include <ctype.h>
#include <inttypes.h>

#include "base/hash.h"
#include "node/protocols/amqp10/session/internal.h"

/* Qpid JMS asks for every connection to be the sole one, and makes up "ID:UUID:NUMBER" if the application has set no ID.
 * Claiming that would only delay its reconnection after a node has failed. */
static bool is_generated(struct slice id)
{
    static const char form[] = "ID:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx:";
    for (size_t i = 0; i < id.size; i++) {
        int wanted = i < sizeof form - 1 ? form[i] : 'x';
        if (wanted == 'x' ? !isxdigit(id.data[i]) : id.data[i] != wanted) return false;
    }
    return id.size >= sizeof form;
}

/* Proton for Python sends a list where the standard has an array. */
static bool wants_sole_connection(struct slice capabilities)
{
    struct reader r = reader_of(capabilities);
    struct amqp10_value v;
    if (!amqp10_next(&r, &v) || v.type != AMQP10_LIST)
        return amqp10_symbols_have(capabilities, CAPABILITY_SOLE_CONNECTION);
    for (r = reader_of(v.bytes); amqp10_next(&r, &v);)
        if (v.type == AMQP10_SYMBOL && slice_is(v.bytes, CAPABILITY_SOLE_CONNECTION)) return true;
    return false;
}

void amqp10_client_id_claim(struct amqp10_connection *c, const struct amqp10_open *open)
{
    struct slice id = open->container_id;
    struct declare_plan plan;
    struct buf name = {0};
    if (!wants_sole_connection(open->desired_capabilities) || is_generated(id)) return;
    buf_printf(&name, PUBLISH_DIRECT_REPLY_TO ".client-id.%016" PRIx64 "%016" PRIx64, hash_bytes(id.data, id.size, 1),
               hash_bytes(id.data, id.size, 2));
    declare_reply_queue(&c->principal, &plan);
    amqp_table_put_integer(&plan.arguments, "x-max-length", 0); /* Anybody can work out its name, and publish to it. */
    plan.command.name = buf_slice(&name);
    plan.command.arguments = buf_slice(&plan.arguments);
    plan.command.auto_delete = false;
    c->claim = c->backend->channel_open(c->backend->self, 0);
    c->request.awaits_reply = true;
    declare_submit(&c->principal, c->claim, &plan);
    declare_plan_close(&plan);
    buf_close(&name);
}

/* Qpid JMS turns exactly this error into an InvalidClientIDException. */
static void refuse_duplicate(struct amqp10_connection *c)
{
    struct buf info = {0};
    size_t map = amqp10_open_map(&info);
    amqp10_put_symbol(&info, slice_str("invalid-field"));
    amqp10_put_symbol(&info, slice_str("container-id"));
    amqp10_close(&info, map, 2);
    amqp10_fail_with_info(
        c, FAULT(CONDITION_INVALID_FIELD, "another connection has the client ID '%.*s'", SLICE_ARG(c->container)),
        buf_slice(&info));
    buf_close(&info);
}

bool amqp10_client_id_is_granted(struct amqp10_connection *c)
{
    struct refusal refusal;
    if (!c->claim) return true;
    amqp10_client_id_close_channel(c);
    if (amqp10_read_reply(c, false, &refusal) == RULE_DONE) return true;
    if (refusal.code == REFUSED_LOCKED) refuse_duplicate(c);
    else amqp10_fail(c, amqp10_fault_of(&refusal));
    return false;
}

void amqp10_client_id_close_channel(struct amqp10_connection *c)
{
    struct backend_channel *channel = c->claim;
    c->claim = NULL;
    if (channel) c->conn.partings += !c->backend->channel_close(c->backend->self, channel);
}
