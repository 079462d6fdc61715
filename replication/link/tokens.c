#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "replication/link/tokens_internal.h"

enum { OFFER_IS_REPLY = 1, OFFER_LACKS_MARK = 2, OFFER_SEES_DUPLICATE = 4, OFFER_WAS_FORCED = 8, OFFER_OVERRULES = 16 };
enum { REPORT_RENEW = 1, REPORT_ROLLED_BACK = 2, REPORT_RUNNING = 4 };
enum { MARK_IS_CONNECTED = 1, MARK_WAS_FORCED = 2 };

struct offer {
    uint8_t flags;
    uint64_t holder, process;      /* of the sender */
    struct token_mark seen, heard; /* of the receiver */
};

struct tokens *tokens_create(struct slice data_id, uint64_t seed)
{
    struct tokens *t = mem_zalloc(sizeof *t);
    pthread_mutex_init(&t->lock, NULL);
    t->random.state = seed;
    t->holder = hash_slice(data_id);
    t->process = random_u64(&t->random) | 1;
    return t;
}

void tokens_destroy(struct tokens *t)
{
    if (!t) return;
    pthread_mutex_destroy(&t->lock);
    mem_free(t->list);
    mem_free(t);
}

static struct token_peer *peer_of(struct tokens *t, uint8_t node)
{
    CHECK(node < LINK_NODES_MAX);
    return &t->peers[node];
}

static void save_at_once(struct tokens *t)
{
    t->has_changed = true;
    t->events++;
}

static void enter_phase(struct tokens *t, enum cluster_phase phase)
{
    if (phase <= t->phase) return;
    t->phase = phase;
    t->was_complete = false;
    save_at_once(t);
}

/* If this process has met the member before, only that member has gone back. */
static void note_copy(struct tokens *t, uint8_t node)
{
    if ((t->members & ~t->accepted) >> node & 1) enter_phase(t, CLUSTER_ROLLED_BACK);
}

/* --- starting, while there is only one thread --- */

bool tokens_need_seal(struct tokens *t)
{
    CHECK(t->stage == TOKEN_NONE);
    return t->is_open;
}

void tokens_seal(struct tokens *t, uint16_t shard_count, uint8_t side, const uint64_t *ends)
{
    CHECK(shard_count <= LINK_SHARDS_MAX);
    /* A version without tokens may have changed the layout, and the positions of other WALs say nothing. */
    if (tokens_need_seal(t) && t->shard_count == shard_count && t->side == side) {
        struct token_mark *last = &t->list[t->count - 1];
        last->shard_count = (uint8_t)shard_count;
        memcpy(last->positions, ends, shard_count * sizeof *ends);
    }
    t->has_changed |= t->is_open;
    t->is_open = false;
    t->shard_count = (uint8_t)shard_count;
    t->side = side;
}

void tokens_overrule_peers(struct tokens *t)
{
    CHECK(t->stage == TOKEN_NONE);
    t->overruled = UINT64_MAX;
    t->recovery = random_u64(&t->random) >> 32 | 1;
    t->has_changed = true;
}

struct token_location tokens_location(const struct tokens *t)
{
    return t->location;
}

void tokens_set_location(struct tokens *t, struct token_location location)
{
    CHECK(t->stage == TOKEN_NONE);
    t->location = location;
}

/* --- this node's tokens --- */

static void take_token(struct tokens *t)
{
    CHECK(t->stage == TOKEN_NONE || t->stage == TOKEN_SAVED);
    CHECK(t->is_open == (t->stage == TOKEN_SAVED));
    uint32_t number = t->count ? t->list[t->count - 1].number + 1 : 1;
    uint64_t value = random_u64(&t->random);
    if (t->recovery) value = t->recovery << 32 | value >> 32;
    if (t->count == TOKENS_KEPT) memmove(t->list, t->list + 1, --t->count * sizeof *t->list);
    t->list = mem_grow(t->list, &t->capacity, t->count + 1, sizeof *t->list);
    t->list[t->count++] = (struct token_mark){.number = number, .holder = t->holder, .value = value};
    t->is_open = t->has_changed = true;
    t->stage = TOKEN_UNSAVED;
    t->events++;
}

