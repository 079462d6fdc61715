#include "tests/sim/swarm/copies.h"

#include "base/check.h"
#include "node/runtime/engine/token_file.h"
#include "replication/link/tokens_internal.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/swarm.h"

enum { DIAL_GAP_MS = 150, CLONE_GAP_MS = 1500, CLONE_RESTART_PERCENT = 30, CLONE_END_PERCENT = 10 };

struct image {
    struct disk *disk; /* NULL: there is none */
    uint8_t data_id[LINK_DATA_ID_SIZE];
    uint8_t member;
    uint32_t epoch;
    uint64_t holder;
    uint32_t last_token;
    bool is_sealed;
    uint64_t ends[LAYOUT_SHARDS_MAX]; /* of its WALs */
};

struct copies {
    struct swarm *s;
    struct image images[SIM_NODES_MAX + 1];
    struct {
        struct sim_node *node; /* NULL: no node runs on an old copy */
        unsigned isolated_starts;
        uint64_t restart_ms;
        uint64_t peers[SIM_NODES_MAX + 1]; /* the holders that knew better when it was restored */
    } restored;
    struct { /* It has no engines, because it must never get beyond the handshake. */
        struct image image;
        struct sim_node *original;
        struct tokens *tokens;
        uint64_t next_ms;
    } clone;
};

struct copies *copies_create(struct swarm *s)
{
    struct copies *c = mem_zalloc(sizeof *c);
    c->s = s;
    return c;
}

static void drop_image(struct image *image)
{
    if (image->disk) disk_destroy(image->disk);
    image->disk = NULL;
}

void copies_destroy(struct copies *c)
{
    for (unsigned id = 1; id <= SIM_NODES_MAX; id++) drop_image(&c->images[id]);
    drop_image(&c->clone.image);
    tokens_destroy(c->clone.tokens);
    mem_free(c);
}

static struct tokens *load(struct world *w, struct disk *disk, const uint8_t *data_id)
{
    struct err err;
    struct tokens *t = tokens_create(slice_of(data_id, LINK_DATA_ID_SIZE), random_u64(&w->random));
    if (token_file_load(t, disk_fs(disk), "", &err)) world_fail(w, "%s", err.text);
    return t;
}

static void note_members(const struct sim_node *n)
{
    uint64_t members = 0;
    for (uint8_t id = 1; id <= n->w->node_count; id++)
        if (id != n->id && !n->w->nodes[id]->removed) members |= UINT64_C(1) << n->w->nodes[id]->member;
    if (n->tokens) tokens_set_members(n->tokens, members);
}

void copies_load_tokens(struct sim_node *n)
{
    const struct swarm *s = n->w->swarm;
    tokens_destroy(n->tokens);
    n->tokens = s && (s->plan.copies || s->plan.snapshots) ? load(n->w, n->disk, n->data_id) : NULL;
    if (n->tokens) note_members(n);
}

void copies_reset_tokens(struct sim_node *n, uint8_t copy)
{
    struct err err;
    struct tokens *t = tokens_create(slice_of(n->data_id, sizeof n->data_id), 0);
    tokens_set_members(t, UINT64_C(1) << copy);
    if (copy) tokens_note_copy(t, copy);
    tokens_request_save(t);
    disk_set_size(n->disk, 0); /* The next start sets the size again. */
    if (token_file_save(t, disk_fs(n->disk), "", &err)) world_fail(n->w, "%s", err.text);
    tokens_destroy(t);
}

bool copies_suspect_rollback(const struct world *w)
{
    for (uint8_t id = 1; id <= w->node_count; id++)
        if (w->nodes[id]->tokens && tokens_suspect_rollback(w->nodes[id]->tokens)) return true;
    return false;
}

/* --- images --- */

static void take_image(struct image *image, struct sim_node *n)
{
    struct err err;
    drop_image(image);
    *image = (struct image){
        .disk = disk_after_crash(n->disk, random_u64(&n->w->random)), .member = n->member, .epoch = n->epoch};
    memcpy(image->data_id, n->data_id, sizeof image->data_id);
    struct tokens *t = load(n->w, image->disk, n->data_id);
    image->holder = t->holder;
    image->last_token = t->count ? t->list[t->count - 1].number : 0;
    image->is_sealed = !t->is_open;
    tokens_destroy(t);
    struct layout_change data = {disk_fs(image->disk), "", n->w->placement.group_count, SIM_LOG_FILE_SIZE};
    if (layout_read_ends(&data, &n->layout, image->ends, &err)) drop_image(image); /* The node has never started. */
    else world_say(n->w, "the disk of node %u is copied at token %u", n->id, image->last_token);
}

