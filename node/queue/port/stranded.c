#include "node/queue/port/stranded.h"

#include "base/u64.h"
#include "node/queue/client/output_pool.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/read_budget.h"
#include "node/queue/port/unacked_budget.h"

enum { PIECE_BYTES = 256 << 10 }; /* that are read at a time */

struct stranded_chunk {
    struct list link; /* ports.stranded */
    struct port *port;
    struct output_account account;
    struct output_hold hold;
    uint32_t charged_bytes; /* It takes over the chunk's charge. */
    bool is_filed;
    bool has_closed_connection; /* after its loss */
};

static void end_charge(struct port *p, uint32_t *charged_bytes)
{
    if (!*charged_bytes) return;
    struct memory_account *account = memory_account_of(p->broker);
    CHECK(account->uncommitted_bytes >= *charged_bytes);
    account->uncommitted_bytes -= *charged_bytes;
    *charged_bytes = 0;
}

static void strand(struct port *p, struct sent_chunk *chunk)
{
    struct stranded_chunk *s = chunk->stranded = mem_alloc(sizeof *s);
    *s = (struct stranded_chunk){.port = p, .account.pool = read_budget_pool(p->broker)};
    s->hold = output_hold_create(&s->account, slice_of(chunk->blob->data, chunk->size), chunk->blob);
    s->charged_bytes = chunk->charged_bytes;
    chunk->charged_bytes = 0;
    list_append(&p->broker->ports->stranded, &s->link);
    p->broker->ports->stranded_pool_bytes += chunk->size;
    blob_unref(chunk->blob);
    chunk->blob = NULL;
}

void stranded_release(struct sent_chunk *chunk)
{
    struct stranded_chunk *s = chunk->stranded;
    if (s->is_filed) s->port->filed_bytes -= chunk->size;
    else s->port->broker->ports->stranded_pool_bytes -= chunk->size;
    end_charge(s->port, &s->charged_bytes);
    output_hold_release(&s->hold);
    list_remove(&s->link);
    mem_free(s);
    chunk->stranded = NULL;
}

bool stranded_load(struct sent_chunk *chunk)
{
    struct blob *blob = blob_create(chunk->size);
    struct output_view view;
    for (size_t at = 0; at < chunk->size; at += PIECE_BYTES) {
        if (!output_view_open(&view, &chunk->stranded->hold, at, u64_min(chunk->size - at, PIECE_BYTES))) {
            blob_unref(blob);
            return false;
        }
        memcpy(blob->data + at, view.bytes.data, view.bytes.size);
        output_view_close(&view);
    }
    stranded_release(chunk);
    chunk->blob = blob;
    return true;
}

bool stranded_is_lost(const struct sent_chunk *chunk)
{
    return chunk->stranded->account.has_lost_body;
}

/* A smaller chunk is not worth a file. With its copy, it is within the lowest allowance. The node's own ports keep their
 * chunks, because no client would repeat what they lose. */
static bool may_strand(const struct port *p, const struct sent_chunk *chunk)
{
    bool is_of_client = p->channel || (p->kind == PORT_OF_CHANNEL && p->closing && !p->close_written);
    return is_of_client && chunk->size > memory_account_of(p->broker)->owner_min_bytes / 2;
}

void stranded_charge(struct port *p, struct sent_chunk *chunk)
{
    chunk->charged_bytes = may_strand(p, chunk) ? chunk->size : 0;
    if (chunk->charged_bytes) memory_account_of(p->broker)->uncommitted_bytes += chunk->charged_bytes;
}

void stranded_end_charge(struct port *p, struct sent_chunk *chunk)
{
    end_charge(p, &chunk->charged_bytes);
}

static void strand_large_chunks(struct port *p)
{
    for (size_t i = 0; i < p->sent_count; i++) {
        struct sent_chunk *chunk = port_sent_at(p, i);
        if (chunk->blob && may_strand(p, chunk)) strand(p, chunk);
    }
}

/* A port cannot skip a command, and what follows a gap must not be applied: it could commit half a transaction. The lost
 * chunk may also be in the log already. So one chunk of empty commands takes the place of all that are not applied, and
 * the group gets a prefix of the client's commands, as after a crash of this node. */
static void withdraw_commands(struct port *p)
{
    CHECK(p->closing);
    port_send_now(p);
    uint64_t last_number = p->last_number;
    port_sent_drop(p);
    p->orderly.kind = CLOSE_FAILS_ALL;
    for (p->last_number = p->applied; p->last_number < last_number;) command_empty_encode(port_write(p), COMMAND_RECEIPT);
}

/* Returns true if it has done something, which may have freed any port. The chunks before a lost one are applied first. */
static bool handle_loss(struct stranded_chunk *s)
{
    struct port *p = s->port;
    if (!s->account.has_lost_body || port_sent_at(p, 0)->stranded != s) return false;
    struct broker_connection *c = p->channel ? p->channel->connection : parting_connection(p);
    if (c && !s->has_closed_connection) {
        s->has_closed_connection = true;
        session_close(c->session, 320,
                      "CONNECTION_FORCED - the temporary file of an unconfirmed message is unreadable; reconnect and "
                      "publish it again",
                      p->broker->now_ms);
        connection_touched(c);
        return true;
    }
    if (!p->closing) return false; /* Its session must be gone first, or it would take the empty commands for confirms. */
    withdraw_commands(p);
    return true;
}

void stranded_tick(struct broker *b)
{
    struct ports *ports = b->ports;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        if (!ports->reach[group].ports || (broker_group_is_led(b, group) && reach_moves(b, group, REACH_SILENT_MS))) continue;
        if (read_budget_pool_bytes_max(b)) break;
        LIST_FOR(&ports->of_group[group], link) strand_large_chunks(LIST_ITEM(link, struct port, group_link));
    }
    LIST_FOR(&ports->stranded, link) {
        struct stranded_chunk *s = LIST_ITEM(link, struct stranded_chunk, link);
        if (s->is_filed || !s->account.file_holds) continue;
        s->is_filed = true;
        end_charge(s->port, &s->charged_bytes);
        s->port->filed_bytes += s->hold.size;
        ports->stranded_pool_bytes -= s->hold.size;
    }
    for (struct list *link = ports->stranded.next; link != &ports->stranded;)
        link = handle_loss(LIST_ITEM(link, struct stranded_chunk, link)) ? ports->stranded.next : link->next;
}