static bool has_reached(const struct tokens *t, const struct token_mark *mark)
{
    if (!mark->number || mark->holder != t->holder) return true;
    if (!t->count || mark->number > t->list[t->count - 1].number) return false;
    if (mark->number < t->list[0].number) return true;
    /* A running process can be behind its own reports, if its machine was reverted together with its memory. */
    const struct token_mark *own =
        mark->number == t->current.number ? &t->current : &t->list[mark->number - t->list[0].number];
    CHECK(own->number == mark->number);
    for (unsigned shard = 0; shard < own->shard_count; shard++)
        if (mark->positions[shard] > own->positions[shard]) return false;
    return own->value == mark->value;
}

bool tokens_begin_save(struct tokens *t, struct buf *bytes)
{
    pthread_mutex_lock(&t->lock);
    bool has_changed = t->has_changed;
    CHECK(t->stage != TOKEN_SAVING);
    CHECK(has_changed || t->stage != TOKEN_UNSAVED);
    if (has_changed) tokens_encode(t, bytes);
    if (t->stage == TOKEN_UNSAVED) t->stage = TOKEN_SAVING;
    t->has_changed = false;
    pthread_mutex_unlock(&t->lock);
    return has_changed;
}

void tokens_end_save(struct tokens *t, bool is_durable)
{
    pthread_mutex_lock(&t->lock);
    t->has_changed |= !is_durable;
    if (t->stage == TOKEN_SAVING && is_durable) {
        t->current = t->list[t->count - 1];
        t->current.shard_count = t->shard_count;
        t->events++;
    }
    if (t->stage == TOKEN_SAVING) t->stage = is_durable ? TOKEN_SAVED : TOKEN_UNSAVED;
    pthread_mutex_unlock(&t->lock);
}

void tokens_request_save(struct tokens *t)
{
    pthread_mutex_lock(&t->lock);
    save_at_once(t);
    pthread_mutex_unlock(&t->lock);
}

/* --- the handshake --- */

static bool read_offer(struct slice bytes, struct offer *offer)
{
    if (!bytes.size) return false;
    struct reader r = reader_of(bytes);
    offer->flags = reader_u8(&r);
    offer->holder = reader_le64(&r);
    offer->process = reader_le64(&r);
    token_mark_read(&r, &offer->seen);
    token_mark_read(&r, &offer->heard);
    return !r.failed && offer->process;
}

static bool follows_recovery(const struct tokens *t, const struct token_mark *mark)
{
    return t->recovery && mark->value >> 32 == t->recovery;
}

static bool knows_recovery(const struct tokens *t, const struct offer *theirs)
{
    return follows_recovery(t, &theirs->seen) || follows_recovery(t, &theirs->heard);
}

/* Once the peer's cluster has accepted this node's forced recovery, earlier marks are void. */
static bool lacks(const struct tokens *t, const struct offer *theirs, const struct token_mark *mark)
{
    return !has_reached(t, mark) && (follows_recovery(t, mark) || !knows_recovery(t, theirs));
}

/* A snapshot of a forced node must still yield to the members that have joined the node since. */
static uint8_t recovery_flags(const struct tokens *t, uint8_t node, const struct offer *theirs)
{
    bool overrules = t->overruled >> node & 1 && !t->is_outdated && !knows_recovery(t, theirs);
    overrules |= t->readmitted >> node & 1 && !t->is_outdated;
    return (t->recovery ? OFFER_WAS_FORCED : 0) | (overrules ? OFFER_OVERRULES : 0);
}

static uint8_t reply_flags(const struct tokens *t, const struct token_peer *p, const struct offer *theirs)
{
    bool lacks_mark = t->is_outdated || lacks(t, theirs, &theirs->seen) || lacks(t, theirs, &theirs->heard);
    bool sees_duplicate = p->connections && p->holder == theirs->holder && p->process != theirs->process;
    return OFFER_IS_REPLY | (lacks_mark ? OFFER_LACKS_MARK : 0) | (sees_duplicate ? OFFER_SEES_DUPLICATE : 0);
}