static bool is_image_of(const struct image *image, const struct sim_node *n)
{
    return image->disk && !memcmp(image->data_id, n->data_id, sizeof n->data_id);
}

/* docs/reference/nodes.md: a node that has saved nothing newer than a copy cannot recognise it. */
static bool has_saved_newer(const struct sim_node *peer, const struct image *image)
{
    struct disk *disk = disk_after_kill(peer->disk);
    disk_fail_next_sync_of(disk, NULL);
    struct tokens *t = load(peer->w, disk, peer->data_id);
    const struct token_mark *seen = &t->peers[image->member].seen;
    bool is_newer = seen->number > image->last_token;
    for (unsigned shard = 0; !image->is_sealed && shard < seen->shard_count; shard++)
        is_newer |= seen->number == image->last_token && seen->positions[shard] > image->ends[shard];
    is_newer &= seen->holder == image->holder;
    tokens_destroy(t);
    disk_destroy(disk);
    return !exception_if("unrecognisable-copy", !is_newer);
}

/* --- the handshake --- */

struct side {
    struct tokens *tokens;
    uint8_t member;
    enum token_verdict verdict;
    uint64_t peer_process;
};

/* As replication/link/handshake.c. Returns true if either side accepts the other. */
static bool shake_hands(struct random *random, struct side *a, struct side *b)
{
    struct side *dialler = random_percent(random, 50) ? a : b;
    struct side *listener = dialler == a ? b : a;
    struct buf offers[3] = {0};
    tokens_offer(listener->tokens, dialler->member, (struct slice){0}, &offers[0]);
    tokens_offer(dialler->tokens, listener->member, buf_slice(&offers[0]), &offers[1]);
    listener->verdict =
        tokens_judge(listener->tokens, dialler->member, buf_slice(&offers[1]), false, &listener->peer_process);
    tokens_offer(listener->tokens, dialler->member, buf_slice(&offers[1]), &offers[2]);
    dialler->verdict =
        tokens_judge(dialler->tokens, listener->member, buf_slice(&offers[2]), true, &dialler->peer_process);
    for (unsigned i = 0; i < 3; i++) buf_close(&offers[i]);
    return a->verdict == TOKEN_ACCEPTED || b->verdict == TOKEN_ACCEPTED;
}

bool copies_connect(struct world *w, struct net_pair *pair)
{
    const struct copies *c = w->swarm->copies;
    const struct sim_node *a = w->nodes[pair->a];
    const struct sim_node *b = w->nodes[pair->b];
    const struct sim_node *honest = a->has_old_copy ? b : a;
    bool has_copy = a->has_old_copy || b->has_old_copy;
    if (has_copy && (c->restored.isolated_starts || c->restored.peers[honest->id] != honest->tokens->holder))
        return false;
    struct side sides[] = {{.tokens = a->tokens, .member = a->member}, {.tokens = b->tokens, .member = b->member}};
    bool is_accepted = shake_hands(&w->random, &sides[0], &sides[1]);
    if (has_copy && is_accepted) world_fail(w, "node %u accepts an old copy of a disk", honest->id);
    if (!has_copy && (sides[0].verdict != TOKEN_ACCEPTED || sides[1].verdict != TOKEN_ACCEPTED))
        world_fail(w, "the honest nodes %u and %u refuse each other: verdict %d", a->id, b->id, sides[0].verdict);
    for (unsigned i = 0; i < 2; i++) {
        pair->members[i] = sides[i].member;
        pair->processes[i] = sides[1 - i].peer_process;
    }
    return is_accepted;
}

void copies_disconnect(struct world *w, struct net_pair *pair)
{
    if (!w->nodes[pair->a]->tokens) return;
    tokens_disconnect(w->nodes[pair->a]->tokens, pair->members[1], pair->processes[1]);
    tokens_disconnect(w->nodes[pair->b]->tokens, pair->members[0], pair->processes[0]);
}

/* --- an old copy in the place of the disk --- */

bool copies_prepare_restore(struct copies *c, struct sim_node *n)
{
    struct image *image = &c->images[n->id];
    if (!is_image_of(image, n)) take_image(image, n);
    bool is_known = image->disk && !c->restored.node;
    for (uint8_t id = 1; is_known && id <= n->w->node_count; id++)
        is_known = id == n->id || n->w->nodes[id]->removed || has_saved_newer(n->w->nodes[id], image);
    return is_known;
}

