/* Lists the purges and deletions of a catalogue.
 *
 * A queue is deleted in two steps, in either order: the meta group removes its name, and its own group removes its
 * messages. The writer records each step as it fetches it, and they are joined here by the queue's ID. */
#include <inttypes.h>
#include <stdio.h>

#include "base/u64.h"
#include "node/sites/archive/catalogue.h"

static json_t *collect_records(const struct catalogue *c);
static json_t *join_records(const json_t *records, uint64_t *from_ms);

json_t *catalogue_moments(const struct catalogue *c)
{
    uint64_t from_ms = 0;
    json_t *records = collect_records(c);
    json_t *moments = join_records(records, &from_ms);
    json_decref(records);
    return moments;
}

uint64_t catalogue_moments_from_ms(const struct catalogue *c)
{
    uint64_t from_ms = 0;
    json_t *records = collect_records(c);
    json_decref(join_records(records, &from_ms));
    json_decref(records);
    for (size_t i = 0; i < c->count; i++)
        if (c->series[i]->has_forgotten_moments)
            from_ms = u64_max(from_ms, json_get_u64(json_array_get(c->series[i]->moments, 0), "at_ms"));
    return from_ms;
}

/* --- the records of all periods --- */

/* Appends the records of a period, newest first. A port may send a command twice, and only the first copy takes
 * effect, so that one overwrites the later one, which `seen` has under its ID. */
static void add_records(const struct series *end, json_t *seen, json_t *records)
{
    for (const struct series *s = end; s && s->origin; s = s->parent) {
        for (size_t i = json_array_size(s->moments); i-- > 0;) {
            json_t *stored = json_array_get(s->moments, i);
            const char *id = json_string_value(json_object_get(stored, "id"));
            if (!id || json_get_u64(stored, "cut") < end->origin->base.id) continue;
            if (!json_object_update(json_object_get(seen, id), stored)) continue;
            json_t *record = json_copy(stored);
            json_object_set(seen, id, record);
            json_object_set_new(record, "period", json_string(end->id));
            json_array_append_new(records, record);
        }
    }
}

/* Returns a new list of copies, oldest first. */
static json_t *collect_records(const struct catalogue *c)
{
    json_t *seen = json_object();
    json_t *reversed = json_array();
    json_t *records = json_array();
    for (size_t i = c->count; i-- > 0;)
        if (series_ends_period(c->series[i])) add_records(c->series[i], seen, reversed);
    for (size_t i = json_array_size(reversed); i-- > 0;) json_array_append(records, json_array_get(reversed, i));
    json_decref(reversed);
    json_decref(seen);
    return records;
}

/* --- the two steps of a deletion --- */

/* The records of the steps that took effect, by period and queue. */
struct deletions {
    json_t *of_names, *of_messages;
};

static bool has(const json_t *record, const char *key)
{
    return json_object_get(record, key) != NULL;
}

/* Version 1.0 records no queue's ID, and only the step that removes the messages. */
static bool is_step(const json_t *record)
{
    return has(record, "queue") && slice_is(json_text(record, "event"), "queue.deleted");
}

static struct archive_name key_of(const json_t *record)
{
    struct archive_name key;
    snprintf(key.text, sizeof key.text, "%s-%" PRIu64, json_string_value(json_object_get(record, "period")),
             json_get_u64(record, "queue"));
    return key;
}

/* The first command without a condition takes effect. One with a condition was refused if another one follows it. */
static void note_step(struct deletions *d, json_t *record)
{
    json_t *steps = has(record, "position") ? d->of_messages : d->of_names;
    const json_t *earlier = json_object_get(steps, key_of(record).text);
    if (!earlier || has(earlier, "is_conditional")) json_object_set(steps, key_of(record).text, record);
}

static bool stands_for_deletion(const struct deletions *d, const json_t *record)
{
    const json_t *of_name = json_object_get(d->of_names, key_of(record).text);
    const json_t *of_messages = json_object_get(d->of_messages, key_of(record).text);
    if (!of_messages) return record == of_name;
    return record == of_messages && (of_name || !has(record, "may_be_refused"));
}

static void copy_member(json_t *to, const json_t *from, const char *key)
{
    json_object_set(to, key, json_object_get(from, key));
}

/* A cut between the two steps has either no name or no messages, so a deletion gets the cut before both. */
static json_t *moment_of(const struct deletions *d, json_t *record)
{
    static const char *const internal[] = {"id", "queue", "is_conditional", "may_be_refused"};
    const json_t *of_name = json_object_get(d->of_names, key_of(record).text);
    json_t *moment = json_copy(record);
    copy_member(moment, of_name, "vhost");
    copy_member(moment, of_name, "name");
    if (of_name && is_step(record) && json_get_u64(of_name, "cut") < json_get_u64(record, "cut")) {
        copy_member(moment, of_name, "cut");
        copy_member(moment, of_name, "cut_ms");
    }
    json_object_set_new(moment, "cut", json_sprintf("%" PRIu64, json_get_u64(moment, "cut")));
    for (size_t i = 0; i < sizeof internal / sizeof *internal; i++) json_object_del(moment, internal[i]);
    return moment;
}

/* Returns a new list. A deletion that nothing names is that of a temporary queue. A purge that nothing names cannot be
 * offered either, so it raises `from_ms`. */
static json_t *join_records(const json_t *records, uint64_t *from_ms)
{
    struct deletions d = {json_object(), json_object()};
    json_t *moments = json_array();
    for (size_t i = 0; i < json_array_size(records); i++)
        if (is_step(json_array_get(records, i))) note_step(&d, json_array_get(records, i));
    for (size_t i = 0; i < json_array_size(records); i++) {
        json_t *record = json_array_get(records, i);
        if (is_step(record) && !stands_for_deletion(&d, record)) continue;
        json_t *moment = moment_of(&d, record);
        if (has(moment, "name")) json_array_append(moments, moment);
        else if (!is_step(record)) *from_ms = u64_max(*from_ms, json_get_u64(moment, "at_ms"));
        json_decref(moment);
    }
    json_decref(d.of_names);
    json_decref(d.of_messages);
    return moments;
}