void tokens_offer(struct tokens *t, uint8_t node, struct slice theirs, struct buf *offer)
{
    struct offer other;
    const struct token_peer *p = peer_of(t, node);
    pthread_mutex_lock(&t->lock);
    buf_put_u8(offer, read_offer(theirs, &other) ? reply_flags(t, p, &other) | recovery_flags(t, node, &other) : 0);
    buf_put_le64(offer, t->holder);
    buf_put_le64(offer, t->process);
    token_mark_put(offer, &p->seen);
    token_mark_put(offer, &p->heard);
    pthread_mutex_unlock(&t->lock);
}

static enum token_verdict verdict_of(uint8_t own, uint8_t theirs)
{
    if (!(own & theirs & OFFER_OVERRULES)) { /* Otherwise the operator has chosen both disks, whatever they lack. */
        if (own & OFFER_LACKS_MARK) return theirs & OFFER_LACKS_MARK ? TOKEN_DIVERGED : TOKEN_SELF_OUTDATED;
        if (theirs & OFFER_LACKS_MARK) return TOKEN_PEER_OUTDATED;
    }
    if (own & OFFER_SEES_DUPLICATE) return TOKEN_PEER_DUPLICATE;
    return theirs & OFFER_SEES_DUPLICATE ? TOKEN_SELF_DUPLICATE : TOKEN_ACCEPTED;
}

static void count_connection(struct tokens *t, struct token_peer *p, const struct offer *theirs)
{
    if (p->process != theirs->process) {
        p->connections = 0;
        p->has_reported = p->must_renew = false;
    }
    p->holder = theirs->holder;
    p->process = theirs->process;
    p->connections++;
    p->was_forced = theirs->flags & OFFER_WAS_FORCED;
    if (theirs->flags & OFFER_LACKS_MARK && !p->has_reported) {
        p->seen = p->heard = (struct token_mark){0};
        t->has_changed = true;
    }
    if (t->stage == TOKEN_NONE) take_token(t);
}

enum token_verdict tokens_judge(struct tokens *t, uint8_t node, struct slice theirs, bool trusts, uint64_t *process)
{
    struct offer other;
    struct token_peer *p = peer_of(t, node);
    if (!read_offer(theirs, &other) || !(other.flags & OFFER_IS_REPLY)) return TOKEN_MALFORMED;
    pthread_mutex_lock(&t->lock);
    uint8_t flags = reply_flags(t, p, &other) | recovery_flags(t, node, &other);
    enum token_verdict verdict = verdict_of(flags, other.flags);
    if (verdict == TOKEN_ACCEPTED) {
        count_connection(t, p, &other);
        *process = other.process;
        t->accepted |= UINT64_C(1) << node;
        if (knows_recovery(t, &other)) t->overruled &= ~(UINT64_C(1) << node);
        t->events++;
    } else if (verdict == TOKEN_PEER_OUTDATED) {
        note_copy(t, node);
    } else if (verdict == TOKEN_PEER_DUPLICATE) {
        /* If the connected process is alive, its next token makes the other one an older copy. If it is dead, its
         * connections end, and the other one is its restart. */
        p->must_renew = true;
        t->events++;
    } else if (verdict == TOKEN_SELF_OUTDATED && trusts && !(flags & OFFER_OVERRULES)) {
        t->is_outdated = true;
    }
    pthread_mutex_unlock(&t->lock);
    return verdict;
}

void tokens_disconnect(struct tokens *t, uint8_t node, uint64_t process)
{
    struct token_peer *p = peer_of(t, node);
    pthread_mutex_lock(&t->lock);
    if (p->process == process && p->connections && --p->connections == 0) {
        p->has_reported = false;
        t->events++;
    }
    pthread_mutex_unlock(&t->lock);
}

bool tokens_are_outdated(const struct tokens *t)
{
    return t->is_outdated;
}

/* --- resuming from copies of all disks --- */

void tokens_set_members(struct tokens *t, uint64_t members)
{
    pthread_mutex_lock(&t->lock);
    t->members = members;
    pthread_mutex_unlock(&t->lock);
}