void copies_restore(struct copies *c, struct sim_node *n)
{
    struct image *image = &c->images[n->id];
    CHECK(is_image_of(image, n));
    world_say(n->w, "node %u gets the copy of its disk from token %u", n->id, image->last_token);
    node_die(n, DEATH_OF_MACHINE);
    disk_destroy(n->disk);
    n->disk = image->disk;
    image->disk = NULL;
    n->epoch = image->epoch;
    n->has_old_copy = true;
    n->start_at_ms = swarm_soon_ms(c->s, 100) + 2;
    c->restored.node = n;
    c->restored.isolated_starts = (unsigned)DRAW(c->s->random, 0, 1, 4);
    c->restored.restart_ms = n->start_at_ms + 100;
    for (uint8_t id = 1; id <= n->w->node_count; id++)
        c->restored.peers[id] = n->w->nodes[id]->removed ? 0 : n->w->nodes[id]->tokens->holder;
}

static void tick_restored(struct copies *c)
{
    struct sim_node *n = c->restored.node;
    if (n->has_old_copy && n->running && tokens_are_outdated(n->tokens)) wipes_inject(c->s->wipes, n);
    if (n->removed || !n->has_old_copy) {
        n->has_old_copy = false;
        c->restored.node = NULL;
    } else if (n->running && c->restored.isolated_starts && n->w->now_ms >= c->restored.restart_ms) {
        node_die(n, DEATH_OF_ANY);
        n->start_at_ms = n->w->now_ms + 2;
        c->restored.isolated_starts--;
        c->restored.restart_ms = swarm_soon_ms(c->s, 100);
    }
}

/* --- a clone beside the member --- */

static void start_clone(struct copies *c)
{
    const struct image *image = &c->clone.image;
    struct layout_change data = {disk_fs(image->disk), "", c->s->w->placement.group_count, SIM_LOG_FILE_SIZE};
    struct err err;
    tokens_destroy(c->clone.tokens);
    c->clone.tokens = load(c->s->w, image->disk, image->data_id);
    disk_set_size(image->disk, 0);
    disk_refuse_growth_of(image->disk, NULL);
    if (token_file_seal(c->clone.tokens, &data, &c->clone.original->layout, &err))
        world_fail(c->s->w, "a clone does not start: %s", err.text);
}

static void dial_as_clone(struct copies *c, struct sim_node *peer)
{
    const struct image *image = &c->clone.image;
    const struct sim_node *original = c->clone.original;
    if (peer == original || original->removed || !node_alive(peer) || peer->has_old_copy) return;
    if (!net_connected(peer->w, 0, peer->id, original->id) && !has_saved_newer(peer, image)) return;
    struct side clone = {.tokens = c->clone.tokens, .member = image->member};
    struct side member = {.tokens = peer->tokens, .member = peer->member};
    if (shake_hands(c->s->random, &clone, &member))
        world_fail(peer->w, "node %u accepts a clone of node %u", peer->id, original->id);
    if (tokens_are_outdated(peer->tokens)) world_fail(peer->w, "a clone makes node %u give up its data", peer->id);
    world_say(peer->w, "node %u refuses the clone of node %u: verdict %d", peer->id, original->id, member.verdict);
}

static struct sim_node *any_node(const struct copies *c)
{
    CHECK(c->s->w->node_count);
    return c->s->w->nodes[1 + random_below(c->s->random, c->s->w->node_count)];
}

static void tick_clone(struct copies *c)
{
    struct image *image = &c->clone.image;
    bool is_new = !image->disk;
    if (is_new) take_image(image, c->clone.original = any_node(c));
    if (!is_image_of(image, c->clone.original) || random_percent(c->s->random, CLONE_END_PERCENT)) {
        drop_image(image);
        c->clone.next_ms = swarm_soon_ms(c->s, CLONE_GAP_MS);
        return;
    }
    if (is_new || random_percent(c->s->random, CLONE_RESTART_PERCENT)) start_clone(c);
    dial_as_clone(c, any_node(c));
    c->clone.next_ms = swarm_soon_ms(c->s, DIAL_GAP_MS);
}

void copies_tick(struct copies *c)
{
    for (uint8_t id = 1; swarm_now_ms(c->s) % 1000 == 0 && id <= c->s->w->node_count; id++)
        note_members(c->s->w->nodes[id]);
    if (c->restored.node) tick_restored(c);
    if (c->s->plan.copies && c->s->phase == PHASE_LOAD && swarm_now_ms(c->s) >= c->clone.next_ms) tick_clone(c);
}
