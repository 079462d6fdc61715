#include "tests/sim/mqtt/socket.h"

#include "node/protocols/amqp/session/session.h"
#include "node/queue/machine/mqtt_command.h"
#include "router/members.h"
#include "router/replicas.h"

struct sim_socket *sim_socket_open(struct swarm *s, const struct mqtt_settings *settings)
{
    struct client_socket io;
    if (!client_socket_open(&io, s)) return NULL;
    struct sim_socket *socket = mem_zalloc(sizeof *socket);
    io.session =
        mqtt_session_create(&s->w->session, settings, broker_connection_backend(io.broker), "sim", true, s->w->now_ms);
    socket->io = io;
    client_socket_attach(&socket->io, io.session);
    return socket;
}

bool sim_socket_import(struct sim_socket *socket, const struct mqtt_settings *settings)
{
    struct world *w = socket->io.s->w;
    const struct backend *backend = broker_connection_backend(socket->io.broker);
    const struct topology *t = backend->topology(backend->self);
    if (topology_level(t) < LEVEL_OF_VERSION_1) return false;
    char name[sizeof "c4294967295"], queue[TOPOLOGY_NAME_MAX];
    snprintf(name, sizeof name, "c%u", socket->record->client_id);
    snprintf(queue, sizeof queue, TOPOLOGY_MQTT_QUEUE_PREFIX "%s" TOPOLOGY_MQTT_QUEUE_SUFFIX, name);
    struct command_mqtt command = {.op = MQTT_OP_CONNECT,
                                   .flags = MQTT_IMPORTS,
                                   .vhost = slice_str(settings->vhost),
                                   .vhost_id = topology_vhost_id(t, slice_str(settings->vhost)),
                                   .expiry_s = socket->record->expiry_s,
                                   .number = settings->session_max,
                                   .name = slice_str(name),
                                   .user = slice_str("guest (internal)")};
    /* An AMQP session without channels ignores the reply. */
    socket->importer = session_create(&w->session, backend, "import", true, w->now_ms);
    client_socket_attach(&socket->io, socket->importer);
    socket->import = backend->channel_open(backend->self, 1);
    backend->mqtt(backend->self, socket->import, topology_home_group(t, command.vhost, slice_str(queue)), &command, 0);
    world_say(w, "MQTT connection %u imports the session", socket->record->number);
    return true;
}

void sim_socket_close(struct sim_socket *socket)
{
    struct session_info info;
    session_info(socket->io.session, &info);
    world_say(socket->io.s->w, "MQTT connection %u ends: %s", socket->record->number, info.ended);
    socket->record->ended_ms = swarm_now_ms(socket->io.s);
    if (socket->import) {
        const struct backend *backend = broker_connection_backend(socket->io.broker);
        backend->channel_close(backend->self, socket->import);
        session_destroy(socket->importer);
    }
    client_socket_close(&socket->io);
    mem_free(socket);
}

bool sim_socket_tick(struct sim_socket *socket, void (*receive)(void *owner, const struct packet_seen *packet),
                     void *owner)
{
    struct world *w = socket->io.s->w;
    struct packet_seen packet;
    const struct buf *output = client_socket_exchange(&socket->io);
    if (!output) return true;
    size_t used = 0;
    for (size_t size; used < output->size; used += size) {
        size = packets_read(slice_of(output->data + used, output->size - used), socket->record->version, &packet);
        if (!size || packet.is_malformed) {
            world_fail(w, "MQTT connection %u received a malformed packet", socket->record->number);
            return false;
        }
        receive(owner, &packet);
    }
    return client_socket_consume(&socket->io, used);
}
