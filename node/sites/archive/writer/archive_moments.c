/* Finds purges and deletions among the archived entries. Their place in the log tells which cut precedes them, whatever
 * the clocks say. It also notes which queues are declared, so that a restore can refuse an unknown name at once. */
#include <inttypes.h>

#include "node/queue/machine/command.h"
#include "node/queue/machine/port_id.h"
#include "node/sites/archive/writer/archive_writer.h"
#include "router/parking.h"

enum { NAMES_SPARE = 10000 }; /* of deleted queues that are remembered at least */

/* --- the names of queues --- */

static json_t *name_json(struct slice vhost, struct slice name)
{
    return json_pack("{so so}", "vhost", archive_string(vhost), "name", archive_string(name));
}

static void close_map(struct map_u64 *map)
{
    json_t *name;
    uint64_t id;
    for (size_t at = 0; (name = map_u64_next(map, &at, &id));) json_decref(name);
    map_u64_close(map);
}

void queue_names_close(struct queue_names *names)
{
    close_map(&names->current);
    close_map(&names->previous);
}

static bool has_generated_name(struct slice name)
{
    return (declared_is_generated(name) && !parking_is_queue(name)) || topology_is_reply_queue(name);
}

/* Temporary queues come and go all the time, and would crowd out the moments that matter. */
static void remember(struct queue_names *names, const struct queue_record *queue)
{
    if (!queue) return;
    bool is_temporary = queue->exclusive || topology_is_reply_queue(queue->name) ||
                        (queue->auto_delete && has_generated_name(queue->name));
    json_decref(map_u64_set(&names->current, queue->id,
                            is_temporary ? json_null() : name_json(queue->vhost, queue->name)));
    names->count++;
}

/* Returns NULL for a queue that was deleted before this writer saw it, and JSON's null for a temporary one. */
static json_t *name_of(const struct queue_names *names, uint64_t id)
{
    json_t *name = map_u64_get(&names->current, id);
    return name ? name : map_u64_get(&names->previous, id);
}

void queue_names_update(struct queue_names *names, const struct topology *t)
{
    uint64_t last_id = topology_last_queue_id(t);
    const struct queue_record *queue;
    if (last_id - names->last_id < NAMES_SPARE && names->count < (2 * topology_queue_count(t)) + NAMES_SPARE) {
        while (names->last_id < last_id) remember(names, topology_queue_by_id(t, ++names->last_id));
        return;
    }
    close_map(&names->previous);
    *names = (struct queue_names){.previous = names->current, .last_id = last_id};
    for (uint64_t cursor = 0; (queue = topology_next_queue(t, &cursor));) remember(names, queue);
}

/* --- commands --- */

/* The following functions return a new record for node/sites/archive/moments.c, or NULL. */
static json_t *with_event(json_t *moment, const char *event)
{
    json_object_set_new(moment, "event", json_string(event));
    return moment;
}

static json_t *of_queue(const struct archive_writer *w, uint64_t id, const char *event)
{
    json_t *name = name_of(&w->names, id);
    if (json_is_null(name)) return NULL;
    json_t *moment = with_event(name ? json_copy(name) : json_object(), event);
    json_set_u64(moment, "queue", id);
    return moment;
}

/* With a condition, the queue's group decides first, and the meta group may not have followed yet. */
static json_t *of_deleted_messages(const struct archive_writer *w, struct command_delete deletion)
{
    bool may_be_refused = deletion.flags && topology_queue_by_id(w->standby->broker->params.topology, deletion.queue);
    json_t *moment = of_queue(w, deletion.queue, "queue.deleted");
    if (moment && deletion.flags) json_object_set_new(moment, "is_conditional", json_true());
    if (moment && may_be_refused) json_object_set_new(moment, "may_be_refused", json_true());
    return moment;
}

