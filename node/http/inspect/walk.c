/* Takes one request through its sources in the order of their keys. The cursor has all that the next request needs, so any
 * node can continue. */
#include <inttypes.h>
#include <stdlib.h>

#include "node/http/inspect/inspect_internal.h"
#include "node/http/state/caller.h"
#include "node/http/state/operations.h"

enum { KEY_DIGITS = 20, GROUP_DIGITS = 3 };

static const char hexadecimal[] = "0123456789abcdef";

static bool read_number(const char **text, uint64_t *number)
{
    size_t digits = **text == '-' ? strspn(*text + 1, hexadecimal) : 0;
    if (!digits || digits > 2 * sizeof *number) return false;
    *number = strtoull(*text + 1, NULL, 16);
    *text += 1 + digits;
    return true;
}

bool place_parse(const json_t *text, struct place *place)
{
    const char *at = json_string_value(text);
    if (!at || strspn(at, hexadecimal) != KEY_DIGITS) return false;
    *place = (struct place){0};
    memcpy(place->key, at, KEY_DIGITS);
    at += KEY_DIGITS;
    if (!read_number(&at, &place->position) || !read_number(&at, &place->number)) return false;
    place->state = *at ? at + 1 : at;
    return !*at || *at == '-';
}

json_t *place_json(const json_t *source, uint64_t position, uint64_t number, const char *state)
{
    return json_sprintf("%s-%" PRIx64 "-%" PRIx64 "%s%s", json_string_value(json_object_get(source, "key")), position,
                        number, *state ? "-" : "", state);
}

/* --- one source --- */

struct walk {
    struct request *request;
    struct answer *answer;
    json_t *task, *found, *skipped, *finished;
    json_t *next; /* the cursor, once the walk has stopped */
    struct place start;
    bool is_by_id;
    uint64_t count, bytes, scanned, until_ms;
};

static bool is_exchange(const json_t *source)
{
    return source_is_exchange(json_get_u64(source, "kind"));
}

static void skip(struct walk *w, const json_t *source, const char *reason, uint64_t messages)
{
    json_t *row = json_pack("{s:s}", "reason", reason);
    json_object_set(row, is_exchange(source) ? "exchange" : "queue", json_object_get(source, "name"));
    if (json_get_u64(source, "kind") != SOURCE_TRACE) json_set_u64(row, "messages", messages);
    json_array_append_new(w->skipped, row);
}

static bool may_read(struct request *r, const json_t *source, const char *key, enum resource_kind kind)
{
    struct buf bytes = {0};
    struct refusal why;
    bool is_allowed =
        operation_check_permission(r, r->captures[0], AUTH_READ, kind, source_name(source, key, &bytes), &why);
    buf_close(&bytes);
    return is_allowed;
}

/* The messages can have any routing key, and half messages outlive their exchange. */
static bool may_read_all_topics(struct request *r, const json_t *source)
{
    struct buf bytes = {0};
    struct refusal why;
    bool is_allowed = operation_check_all_topics(r, r->captures[0], source_name(source, "name", &bytes), &why);
    buf_close(&bytes);
    return is_allowed;
}

/* Returns why the caller cannot read the source, or NULL. */
static const char *obstacle_of(struct request *r, const json_t *source)
{
    /* The default exchange leads to every queue, and only the content of such a message tells which one. */
    uint64_t kind = json_get_u64(source, "kind");
    if ((kind == MESSAGE_UNROUTED || kind == MESSAGE_DELAYED) && !text_at(source, "name").size &&
        !caller_has(r, TAG_ADMINISTRATOR))
        return "not_permitted";
    if (!may_read(r, source, "name", is_exchange(source) ? RESOURCE_EXCHANGE : RESOURCE_QUEUE) ||
        (is_exchange(source) && !may_read_all_topics(r, source)) ||
        (json_object_get(source, "routing_key") && !may_read(r, source, "routing_key", RESOURCE_QUEUE)))
        return "not_permitted";
    if (!is_exchange(source) && caller_is_kept_from(r, text_at(source, "name"))) return "not_permitted";
    return json_get_u64(source, "exclusive") ? "exclusive" : NULL;
}

static void take_reply(struct walk *w, json_t *source, const json_t *reply, uint64_t end)
{
    static const char *const gaps[] = {"unreadable", "compressed", "too_large"};
    const char *state = json_string_value(json_object_get(reply, "state"));
    json_array_extend(w->found, json_object_get(reply, "found"));
    w->bytes += json_get_u64(reply, "bytes");
    w->scanned += json_get_u64(reply, "scanned");
    for (size_t i = 0; i < sizeof gaps / sizeof *gaps; i++)
        if (json_get_u64(reply, gaps[i])) skip(w, source, gaps[i], json_get_u64(reply, gaps[i]));
    if (json_get_u64(reply, "next") < end)
        w->next = place_json(source, json_get_u64(reply, "next"), end, state ? state : "");
    else if (w->finished) json_array_append(w->finished, source);
}