void tokens_note_resumption(struct tokens *t)
{
    pthread_mutex_lock(&t->lock);
    t->is_chosen = t->has_resumed = t->has_changed = true;
    enter_phase(t, CLUSTER_ROLLED_BACK);
    pthread_mutex_unlock(&t->lock);
}

void tokens_end_resumption(struct tokens *t)
{
    pthread_mutex_lock(&t->lock);
    if (t->has_resumed && !t->is_chosen && !(t->members & ~t->accepted)) {
        t->has_resumed = false;
        save_at_once(t);
    }
    pthread_mutex_unlock(&t->lock);
}

bool tokens_have_resumed(struct tokens *t)
{
    pthread_mutex_lock(&t->lock);
    bool has_resumed = t->has_resumed;
    pthread_mutex_unlock(&t->lock);
    return has_resumed;
}

void tokens_readmit(struct tokens *t, uint8_t node)
{
    pthread_mutex_lock(&t->lock);
    if (!peer_of(t, node)->connections) t->readmitted |= UINT64_C(1) << node;
    pthread_mutex_unlock(&t->lock);
}

void tokens_check(struct tokens *t, uint8_t node, struct slice theirs)
{
    struct offer other;
    if (!read_offer(theirs, &other)) return;
    pthread_mutex_lock(&t->lock);
    uint8_t flags = reply_flags(t, peer_of(t, node), &other) | recovery_flags(t, node, &other);
    if (flags & OFFER_LACKS_MARK && !(flags & OFFER_OVERRULES)) t->is_outdated = true;
    pthread_mutex_unlock(&t->lock);
}

void tokens_set_redundant(struct tokens *t, uint32_t group, bool is_redundant)
{
    CHECK(group < TOKEN_GROUPS_MAX);
    pthread_mutex_lock(&t->lock);
    if ((t->redundant[group / 8] >> group % 8 & 1) != is_redundant) {
        t->redundant[group / 8] ^= 1U << group % 8;
        save_at_once(t);
    }
    pthread_mutex_unlock(&t->lock);
}

bool tokens_is_redundant(struct tokens *t, uint32_t group)
{
    CHECK(group < TOKEN_GROUPS_MAX);
    pthread_mutex_lock(&t->lock);
    bool is_redundant = t->redundant[group / 8] >> group % 8 & 1;
    pthread_mutex_unlock(&t->lock);
    return is_redundant;
}

/* --- noticing that the whole cluster has gone back in time --- */

void tokens_note_copy(struct tokens *t, uint8_t node)
{
    CHECK(node < LINK_NODES_MAX);
    pthread_mutex_lock(&t->lock);
    note_copy(t, node);
    pthread_mutex_unlock(&t->lock);
}

bool tokens_suspect_rollback(const struct tokens *t)
{
    return t->phase == CLUSTER_ROLLED_BACK;
}

bool tokens_cluster_has_started(const struct tokens *t)
{
    return t->phase == CLUSTER_RUNNING;
}

/* The second call leaves the peers time to meet each other, and the leaders time to mark a rollback. */
void tokens_note_leaders(struct tokens *t, bool all_groups_are_led)
{
    pthread_mutex_lock(&t->lock);
    bool is_complete = all_groups_are_led && !(t->members & ~t->accepted);
    if (is_complete && t->was_complete) enter_phase(t, CLUSTER_RUNNING);
    t->was_complete = is_complete;
    pthread_mutex_unlock(&t->lock);
}

/* --- reports --- */

uint32_t tokens_events(const struct tokens *t)
{
    return t->events;
}