/* A client's command has the name, so this record depends on no writer's memory. The broker's own commands have none. */
static json_t *of_deleted_name(const struct archive_writer *w, const struct topology_command *change)
{
    const json_t *known = name_of(&w->names, change->queue_id);
    bool is_temporary = known ? json_is_null(known) : has_generated_name(change->name);
    if (!change->name.size || !change->queue_id || is_temporary) return NULL;
    json_t *moment = with_event(name_json(change->vhost, change->name), "queue.deleted");
    json_set_u64(moment, "queue", change->queue_id);
    return moment;
}

static json_t *of_command(const struct archive_writer *w, const struct command *command)
{
    struct command_delete deletion;
    struct topology_command change;
    uint64_t queue;
    if (command->type == COMMAND_PURGE && command_queue_decode(command->payload, &queue))
        return of_queue(w, queue, "queue.purged");
    if (command->type == COMMAND_DELETE && command_delete_decode(command->payload, &deletion))
        return of_deleted_messages(w, deletion);
    if (command->type != COMMAND_TOPOLOGY || !topology_command_decode(command->payload, &change)) return NULL;
    if (change.type == TOPOLOGY_QUEUE_DELETE) return of_deleted_name(w, &change);
    if (change.type == TOPOLOGY_EXCHANGE_DELETE)
        return with_event(name_json(change.vhost, change.name), "exchange.deleted");
    if (change.type != TOPOLOGY_CLEAR || !slice_is(change.kind, registry_kind_word(REGISTRY_VHOST))) return NULL;
    return with_event(name_json(change.name, change.name), "vhost.deleted");
}

static void note_declaration(json_t *declared, const struct command *command)
{
    struct topology_command change;
    if (command->type != COMMAND_TOPOLOGY || !topology_command_decode(command->payload, &change)) return;
    if (change.type == TOPOLOGY_QUEUE_DECLARE) declared_add(declared, change.vhost, change.name);
    if (change.type == TOPOLOGY_SEED) declared_add_all(declared);
}

/* What the broker deletes by itself follows from an earlier command, so a cut just before it would be too late. */
static void collect_from_chunk(struct archive_writer *w, uint32_t group, uint64_t index, const struct chunk *chunk)
{
    const struct archive_position *before = &w->tail.groups[group].position;
    json_t *moments = json_object_get(w->tail.head, "moments");
    struct chunk_cursor cursor;
    struct command command;
    chunk_cursor_init(&cursor, chunk);
    while (chunk_cursor_next(&cursor, &command)) {
        if (!group) note_declaration(json_object_get(w->tail.head, "declared"), &command);
        json_t *moment = port_id_node(chunk->port) == PORT_NODE_SYSTEM ? NULL : of_command(w, &command);
        if (!moment) continue;
        json_object_set_new(
            moment, "id",
            json_sprintf("%" PRIx64 "-%u-%" PRIx64 "-%" PRIx64, w->series->home, group, chunk->port, command.number));
        uint64_t queue = json_get_u64(moment, "queue");
        if (group || !queue) /* A queue's position is in the log of its own group. */
            json_object_set_new(moment, "position", json_sprintf("%u-%" PRIu64 "-%" PRIu64, group, index, queue));
        json_set_u64(moment, "cut", before->cut);
        json_set_u64(moment, "cut_ms", before->cut_ms);
        json_set_u64(moment, "at_ms", clocks_site_wall_ms(w->standby->coordinator));
        json_array_append_new(moments, moment);
    }
}

void moments_collect(struct archive_writer *w, uint32_t group, const struct entry *e)
{
    struct entry_cursor cursor;
    struct entry_piece piece;
    struct part bytes;
    struct chunk chunk;
    bool is_fragment = entry_piece_read(e, &piece);
    if (is_fragment && !group) declared_add_all(json_object_get(w->tail.head, "declared"));
    if (site_entry_read(e, &bytes) || is_fragment || entry_cursor_init(&cursor, e)) return;
    while (entry_cursor_next(&cursor, &bytes))
        if (chunk_decode(part_slice(bytes), &chunk)) collect_from_chunk(w, group, e->index, &chunk);
}
