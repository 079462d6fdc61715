#include "node/runtime/shard/local_client.h"

#include "node/queue/port/events.h"
#include "node/runtime/shard/closed_vhosts.h"
#include "node/runtime/shard/shard_internal.h"

struct broker_connection *shard_open_local_client(struct shard *s, struct session *session,
                                                  const struct audit_actor *actor)
{
    struct broker_connection *connection = broker_connection_open_local(shard_broker(s));
    broker_connection_set_actor(connection, actor);
    broker_connection_attach(connection, session, NULL, NULL);
    s->local_clients++;
    return connection;
}

void shard_flush_local_clients(struct shard *s)
{
    turn_soon(s);
}

void shard_close_local_client(struct shard *s, struct broker_connection *connection, const struct session *session)
{
    struct session_info info;
    session_info(session, &info);
    session_stats_add(&s->closed_stats, &info.stats);
    session_stats_add(&s->closed_traffic.by_protocol[SHARD_COUNTED_AMQP091], &info.stats);
    exchanges_keep(s, session, info.vhost);
    closed_vhosts_add(s, &info);
    broker_connection_close(connection);
    CHECK(s->local_clients);
    s->local_clients--;
}
