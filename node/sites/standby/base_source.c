#include "node/sites/standby/base_source.h"

enum {
    ASK_EVERY_MS = 100,
    READY_TIMEOUT_MS = 5000,
    CHECKPOINT_TIMEOUT_MS = 15000,
    FAILURES_MAX = 3, /* of one source */
};

static bool is_reachable(const struct standby *s, uint8_t node)
{
    const struct broker *b = s->broker;
    if (!node || node >= MEMBERS_MAX || topology_member(b->params.topology, node)->witness) return false;
    return node == b->params.node || b->io->connected(b->io->self, node);
}

void base_sources_init(struct base_sources *sources, struct standby *s, struct slice nodes)
{
    *sources = (struct base_sources){0};
    if (!nodes.size || !standby_is_at_version_1(s)) return;
    uint64_t spares = standby_existing_spares(s, s->broker->params.topology);
    for (uint32_t group = 1; group < s->group_count && group < nodes.size; group++)
        if (standby_set_has(s, spares, group)) sources->groups[group].node = nodes.data[group];
    sources->token = standby_token(s);
    base_sources_retry(sources, s, NULL);
}

void base_sources_retry(struct base_sources *sources, struct standby *s, const struct message *failed)
{
    struct base_source *source = failed ? &sources->groups[failed->group] : NULL;
    if (source && ++source->failures >= FAILURES_MAX) source->node = 0;
    for (uint32_t group = 0; group < s->group_count; group++) sources->groups[group].is_ready = false;
    sources->token++;
    sources->until_ms = now_of(s) + READY_TIMEOUT_MS;
}

static void send_to_all(const struct base_sources *sources, struct standby *s, struct base_id id)
{
    for (uint32_t group = 1; group < s->group_count; group++) {
        if (!sources->groups[group].node) continue;
        struct draft draft = message_begin(MESSAGE_SOURCE, group, sources->token, true);
        base_id_encode(id, &draft.bytes);
        message_send(s, (struct address){.node = sources->groups[group].node}, &draft);
    }
}

void base_sources_prepare(struct base_sources *sources, struct standby *s)
{
    if (now_of(s) < sources->ask_at_ms) return;
    sources->ask_at_ms = now_of(s) + ASK_EVERY_MS;
    for (uint32_t group = 1; group < s->group_count; group++) {
        struct base_source *source = &sources->groups[group];
        bool is_late = !source->is_ready && now_of(s) >= sources->until_ms;
        bool is_lost = standby_is_leaderless(s, group, READY_TIMEOUT_MS);
        if (is_late || is_lost || !is_reachable(s, source->node)) source->node = 0;
    }
    send_to_all(sources, s, (struct base_id){0});
}

void base_sources_receive(struct base_sources *sources, const struct message *m)
{
    struct base_source *source = &sources->groups[m->group];
    if (m->token == sources->token && m->from.node == source->node) source->is_ready = true;
}

bool base_sources_are_ready(const struct base_sources *sources, const struct standby *s)
{
    for (uint32_t group = 1; group < s->group_count; group++)
        if (sources->groups[group].node && !sources->groups[group].is_ready) return false;
    return true;
}

void base_sources_announce(struct base_sources *sources, struct standby *s, struct base_id id)
{
    sources->until_ms = now_of(s) + CHECKPOINT_TIMEOUT_MS;
    send_to_all(sources, s, id);
}

bool base_sources_expire(struct base_sources *sources, const struct standby *s, const struct site_base *base)
{
    bool has_expired = false;
    for (uint32_t group = 1; group < s->group_count && now_of(s) >= sources->until_ms; group++) {
        if (!sources->groups[group].node || base->nodes[group]) continue;
        sources->groups[group].node = 0;
        has_expired = true;
    }
    return has_expired;
}

void base_source_serve(struct standby_group *g, const struct message *m)
{
    struct reader r = reader_of(part_slice(m->body));
    struct base_id id = base_id_decode(&r);
    if (r.failed || !g->id || !g->group) return;
    if (id.cut && id.cut == g->pause.marker_cut) {
        pin_report(g, id, false); /* The marker has overtaken this message. */
    } else if (id.cut) {
        g->pause.wanted_pin = id;
    } else if (!pause_prepare_for_base(g, 0)) {
        struct draft reply = message_begin_reply(m);
        message_send(g->standby, m->from, &reply);
    }
}
