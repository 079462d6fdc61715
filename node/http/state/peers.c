#include "node/http/state/peers.h"

#include <pthread.h>

#include "base/list.h"
#include "base/mem.h"
#include "base/u64.h"
#include "node/http/request/budget.h"
#include "node/http/request/interruption.h"
#include "node/http/request/list_text.h"
#include "node/http/request/request.h"
#include "node/http/request/rows.h"
#include "node/http/state/shards.h"
#include "replication/sys/clock.h"
#include "replication/sys/wait.h"
#include "router/members.h"

enum { ANSWER_FLAGS = JSON_DECODE_ANY | JSON_ALLOW_NUL /* clients' names may have one */ };

/* A node is silent if it has sent no byte for UNANSWERED_MS since a question, or for UNASKED_MS at all. Its pings are at most 2 s
 * apart. */
enum { UNANSWERED_MS = 1000, UNASKED_MS = 2300, SILENCE_CHECK_MS = 100 };

/* A question of ours that is under way. */
struct asking {
    struct list link;
    uint64_t id;
    unsigned waiting; /* nodes that have not answered */
    struct request *request; /* For a list: whose permit large answers need. Otherwise NULL. */
    size_t bytes;
    bool lacks_permit;
    uint64_t check_at_ms; /* for silent nodes */
    uint64_t silent; /* a bit for each node that was asked, and has not finished its answer */
    struct from {
        bool asked, done;
        uint64_t heard_ms; /* when it was asked, or sent its latest part */
        struct buf bytes;
    } nodes[NODE_IDS];
};

/* A question of another node. */
struct asked {
    struct list link;
    uint64_t id;
    uint8_t node;
    struct buf question;
};

struct peers {
    struct http *http;
    peers_answer *answer;
    peers_lister *list;
    pthread_t thread;
    pthread_key_t request; /* see peers_ask_for() */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool stopping;
    uint64_t last_id;
    uint64_t unanswered_since_ms[NODE_IDS]; /* the first question after a node's latest part of any answer; 0: none */
    struct list askings, queue; /* guarded by `lock`, as the rest above */
    size_t queued;
};

/* --- asking --- */

struct ask_call {
    struct peers *peers;
    struct asking *asking;
    struct slice question;
};

static void give_up(struct asking *asking, unsigned node)
{
    asking->nodes[node].asked = false;
    asking->waiting--;
    asking->silent |= UINT64_C(1) << node;
}

/* A node of 1.2 sends nothing until its answer is ready. */
static bool is_silent(const struct peers *p, struct shard *s, uint8_t node)
{
    uint64_t since_ms = p->unanswered_since_ms[node];
    bool is_overdue = since_ms && clock_read_ms(CLOCK_MONOTONIC) >= since_ms + UNANSWERED_MS &&
                      topology_level(broker_topology(shard_broker(s))) >= LEVEL_OF_VERSION_1_3;
    return shard_peer_silence_ms(s, node) >= (is_overdue ? UNANSWERED_MS : UNASKED_MS);
}

static void give_up_on_silent_nodes(struct shard *s, void *arg)
{
    struct ask_call *call = arg;
    pthread_mutex_lock(&call->peers->lock);
    for (unsigned node = 1; node < NODE_IDS; node++)
        if (call->asking->nodes[node].asked && is_silent(call->peers, s, (uint8_t)node)) give_up(call->asking, node);
    call->asking->check_at_ms = clock_read_ms(CLOCK_MONOTONIC) + SILENCE_CHECK_MS;
    pthread_mutex_unlock(&call->peers->lock);
}

/* A node without a majority can be connected to members that its topology does not have yet. */
static void ask_all(struct shard *s, void *arg)
{
    struct ask_call *call = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    pthread_mutex_lock(&call->peers->lock);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        struct from *from = &call->asking->nodes[node];
        if (topology_member(t, node)->state == MEMBER_GONE || !shard_peer_connected(s, node)) continue;
        from->asked = shard_ask(s, node, call->asking->id, call->question);
        from->heard_ms = clock_read_ms(CLOCK_MONOTONIC);
        call->asking->waiting += from->asked;
        if (from->asked && !call->peers->unanswered_since_ms[node]) call->peers->unanswered_since_ms[node] = from->heard_ms;
    }
    pthread_mutex_unlock(&call->peers->lock);
    give_up_on_silent_nodes(s, arg);
}