/* `range.number` is the end. Returns false if it has answered the request. */
static bool scan_source(struct walk *w, json_t *source, struct place range, uint64_t ms)
{
    json_put(w->task, "source", json_incref(source));
    json_put(w->task, "state", json_string(range.state));
    json_set_u64(w->task, "from", range.position);
    json_set_u64(w->task, "end", range.number);
    json_set_u64(w->task, "ms", ms);
    json_set_u64(w->task, "count", w->count - json_array_size(w->found));
    json_t *reply = range.position < range.number ? leader_run(w->request->http, w->task, w->answer)
                                                  : json_pack("{s:i}", "next", -1);
    const char *refusal = json_string_value(json_object_get(reply, "refusal"));
    bool is_done = reply && !refusal;
    if (is_done) take_reply(w, source, reply, range.number);
    else if (refusal) answer_bad(w->answer, "%s", refusal);
    json_decref(reply);
    return is_done;
}

/* Returns false if it has answered the request. */
static bool visit(struct walk *w, json_t *source)
{
    int order = slice_compare(text_at(source, "key"), slice_str(w->start.key));
    struct place range = order ? (struct place){.number = json_get_u64(source, "end"), .state = ""} : w->start;
    uint64_t now_ms = node_uptime_ms(w->request->http->params.node);
    if (order < 0 || (order && w->is_by_id)) return true;
    if (w->is_by_id) range.number = range.position + 1;
    if (order && json_get_u64(source, "kind") == MESSAGE_STREAM)
        range.position = json_get_u64(w->request->body, "offset");
    if (!w->until_ms) w->until_ms = now_ms + INSPECT_MS;
    if (now_ms >= w->until_ms || json_array_size(w->found) >= w->count || w->bytes >= INSPECT_RESULT_BYTES) {
        w->next = place_json(source, range.position, range.number, range.state);
        return true;
    }
    const char *obstacle = obstacle_of(w->request, source);
    struct slice queue = w->request->captures[1], addressee = text_at(source, "routing_key");
    bool is_for_another_queue = queue.data && addressee.data && !slice_equal(queue, addressee);
    if (obstacle && !is_for_another_queue) skip(w, source, obstacle, json_get_u64(source, "size"));
    return obstacle || scan_source(w, source, range, w->until_ms - now_ms);
}

/* --- all sources --- */

static bool read_start(struct walk *w)
{
    const json_t *id = json_object_get(w->request->body, "id"), *cursor = json_object_get(w->request->body, "cursor");
    w->is_by_id = id && !json_is_null(id);
    if (json_dumpb(w->request->body, NULL, 0, JSON_COMPACT) > INSPECT_REQUEST_BYTES_MAX)
        answer_bad(w->answer, "the request must not be larger than %d bytes", INSPECT_REQUEST_BYTES_MAX);
    else if (w->is_by_id && !place_parse(id, &w->start))
        answer_bad(w->answer, "'id' must be the id of a message that browsing or a search has returned");
    else if (!w->is_by_id && cursor && !json_is_null(cursor) && !place_parse(cursor, &w->start))
        answer_bad(w->answer, "'cursor' must be the 'next' of the previous reply");
    else return true;
    return false;
}

/* An election must not make a scan jump over the rest of the source that it is in. Returns false if it has answered. */
static bool note_leaderless(struct walk *w, const json_t *groups)
{
    json_int_t current = strtol(w->start.key + KEY_DIGITS - GROUP_DIGITS, NULL, 16);
    for (size_t i = 0; i < json_array_size(groups); i++) {
        json_t *group = json_array_get(groups, i);
        if (json_integer_value(group) == current) {
            answer_no_leader(w->answer);
            return false;
        }
        if (!w->is_by_id)
            json_array_append_new(w->skipped, json_pack("{s:O, s:s}", "group", group, "reason", "no_leader"));
    }
    return true;
}

json_t *walk_sources(struct request *r, const struct source_list *sources, json_t *task, uint64_t count,
                     const char *results_key, json_t *finished, struct answer *a)
{
    struct walk w = {r, a, task, json_array(), json_array(), finished, .start.state = "", .count = count};
    uint64_t total = 0;
    json_put(task, "vhost", json_slice(r->captures[0]));
    json_put(task, "request", r->body ? json_incref(r->body) : json_object());
    bool is_open = read_start(&w) && note_leaderless(&w, sources->leaderless);
    for (size_t i = 0; is_open && i < json_array_size(sources->items); i++) {
        total += json_get_u64(json_array_get(sources->items, i), "size");
        if (!w.next) is_open = visit(&w, json_array_get(sources->items, i));
    }
    json_t *reply = json_pack("{s:o, s:o?, s:o, s:o, s:o}", results_key, w.found, "next", w.next, "scanned",
                              json_number(w.scanned), "total", json_number(total), "skipped", w.skipped);
    if (is_open) return reply;
    json_decref(reply);
    return NULL;
}
