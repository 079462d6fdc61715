/* The archive's configuration, and what every node knows about its state. */
#include <inttypes.h>

#include "base/hash.h"
#include "node/sites/archive/writer/archive_writer.h"
#include "router/cluster_identity.h"

/* The last site that has taken the archive over from its partner. The operator's commands never write this item. */
#define HEIR_ITEM INTERNAL_STATE_PREFIX "archive-heir"

enum { ASK_EVERY_MS = 500, STATUS_VALID_MS = 15000 };

/* --- the configuration --- */

static bool names_site(const struct topology *t, const json_t *config, uint64_t home)
{
    json_t *heir = internal_state_json(t, HEIR_ITEM);
    bool is_heir = json_get_u64(heir, "home") == home && json_get_u64(heir, "id") == json_get_u64(config, "id");
    json_decref(heir);
    return home && (is_heir || json_get_u64(config, "home") == home);
}

/* A restored cluster has the configuration too, but must not write to the original's archive or delete from it. */
static bool is_own(const struct topology *t, const json_t *config)
{
    const struct site *site = topology_site(t);
    return config && (names_site(t, config, cluster_home_id(t)) || names_site(t, config, site->partner) ||
                      names_site(t, config, site->unfenced));
}

/* Takes over `config`. */
static char *text_of(json_t *config)
{
    char *text = json_dumps(config, JSON_COMPACT | JSON_SORT_KEYS);
    CHECK(text);
    json_decref(config);
    return text;
}

char *archive_config_text(const struct topology *t, const json_t *destination, uint64_t retention_ms,
                          uint64_t base_interval_ms)
{
    json_t *previous = internal_state_json(t, ARCHIVE_CONFIG_ITEM);
    json_t *config = json_object();
    json_set_u64(config, "id", is_own(t, previous) ? json_get_u64(previous, "id") : cluster_home_id(t));
    json_set_u64(config, "home", cluster_home_id(t));
    json_set_u64(config, "revision", json_get_u64(previous, "revision") + 1);
    json_set_u64(config, "retention_ms", retention_ms);
    json_set_u64(config, "base_interval_ms", base_interval_ms);
    if (destination) json_object_set_new(config, "destination", json_deep_copy(destination));
    json_object_set(config, "base_request", json_object_get(previous, "base_request"));
    json_decref(previous);
    return text_of(config);
}

json_t *archive_config_read(const struct topology *t)
{
    json_t *config = internal_state_json(t, ARCHIVE_CONFIG_ITEM);
    json_object_del(config, "id");
    json_object_del(config, "home");
    json_object_del(config, "revision");
    if (json_object_get(config, "destination")) return config;
    json_decref(config);
    return NULL;
}

static uint64_t hash_config(const struct topology *t)
{
    const struct registry_item *item = internal_state_find(t, ARCHIVE_CONFIG_ITEM);
    return item ? hash_slice(item->value) : 0;
}

/* Returns the state of an archive that this site does not write, or NULL. */
static const char *passive_state(const struct topology *t, const json_t *config)
{
    if (!json_object_get(config, "destination") || !topology_level(t)) return "off";
    if (!site_runs_queues(topology_site(t))) return "inactive";
    return is_own(t, config) ? NULL : "inherited";
}

char *archive_config_with_new_base(const struct topology *t)
{
    json_t *config = internal_state_json(t, ARCHIVE_CONFIG_ITEM);
    if (passive_state(t, config)) {
        json_decref(config);
        return NULL;
    }
    json_set_u64(config, "revision", json_get_u64(config, "revision") + 1);
    json_set_u64(config, "base_request", json_get_u64(config, "revision"));
    return text_of(config);
}

/* A demoted site stores its last entries, so that its successor can continue the period (archive_handover.c). */
static bool hands_over(const struct topology *t, const json_t *config)
{
    return topology_site(t)->role == SITE_DEMOTED && json_object_get(config, "destination") && is_own(t, config);
}

/* A standby has the primary's configuration in a copy of its definitions, which only shard 0 can see. */
static const struct topology *definitions_of(const struct standby *s)
{
    const struct topology *copy = s->groups[0] ? s->groups[0]->machine.copy.topology : NULL;
    return copy && site_of(s)->role == SITE_STANDBY ? copy : s->broker->params.topology;
}

static bool is_waiting(const struct standby *s)
{
    const struct topology *t = definitions_of(s);
    const json_t *config = s->archive.config;
    if (t == s->broker->params.topology || !json_object_get(config, "destination")) return false;
    return names_site(t, config, site_of(s)->partner) || names_site(t, config, site_of(s)->home_id);
}

void archive_watch(struct standby *s)
{
    const struct topology *t = s->broker->params.topology;
    struct archive_state *a = &s->archive;
    const struct topology *definitions = definitions_of(s);
    if (a->topology_index == topology_index(t) && a->definitions_index == topology_index(definitions)) return;
    a->topology_index = topology_index(t);
    a->definitions_index = topology_index(definitions);
    if (a->config_hash != hash_config(definitions)) {
        archive_close(s);
        a->config_hash = hash_config(definitions);
        a->config = internal_state_json(definitions, ARCHIVE_CONFIG_ITEM);
        a->is_active = false;
        s->has_news = true;
    }
    bool was_active = a->is_active;
    a->is_active = !passive_state(t, a->config) || hands_over(t, a->config);
    a->is_waiting = is_waiting(s);
    a->needs_heir = is_own(t, a->config) && !names_site(t, a->config, cluster_home_id(t));
    if (a->writer) queue_names_update(&a->writer->names, t);
    if (was_active == a->is_active) return;
    s->has_news = true;
    json_decref(a->status);
    a->status = NULL;
    a->is_fresh_known = false;
    a->fresh_ms = (int64_t)now_of(s);
}