/* Like http_wait(), but it also returns after it has looked for silent nodes. Called with the lock. */
static bool await_change(struct peers *p, struct asking *asking, uint64_t until_ms)
{
    if (clock_read_ms(CLOCK_MONOTONIC) < asking->check_at_ms || http_is_interrupted(p->http))
        return http_wait(p->http, &p->changed, &p->lock, until_ms);
    asking->check_at_ms = clock_read_ms(CLOCK_MONOTONIC) + SILENCE_CHECK_MS; /* A shard that has stopped runs no call. */
    pthread_mutex_unlock(&p->lock);
    shard_call_any(node_shard(p->http->params.node, 0), give_up_on_silent_nodes, &(struct ask_call){.peers = p, .asking = asking});
    pthread_mutex_lock(&p->lock);
    return true;
}

static void wait_for_all(struct peers *p, struct asking *asking, unsigned timeout_ms)
{
    uint64_t until_ms = clock_read_ms(CLOCK_MONOTONIC) + timeout_ms;
    while (asking->waiting && await_change(p, asking, until_ms)) continue;
    for (unsigned node = 0; node < NODE_IDS; node++)
        if (asking->nodes[node].asked) give_up(asking, node);
}

static void note_silent(struct request *r, uint64_t silent)
{
    struct members members;
    members_open(r->http, &members);
    if (!r->silent_nodes) r->silent_nodes = json_object();
    for (unsigned i = 0; i < NODE_IDS; i++)
        if (silent >> i & 1) json_object_set_new(r->silent_nodes, members.names[i] ? members.names[i] : "unknown", json_true());
    members_close(&members);
}

void peers_ask_for(struct peers *p, struct request *r)
{
    CHECK(pthread_setspecific(p->request, r) == 0);
}

json_t *peers_ask(struct peers *p, const char *question)
{
    return peers_ask_within(p, question, PEERS_PATIENCE_MS);
}

static struct asking *ask(struct peers *p, struct request *r, const char *question)
{
    struct asking *asking = mem_zalloc(sizeof *asking);
    asking->request = r;
    struct ask_call call = {p, asking, slice_str(question)};
    pthread_mutex_lock(&p->lock);
    asking->id = ++p->last_id;
    list_append(&p->askings, &asking->link);
    pthread_mutex_unlock(&p->lock);
    if (!http_is_interrupted(p->http)) shard_call_any(node_shard(p->http->params.node, 0), ask_all, &call);
    return asking;
}

json_t *peers_ask_within(struct peers *p, const char *question, unsigned timeout_ms)
{
    json_t *answers = json_array();
    struct asking *asking = ask(p, NULL, question);
    pthread_mutex_lock(&p->lock);
    wait_for_all(p, asking, timeout_ms);
    list_remove(&asking->link);
    pthread_mutex_unlock(&p->lock);
    if (asking->silent && pthread_getspecific(p->request)) note_silent(pthread_getspecific(p->request), asking->silent);
    for (unsigned i = 0; i < NODE_IDS; i++) {
        struct from *from = &asking->nodes[i];
        json_t *answer =
            from->done ? json_loadb((const char *)from->bytes.data, from->bytes.size, ANSWER_FLAGS, NULL) : NULL;
        if (answer) json_array_append_new(answers, answer);
        buf_close(&from->bytes);
    }
    mem_free(asking);
    return answers;
}

/* Moves both. */
static json_t *joined(json_t *own, json_t *answers)
{
    for (size_t i = 0; i < json_array_size(answers); i++)
        if (json_is_array(json_array_get(answers, i))) json_array_extend(own, json_array_get(answers, i));
    json_decref(answers);
    return own;
}