void tokens_report(struct tokens *t, uint8_t node, uint16_t shard, uint64_t position, bool with_marks,
                   struct buf *report)
{
    struct token_peer *p = peer_of(t, node);
    pthread_mutex_lock(&t->lock);
    CHECK(shard < t->shard_count);
    CHECK(position >= t->current.positions[shard]);
    t->current.positions[shard] = position;
    buf_put_le32(report, shard);
    buf_put_u8(report, (p->must_renew ? REPORT_RENEW : 0) | (t->phase == CLUSTER_ROLLED_BACK ? REPORT_ROLLED_BACK : 0) |
                           (t->phase == CLUSTER_RUNNING ? REPORT_RUNNING : 0));
    p->must_renew = false;
    buf_put_le32(report, t->current.number);
    buf_put_le64(report, t->current.value);
    buf_put_le64(report, position);
    for (unsigned other = 1; with_marks && other < LINK_NODES_MAX; other++) {
        if (other == node || !t->peers[other].seen.number) continue;
        buf_put_u8(report, (uint8_t)other);
        uint8_t flags = MARK_IS_CONNECTED | (t->peers[other].was_forced ? MARK_WAS_FORCED : 0);
        buf_put_u8(report, t->peers[other].has_reported ? flags : 0);
        token_mark_put(report, &t->peers[other].seen);
    }
    pthread_mutex_unlock(&t->lock);
}

/* Reports can overtake each other, because they use several connections. */
static void advance(struct tokens *t, struct token_mark *known, const struct token_mark *mark)
{
    if (mark->holder != known->holder || mark->number > known->number) {
        *known = *mark;
        t->has_changed = true;
    }
    for (unsigned shard = 0; mark->value == known->value && shard < mark->shard_count; shard++) {
        if (mark->positions[shard] <= known->positions[shard]) continue;
        known->positions[shard] = mark->positions[shard];
        if (shard >= known->shard_count) known->shard_count = (uint8_t)(shard + 1);
        t->has_changed = true;
    }
}

/* `mark` is of a forced node, whose token numbers may have gone back. */
static void forget_before_recovery(struct token_peer *p, const struct token_mark *mark)
{
    if (p->seen.value >> 32 != mark->value >> 32) p->seen = (struct token_mark){0};
    if (p->heard.value >> 32 != mark->value >> 32) p->heard = (struct token_mark){0};
}

static void take_seen(struct tokens *t, uint8_t node, struct token_mark *mark)
{
    struct token_peer *p = peer_of(t, node);
    mark->holder = p->holder;
    if (!p->has_reported || mark->number > p->seen.number) t->events++;
    if (p->was_forced) forget_before_recovery(p, mark);
    advance(t, &p->seen, mark);
    if (p->heard.number) p->heard = (struct token_mark){0};
    p->has_reported = true;
    t->readmitted &= ~(UINT64_C(1) << node);
}

static void take_heard(struct tokens *t, struct reader *r)
{
    struct token_mark mark;
    uint8_t node = reader_u8(r);
    uint8_t flags = reader_u8(r);
    token_mark_read(r, &mark);
    if (node >= LINK_NODES_MAX || !mark.number) reader_fail(r);
    if (r->failed) return;
    struct token_peer *p = peer_of(t, node);
    if (p->connections) return;
    if (flags & MARK_WAS_FORCED) forget_before_recovery(p, &mark);
    /* Peers can remember different holders of a reused ID. Only one that is connected is known to be the latest. */
    bool is_same_holder = !p->heard.number || p->heard.holder == mark.holder;
    if (is_same_holder || flags & MARK_IS_CONNECTED) advance(t, &p->heard, &mark);
}

void tokens_take_report(struct tokens *t, uint8_t node, struct slice report)
{
    struct reader r = reader_of(report);
    uint32_t shard = reader_le32(&r);
    uint8_t flags = reader_u8(&r);
    struct token_mark mark = {.number = reader_le32(&r)};
    mark.value = reader_le64(&r);
    uint64_t position = reader_le64(&r);
    if (r.failed || shard >= LINK_SHARDS_MAX) return;
    mark.shard_count = (uint8_t)(shard + 1);
    mark.positions[shard] = position;
    pthread_mutex_lock(&t->lock);
    if (mark.number && peer_of(t, node)->connections) take_seen(t, node, &mark);
    if (flags & REPORT_RENEW && t->stage == TOKEN_SAVED) take_token(t);
    if (flags & REPORT_ROLLED_BACK) enter_phase(t, CLUSTER_ROLLED_BACK);
    if (flags & REPORT_RUNNING) enter_phase(t, CLUSTER_RUNNING);
    while (!r.failed && reader_left(&r)) take_heard(t, &r);
    pthread_mutex_unlock(&t->lock);
}