/* The site stays the owner when its pairing ends. */
static void record_heir(struct standby *s)
{
    struct buf text = {0};
    struct buf bytes = {0};
    buf_printf(&text, "{\"home\":%" PRId64 ",\"id\":%" PRId64 "}", (int64_t)cluster_home_id(s->broker->params.topology),
               (int64_t)json_get_u64(s->archive.config, "id"));
    buf_put_u8(&text, 0);
    struct topology_command command = internal_state_command(HEIR_ITEM, (const char *)text.data);
    topology_command_encode(&bytes, &command);
    command_topology_encode(host_system_writer(s->broker->hosts[0]), buf_slice(&bytes));
    buf_close(&bytes);
    buf_close(&text);
}

/* --- lifecycle --- */

void standby_archive_connect(struct standby *s, struct archive_io io)
{
    s->archive.io = io;
}

void archive_close(struct standby *s)
{
    archive_writer_close(s);
    access_check_close(s);
    json_decref(s->archive.config);
    json_decref(s->archive.status);
    mem_free(s->archive.access);
    s->archive.config = s->archive.status = NULL;
    s->archive.access = NULL;
}

void archive_turn(struct standby *s)
{
    struct archive_state *a = &s->archive;
    archive_writer_turn(s);
    access_check_turn(s);
    if (now_of(s) < a->ask_at_ms) return;
    a->ask_at_ms = now_of(s) + ASK_EVERY_MS;
    if (s->coordinator && a->needs_heir && site_runs_queues(site_of(s))) record_heir(s);
    if (!a->is_waiting && (s->coordinator || !a->is_active)) return; /* A standby's coordinator reports to itself. */
    struct draft draft = message_begin(MESSAGE_ARCHIVE_VIEW, 0, now_of(s), true);
    access_check_report(s, &draft.bytes);
    message_send(s, ADDRESS_OF_COORDINATOR, &draft);
}

/* --- the status. As in view.c, an age counts from the request, and grows when no answer arrives. --- */

void archive_note_fresh(struct standby *s, int64_t time_ms)
{
    if (!s->archive.is_fresh_known || time_ms > s->archive.fresh_ms) s->archive.fresh_ms = time_ms;
    s->archive.is_fresh_known = true;
}

/* Returns a copy of the coordinator's status, or one that has only `state` if there is no recent one. */
static json_t *heard_status(const struct standby *s, const char *state)
{
    const struct archive_state *a = &s->archive;
    bool is_recent = a->status && now_of(s) < a->heard_ms + STATUS_VALID_MS;
    return is_recent ? json_deep_copy(a->status) : json_pack("{ss}", "state", state);
}

static json_t *waiting_status(const struct standby *s)
{
    if (!s->coordinator) return heard_status(s, "inactive");
    json_t *status = json_pack("{ss}", "state", "inactive");
    access_describe(access_failures(s), &(struct buf){0}, status);
    return status;
}

json_t *standby_archive_status(const struct standby *s)
{
    const struct topology *t = s->broker->params.topology;
    const struct archive_state *a = &s->archive;
    json_t *config = internal_state_json(t, ARCHIVE_CONFIG_ITEM);
    const char *passive = passive_state(t, config);
    json_decref(config);
    if (passive) return a->is_waiting ? waiting_status(s) : json_pack("{ss}", "state", passive);
    if (!a->is_active || a->config_hash != hash_config(t))
        return json_pack("{ss si}", "state", "starting", "age_ms", 0);
    json_t *status = a->writer ? archive_writer_status(a->writer) : heard_status(s, "starting");
    json_set_u64(status, "age_ms", (uint64_t)((int64_t)now_of(s) - a->fresh_ms));
    return status;
}

static void answer_view(struct standby *s, const struct message *m)
{
    access_receive(s, m);
    json_t *status = standby_archive_status(s);
    struct draft reply = message_begin_reply(m);
    buf_put_le64(&reply.bytes, s->archive.config_hash);
    archive_put_json(&reply.bytes, status);
    json_decref(status);
    message_send(s, m->from, &reply);
}

static void take_view(struct standby *s, const struct message *m)
{
    struct archive_state *a = &s->archive;
    struct reader r = reader_of(part_slice(m->body));
    if (reader_le64(&r) != a->config_hash || m->token > now_of(s)) return;
    json_t *status = json_of(reader_bytes(&r, reader_left(&r)), NULL);
    bool is_of_writer = json_object_get(status, "age_ms") != NULL;
    if (is_of_writer != a->is_active) { /* The site's role has changed since the request. */
        json_decref(status);
        return;
    }
    json_decref(a->status);
    a->status = status;
    a->heard_ms = m->token;
    if (is_of_writer) archive_note_fresh(s, (int64_t)(m->token - json_get_u64(status, "age_ms")));
}

void archive_receive(struct standby *s, const struct message *m)
{
    struct archive_writer *w = s->archive.writer;
    if (m->type == MESSAGE_ARCHIVE_FETCH && s->groups[m->group]) ship_archive_request(s->groups[m->group], m);
    else if (m->type == MESSAGE_ARCHIVE_FETCH_REPLY && w) tail_receive(w, m);
    else if (m->type == MESSAGE_ARCHIVE_VIEW && (w || (s->coordinator && s->archive.is_waiting))) answer_view(s, m);
    else if (m->type == MESSAGE_ARCHIVE_VIEW_REPLY && !w) take_view(s, m);
}