json_t *peers_ask_for_object(struct peers *p, const char *question)
{
    json_t *answers = peers_ask(p, question), *found = NULL;
    for (size_t i = 0; i < json_array_size(answers) && !found; i++)
        if (json_is_object(json_array_get(answers, i))) found = json_incref(json_array_get(answers, i));
    json_decref(answers);
    return found;
}

json_t *peers_list(struct peers *p, json_t *own, const char *question)
{
    return joined(own, peers_ask(p, question));
}

json_t *peers_ask_view(struct request *r, const char *question)
{
    struct buf text = {0};
    buf_printf(&text, "%s\n", question);
    view_put(&r->view, &text);
    buf_put_u8(&text, 0);
    json_t *answers = peers_ask(r->http->peers, (const char *)text.data);
    buf_close(&text);
    return answers;
}

/* --- lists, which are read while they arrive --- */

/* Gives up on the nodes that have been silent for too long. Returns when the next one will have been. */
static uint64_t drop_silent(struct asking *asking)
{
    uint64_t now_ms = clock_read_ms(CLOCK_MONOTONIC), next_ms = UINT64_MAX;
    for (unsigned i = 0; i < NODE_IDS; i++) {
        struct from *from = &asking->nodes[i];
        if (!from->asked) continue;
        if (now_ms < from->heard_ms + PEERS_PATIENCE_MS) {
            next_ms = u64_min(next_ms, from->heard_ms + PEERS_PATIENCE_MS);
            continue;
        }
        give_up(asking, i);
    }
    return next_ms;
}

/* Moves what has arrived from one node to its `texts`, and returns that text. NULL: there will be no more. Nothing is
 * taken while the question may still have to be repeated for lack of a permit. Called with the lock. */
static struct buf *take_text(struct peers *p, struct asking *asking, struct buf *texts)
{
    while (!asking->lacks_permit && !http_is_interrupted(p->http)) {
        uint64_t until_ms = drop_silent(asking);
        bool is_final = !asking->waiting || asking->bytes > HTTP_SMALL_BYTES_MAX;
        for (unsigned i = 0; is_final && i < NODE_IDS; i++) {
            struct buf *bytes = &asking->nodes[i].bytes;
            if (!bytes->size) continue;
            buf_put_slice(&texts[i], buf_slice(bytes));
            buf_close(bytes);
            return &texts[i];
        }
        if (!asking->waiting) break;
        await_change(p, asking, until_ms);
    }
    return NULL;
}

/* Returns false, and has passed nothing on, if the answers are large and the request has no permit for them. */
static bool try_each(struct request *r, const char *question, struct sink sink)
{
    struct peers *p = r->http->peers;
    struct asking *asking = ask(p, r, question);
    struct buf texts[NODE_IDS] = {0};
    size_t refunded = 0;
    pthread_mutex_lock(&p->lock);
    for (struct buf *text; (text = take_text(p, asking, texts));) {
        pthread_mutex_unlock(&p->lock);
        size_t used = sink_add_text(buf_slice(text), sink);
        if (used) buf_consume(text, used);
        http_budget_refund(r->http->budget, used);
        refunded += used;
        pthread_mutex_lock(&p->lock);
    }
    list_remove(&asking->link);
    pthread_mutex_unlock(&p->lock);
    bool fits = !asking->lacks_permit;
    for (unsigned i = 0; i < NODE_IDS; i++) {
        buf_close(&asking->nodes[i].bytes);
        buf_close(&texts[i]);
    }
    http_budget_refund(r->http->budget, asking->bytes - refunded);
    if (fits && asking->silent) note_silent(r, asking->silent);
    mem_free(asking);
    return fits;
}

void peers_each(struct request *r, const char *question, struct slice detail, struct sink sink)
{
    struct buf text = {0};
    buf_printf(&text, "%s\n", question);
    view_put(&r->view, &text);
    if (detail.size) buf_put_u8(&text, '\n');
    buf_put_slice(&text, detail);
    buf_put_u8(&text, 0);
    while (r->permit != PERMIT_REFUSED && !try_each(r, (const char *)text.data, sink)) http_budget_acquire(r);
    buf_close(&text);
}

