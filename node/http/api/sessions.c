/* /api/connections/NAME/sessions: the sessions and links of an AMQP 1.0 connection. */
#include "node/formats/amqp10/performative.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/stats/client_walk.h"
#include "node/protocols/amqp10/session/connection.h"

static json_t *link_json(const struct amqp10_link_info *link)
{
    static const char *const modes[] = {"unsettled", "settled", "mixed"};
    json_t *o = json_object();
    json_put(o, "handle", json_integer(link->handle));
    json_put(o, "link_name", json_slice(link->name));
    json_put(o, link->is_incoming ? "target_address" : "source_address",
             link->address.size ? json_slice(link->address) : json_null());
    json_put(o, "max_message_size",
             link->message_size_max ? json_number(link->message_size_max) : json_string("unlimited"));
    json_put(o, "delivery_count", json_integer(link->delivery_count));
    json_put(o, "credit", json_integer(link->credit));
    if (link->is_incoming) {
        json_put(o, "snd_settle_mode", json_string(modes[link->settle_mode]));
        json_put(o, "unconfirmed_messages", json_integer(link->unconfirmed));
    } else {
        json_put(o, "queue_name", json_slice(link->queue));
        json_put(o, "send_settled", json_boolean(link->settle_mode == AMQP10_SEND_SETTLED));
    }
    return o;
}

static json_t *session_json(const struct session *connection, const struct amqp10_session_info *session)
{
    json_t *o = json_object(), *incoming = json_array(), *outgoing = json_array();
    struct amqp10_link_info link;
    for (size_t at = 0; amqp10_connection_next_link(connection, session->channel, &at, &link);)
        json_array_append_new(link.is_incoming ? incoming : outgoing, link_json(&link));
    json_put(o, "channel_number", json_integer(session->channel));
    json_put(o, "handle_max", json_integer(session->handle_max));
    json_put(o, "next_incoming_id", json_integer(session->next_incoming_id));
    json_put(o, "incoming_window", json_integer(session->incoming_window));
    json_put(o, "next_outgoing_id", json_integer(session->next_outgoing_id));
    json_put(o, "remote_incoming_window", json_integer(session->remote_incoming_window));
    json_put(o, "outgoing_unsettled_deliveries", json_number(session->unsettled));
    json_put(o, "incoming_links", incoming);
    json_put(o, "outgoing_links", outgoing);
    return o;
}

static bool list_sessions(struct client_rows *c)
{
    struct amqp10_session_info session;
    for (size_t at = 0; amqp10_connection_next_session(c->connection.handle, &at, &session);)
        json_array_append_new(c->rows, session_json(c->connection.handle, &session));
    return true;
}

json_t *sessions_here(struct http *h, struct slice connection)
{
    json_t *sessions = json_array();
    struct stat_query query = {h, .scope = {slice_str(SCOPE_CONNECTION), .name = connection}};
    client_walk_list(&query, list_sessions, NULL, sink_of_array(sessions));
    return sessions;
}
