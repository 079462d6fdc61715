#include "node/queue/machine/queues/private.h"

void command_client_encode(struct chunk_writer *w, const struct port_client *client)
{
    struct buf payload = {0};
    buf_put_counted(&payload, client->user);
    buf_put_slice(&payload, client->connection);
    chunk_writer_begin_command(w, 0, COMMAND_CLIENT, payload.size);
    buf_put_slice(&w->bytes, buf_slice(&payload));
    buf_close(&payload);
}

struct port_client port_client_decode(struct slice encoded)
{
    struct reader r = reader_of(encoded);
    struct slice user = reader_counted(&r);
    return (struct port_client){user, reader_bytes(&r, reader_left(&r))};
}

static struct buf *client_at(const struct list *link)
{
    return &LIST_ITEM(link, struct machine_port, base.link)->client;
}

bool port_clients_exist(const struct queue_machine *m)
{
    LIST_FOR(&m->ports.order, link) {
        if (client_at(link)->size) return true;
    }
    return false;
}

void port_clients_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    LIST_FOR(&m->ports.order, link) buf_put_counted(b, buf_slice(client_at(link)));
}

void port_clients_restore(struct queue_machine *m, struct reader *r)
{
    owners_charge_objects(m);
    LIST_FOR(&m->ports.order, link) buf_set(client_at(link), reader_counted(r));
}