/* --- events, on shard 0 --- */

static void done_with(struct peers *p, struct asking *asking, struct from *from, bool answered)
{
    from->asked = false;
    from->done = answered;
    asking->waiting--;
    pthread_cond_broadcast(&p->changed);
}

/* The request's own thread leaves its permit alone until the answers are large, and so never races with this. */
static void count_list_part(struct peers *p, struct asking *asking, size_t size)
{
    bool was_small = asking->bytes <= HTTP_SMALL_BYTES_MAX;
    asking->bytes += size;
    http_budget_charge(p->http->budget, size);
    if (was_small && asking->bytes > HTTP_SMALL_BYTES_MAX) asking->lacks_permit = !http_budget_try_acquire(asking->request);
    if (asking->bytes > HTTP_SMALL_BYTES_MAX) pthread_cond_broadcast(&p->changed);
}

static void on_answered(void *self, uint8_t node, uint64_t id, bool last, struct slice part)
{
    struct peers *p = self;
    pthread_mutex_lock(&p->lock);
    p->unanswered_since_ms[node & (NODE_IDS - 1)] = 0;
    LIST_FOR(&p->askings, link)
    {
        struct asking *asking = LIST_ITEM(link, struct asking, link);
        struct from *from = &asking->nodes[node & (NODE_IDS - 1)];
        if (asking->id != id || !from->asked) continue;
        from->heard_ms = clock_read_ms(CLOCK_MONOTONIC);
        if (asking->request) count_list_part(p, asking, part.size);
        bool fits = asking->request ? !asking->lacks_permit : from->bytes.size + part.size <= PEERS_ANSWER_MAX;
        if (fits) buf_put_slice(&from->bytes, part);
        if (last || !fits) done_with(p, asking, from, fits);
        break;
    }
    pthread_mutex_unlock(&p->lock);
}

static void on_gone(void *self, uint8_t node)
{
    struct peers *p = self;
    pthread_mutex_lock(&p->lock);
    p->unanswered_since_ms[node & (NODE_IDS - 1)] = 0;
    LIST_FOR(&p->askings, link)
    {
        struct asking *asking = LIST_ITEM(link, struct asking, link);
        struct from *from = &asking->nodes[node & (NODE_IDS - 1)];
        if (!from->asked) continue;
        asking->silent |= UINT64_C(1) << (node & (NODE_IDS - 1));
        done_with(p, asking, from, false);
    }
    pthread_mutex_unlock(&p->lock);
}

static void on_asked(void *self, uint8_t node, uint64_t id, struct slice question)
{
    struct peers *p = self;
    pthread_mutex_lock(&p->lock);
    if (p->queued < PEERS_WAITING_MAX) {
        struct asked *q = mem_zalloc(sizeof *q);
        q->id = id;
        q->node = node;
        buf_put_slice(&q->question, question);
        list_append(&p->queue, &q->link);
        p->queued++;
        pthread_cond_broadcast(&p->changed);
    }
    pthread_mutex_unlock(&p->lock);
}

/* --- answering, on a thread of its own --- */

struct send_call {
    const struct asked *asked;
    struct slice part;
    bool last;
    enum question_outcome outcome;
};

static void send_part(struct shard *s, void *arg)
{
    struct send_call *c = arg;
    c->outcome = shard_answer(s, c->asked->node, c->asked->id, c->last, c->part);
}

struct outgoing {
    struct peers *peers;
    const struct asked *asked;
    struct buf text; /* not sent yet */
    unsigned retries; /* of the current part */
    bool has_items, is_abandoned;
};

/* Sends the full parts of the text, and at the end also the rest. */
static void flush(struct outgoing *o, bool is_end)
{
    struct slice rest = buf_slice(&o->text);
    o->is_abandoned |= http_is_interrupted(o->peers->http); /* The answer may have gaps. */
    while (!o->is_abandoned && rest.size > (is_end ? 0 : PEERS_PART)) {
        struct send_call c = {.asked = o->asked, .part = rest, .last = rest.size <= PEERS_PART};
        if (!c.last) c.part.size = PEERS_PART;
        shard_call_any(node_shard(o->peers->http->params.node, 0), send_part, &c);
        o->is_abandoned = c.outcome == QUESTION_NOBODY || (c.outcome == QUESTION_LATER && o->retries > PEERS_PATIENCE_MS / 10);
        o->retries = c.outcome == QUESTION_LATER ? o->retries + 1 : 0;
        if (c.outcome == QUESTION_LATER) http_pause(o->peers->http, 10);
        else rest = slice_of(rest.data + c.part.size, rest.size - c.part.size);
    }
    if (rest.size < o->text.size) buf_consume(&o->text, o->text.size - rest.size);
}

static void send_items(void *self, json_t *batch)
{
    struct outgoing *o = self;
    for (size_t i = 0; i < json_array_size(batch) && !o->is_abandoned; i++) {
        buf_put_u8(&o->text, o->has_items ? ',' : '[');
        o->has_items = true;
        json_append_text(&o->text, json_array_get(batch, i));
    }
    json_decref(batch);
    flush(o, false);
}

static void answer(struct peers *p, const struct asked *asked)
{
    struct outgoing o = {.peers = p, .asked = asked};
    if (p->list(p->http, buf_slice(&asked->question), (struct sink){send_items, &o})) {
        buf_put_slice(&o.text, slice_str(o.has_items ? "]" : "[]"));
    } else {
        json_t *value = p->answer(p->http, buf_slice(&asked->question));
        json_append_text(&o.text, value ? value : json_null());
        json_decref(value);
    }
    flush(&o, true);
    buf_close(&o.text);
}

static struct asked *take(struct peers *p)
{
    struct asked *q = NULL;
    pthread_mutex_lock(&p->lock);
    while (list_empty(&p->queue) && !p->stopping) pthread_cond_wait(&p->changed, &p->lock);
    if (!p->stopping) {
        q = LIST_ITEM(p->queue.next, struct asked, link);
        list_remove(&q->link);
        p->queued--;
    }
    pthread_mutex_unlock(&p->lock);
    return q;
}

static void free_asked(struct asked *q)
{
    buf_close(&q->question);
    mem_free(q);
}

static void *run(void *arg)
{
    struct asked *q;
    while ((q = take(arg))) {
        answer(arg, q);
        free_asked(q);
    }
    return NULL;
}

/* --- life --- */

static void listen(struct shard *s, void *arg)
{
    shard_on_questions(s, arg);
}

struct peers *peers_open(struct http *h, peers_answer *answers, peers_lister *list)
{
    struct peers *p = mem_zalloc(sizeof *p);
    struct question_events events = {p, on_asked, on_answered, on_gone};
    p->http = h;
    p->answer = answers;
    p->list = list;
    list_init(&p->askings);
    list_init(&p->queue);
    pthread_mutex_init(&p->lock, NULL);
    wait_init(&p->changed);
    CHECK(pthread_key_create(&p->request, NULL) == 0);
    CHECK(pthread_create(&p->thread, NULL, run, p) == 0);
    pthread_setname_np(p->thread, "http-peers");
    shard_call_any(node_shard(h->params.node, 0), listen, &events);
    return p;
}

void peers_close(struct peers *p)
{
    struct question_events none = {0};
    shard_call_any(node_shard(p->http->params.node, 0), listen, &none);
    pthread_mutex_lock(&p->lock);
    p->stopping = true;
    pthread_cond_broadcast(&p->changed);
    pthread_mutex_unlock(&p->lock);
    pthread_join(p->thread, NULL);
    LIST_FOR_SAFE(&p->queue, link)
    free_asked(LIST_ITEM(link, struct asked, link));
    pthread_key_delete(p->request);
    pthread_mutex_destroy(&p->lock);
    pthread_cond_destroy(&p->changed);
    mem_free(p);
}
