/* The thread that looks at all counters every few seconds; what rates and samples are made of. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/map.h"
#include "base/mem.h"
#include "config/config.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/view.h"
#include "node/http/stats/births.h"
#include "node/http/stats/history.h"
#include "node/http/stats/peer_history.h"
#include "node/http/stats/samples.h"
#include "node/http/stats/stats.h"
#include "replication/sys/clock.h"
#include "replication/sys/wait.h"

struct series {
    char *key; /* owned */
    const struct family *family;
    uint64_t round;          /* it was seen in */
    uint64_t changed_ms;     /* when a counter was last seen to have changed; wall clock */
    struct samples *samples; /* NULL: none are kept */
    uint64_t asked;          /* the round in which somebody last wanted samples */
    struct column {
        uint64_t last;
        double rate; /* per second */
    } columns[]; /* one for each kind of its family: there may be 100,000 series */
};

struct sampler {
    struct http *http;
    struct peer_history *peer_history;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t stop;
    bool stopping, running;
    bool omits_flows; /* in the last round; guarded by `lock` */
    struct samples_policy global, basic, detailed;
    struct map_str series; /* guarded by `lock`, with what is in it */
    uint64_t round, looked_at_ms, kept, taken_over;
    uint64_t last_look_ms;         /* wall clock */
    struct looks looks;            /* the thread's */
    struct births queues;          /* guarded by `lock` */
    json_t *no_rate, *no_messages; /* shared by all that stands still: lists of many queues are made of little else */
};

/* --- what is kept of whom --- */

#define KIND(kind) (UINT64_C(1) << (kind))
#define MESSAGES (KIND(STAT_MESSAGE_KINDS) - 1)
#define LENGTHS (KIND(STAT_MESSAGES) | KIND(STAT_READY) | KIND(STAT_UNACKED))

static const struct family {
    const char *prefix; /* of keys */
    uint64_t kinds;
    bool global, always;
    bool of_queues; /* left out of a round in which they stand still */
} families[] = {
    {"node", KIND(STAT_KINDS) - 1, true, true},
    {"vhost ", MESSAGES | LENGTHS, true, true, true},
    {"queue ", MESSAGES | LENGTHS, false, false, true},
    {"exchange ", KIND(STAT_PUBLISH_IN) | KIND(STAT_PUBLISH_OUT), false, false},
    {"connection ", KIND(STAT_RECV_OCT) | KIND(STAT_SEND_OCT), false, false},
    {"channel ", MESSAGES, false, false},
    {"flow ", MESSAGES, false, false},
    {"reads of ", MESSAGES, false, false},
    {"publishes of ", KIND(STAT_PUBLISH) | KIND(STAT_CONFIRM) | KIND(STAT_RETURN_UNROUTABLE) | KIND(STAT_DROP_UNROUTABLE), true, true},
};

static const struct family *family_of(const char *key)
{
    size_t i = 0;
    while (strncmp(key, families[i].prefix, strlen(families[i].prefix)) != 0) {
        i++;
        CHECK(i < sizeof families / sizeof families[0]);
    }
    return &families[i];
}

static unsigned column_of(const struct family *f, unsigned kind)
{
    return (unsigned)__builtin_popcountll(f->kinds & (KIND(kind) - 1));
}

static unsigned width_of(const struct family *f)
{
    return (unsigned)__builtin_popcountll(f->kinds);
}

static void keep_samples(struct sampler *s, struct series *series)
{
    const struct family *f = series->family;
    series->samples = samples_create(f->global ? &s->global : &s->basic, width_of(f));
    s->kept += !f->always;
}

static void drop_samples(struct sampler *s, struct series *series)
{
    if (series->samples) s->kept -= !series->family->always;
    samples_destroy(series->samples);
    series->samples = NULL;
}

static void add_samples(const struct series *series, uint64_t at_ms)
{
    uint64_t values[STAT_KINDS];
    for (unsigned i = 0; i < width_of(series->family); i++) values[i] = series->columns[i].last;
    samples_add(series->samples, at_ms, values);
}

/* Somebody wants samples of what has none: it takes the place of what nobody has asked for the longest. At most once a
 * round, since it looks at all. */
static void want_samples(struct sampler *s, struct series *wanting)
{
    if (s->kept >= SAMPLER_KEPT_MAX) {
        struct series *oldest = NULL, *series;
        struct slice key;
        size_t at = 0;
        if (s->taken_over == s->round) return;
        s->taken_over = s->round;
        while ((series = map_str_next(&s->series, &at, &key)))
            if (series->samples && !series->family->always && (!oldest || series->asked < oldest->asked))
                oldest = series;
        drop_samples(s, oldest);
    }
    keep_samples(s, wanting);
    add_samples(wanting, clock_read_ms(CLOCK_REALTIME));
}

/* --- booking --- */

static void book(struct sampler *s, const struct look *look, double seconds, uint64_t at_ms)
{
    struct series *series = map_str_get(&s->series, slice_str(look->key));
    bool known = series != NULL, changed = !known;
    if (!known) {
        const struct family *family = family_of(look->key);
        series = mem_zalloc(sizeof *series + width_of(family) * sizeof series->columns[0]);
        series->family = family;
        series->key = mem_strdup(look->key);
        map_str_set(&s->series, slice_str(series->key), series);
        if (family->always || s->kept < SAMPLER_KEPT_MAX) keep_samples(s, series);
    }
    for (unsigned k = 0; k < STAT_KINDS; k++) {
        if (!(series->family->kinds >> k & 1)) continue;
        struct column *column = &series->columns[column_of(series->family, k)];
        uint64_t now = look->stats.values[k], before = column->last;
        if (now != before && k < STAT_MEM_USED) changed = true;
        bool falls = k >= STAT_MESSAGES, comparable = (known || s->round > 1) && seconds > 0;
        column->rate = comparable && (falls || now > before) ? ((double)now - (double)before) / seconds : 0;
        column->last = now;
    }
    if (changed) series->changed_ms = at_ms;
    series->round = s->round;
    if (series->samples) add_samples(series, at_ms);
}

static void free_series(struct sampler *s, struct series *series)
{
    drop_samples(s, series);
    mem_free(series->key);
    mem_free(series);
}

static void book_unchanged(struct sampler *s, struct series *series, uint64_t at_ms)
{
    for (unsigned i = 0; series->changed_ms >= s->last_look_ms && i < width_of(series->family); i++)
        series->columns[i].rate = 0;
    if (series->samples) add_samples(series, at_ms);
}

/* What was not seen any more goes, unless nobody has looked for it. */
static void book_unseen(struct sampler *s, uint64_t at_ms)
{
    struct series **gone = mem_alloc((s->series.count + 1) * sizeof(struct series *));
    size_t count = 0, at = 0;
    struct series *series;
    struct slice key;
    while ((series = map_str_next(&s->series, &at, &key))) {
        if (series->round == s->round) continue;
        if (s->looks.queues_still && series->family->of_queues) book_unchanged(s, series, at_ms);
        else gone[count++] = series;
    }
    for (size_t i = 0; i < count; i++) {
        map_str_remove(&s->series, slice_str(gone[i]->key));
        free_series(s, gone[i]);
    }
    mem_free(gone);
}

struct round {
    struct sampler *sampler;
    double seconds; /* since the one before; 0: there was none */
    uint64_t at_ms; /* wall clock */
};

static void book_slice(void *arg, const struct look *items, size_t count)
{
    const struct round *r = arg;
    pthread_mutex_lock(&r->sampler->lock);
    for (size_t i = 0; i < count; i++) book(r->sampler, &items[i], r->seconds, r->at_ms);
    pthread_mutex_unlock(&r->sampler->lock);
}

static void round_of_looks(struct sampler *s)
{
    uint64_t now = clock_read_ms(CLOCK_MONOTONIC);
    struct round r = {s, s->looked_at_ms ? (double)(now - s->looked_at_ms) / 1000 : 0, clock_read_ms(CLOCK_REALTIME)};
    s->looked_at_ms = now;
    looks_take(&s->looks, s->http, book_slice, &r);
    if (s->looks.omits_flows && !s->omits_flows)
        logger_printf(node_settings(s->http->params.node)->logger, LOG_WARN, -1,
                      "http rates_omitted action=\"some detailed rates do not fit the memory budget; set "
                      "management.rates_mode = basic, or give the node more memory\"");
    pthread_mutex_lock(&s->lock);
    s->omits_flows = s->looks.omits_flows;
    book_unseen(s, r.at_ms);
    s->last_look_ms = r.at_ms;
    births_note(&s->queues, s->looks.last_queue_id, r.at_ms);
    pthread_mutex_unlock(&s->lock);
    history_look(s->http->history, r.at_ms);
}

static void *run(void *arg)
{
    struct sampler *s = arg;
    pthread_mutex_lock(&s->lock);
    while (!s->stopping) {
        s->round++;
        pthread_mutex_unlock(&s->lock);
        round_of_looks(s);
        struct timespec until = wait_end(STATS_INTERVAL_MS);
        peer_history_collect(s->peer_history);
        pthread_mutex_lock(&s->lock);
        int code = 0;
        while (!s->stopping && code != ETIMEDOUT) code = pthread_cond_timedwait(&s->stop, &s->lock, &until);
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

/* --- its life --- */

/* What the configuration names of a set takes the place of all of it. */
static void read_policy(struct samples_policy *p, const char *set, const struct config_pair *pairs)
{
    char prefix[64];
    struct samples_policy given = {0};
    int size = snprintf(prefix, sizeof prefix, "management.sample_retention_policies.%s.", set);
    for (size_t i = 0; i < CONFIG_PAIRS_MAX && *pairs[i].name; i++)
        if (!strncmp(pairs[i].name, prefix, (size_t)size))
            samples_policy_add(&given, config_sample_span_s(pairs[i].name + size), (unsigned)atoi(pairs[i].value));
    if (given.count) *p = given;
}

static void read_policies(struct sampler *s, const struct config_pair *pairs)
{
    s->global = (struct samples_policy){4, {{600, 5}, {3600, 60}, {28800, 600}, {86400, 1800}}};
    s->basic = (struct samples_policy){2, {{600, 5}, {3600, 60}}};
    s->detailed = (struct samples_policy){1, {{600, 5}}};
    read_policy(&s->global, "global", pairs);
    read_policy(&s->basic, "basic", pairs);
    read_policy(&s->detailed, "detailed", pairs);
}

struct sampler *sampler_open(struct http *h)
{
    struct sampler *s = mem_zalloc(sizeof *s);
    s->http = h;
    map_str_guard(&s->series);
    read_policies(s, h->params.management->samples);
    pthread_mutex_init(&s->lock, NULL);
    wait_init(&s->stop);
    s->no_rate = rate_json(0);
    s->no_messages = message_stats_json(&(struct stats){0});
    struct view all = view_of_configuration(h);
    sampler_details(s, "channel ", &all, RANGE_MSG_RATES, s->no_messages);
    s->peer_history = peer_history_create(h, &s->global);
    s->running = all.rates; /* Without rates, nobody will ask for samples. */
    return s;
}

void sampler_start(struct sampler *s)
{
    if (!s->running) return;
    CHECK(pthread_create(&s->thread, NULL, run, s) == 0);
    pthread_setname_np(s->thread, "http-sampler");
}

void sampler_stop(struct sampler *s)
{
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    pthread_cond_broadcast(&s->stop);
    pthread_mutex_unlock(&s->lock);
    if (s->running) pthread_join(s->thread, NULL);
}

void sampler_close(struct sampler *s)
{
    peer_history_destroy(s->peer_history);
    size_t at = 0;
    struct slice key;
    struct series *series;
    while ((series = map_str_next(&s->series, &at, &key))) free_series(s, series);
    map_str_close(&s->series);
    pthread_mutex_destroy(&s->lock);
    pthread_cond_destroy(&s->stop);
    json_decref(s->no_rate);
    json_decref(s->no_messages);
    mem_free(s);
}

/* --- showing --- */

/* At full multiples of the increment, so that what nodes say can be added up; the newest first. Without a series,
 * every look has found zeros. The current value `now` stands in for the newest sample until that is recorded. */
static void put_samples(json_t *details, const struct series *series, unsigned column, const struct range *range,
                        uint64_t now)
{
    uint64_t step = (uint64_t)range->incr_s * 1000, last = clock_read_ms(CLOCK_REALTIME) / step * step;
    unsigned count = range->age_s / range->incr_s;
    json_t *array = json_array();
    for (unsigned i = 0; i <= count && i * step <= last; i++) {
        uint64_t value = i ? 0 : now, at_ms = last - i * step;
        bool known = !series || (series->samples && samples_at(series->samples, range->age_s, at_ms, column, &value));
        if (i && !known) break;
        json_array_append_new(array, json_pack("{s:I, s:I}", "sample", (json_int_t)value, "timestamp", (json_int_t)at_ms));
    }
    json_put(details, "samples", array);
    json_put_averages(details);
}

void sampler_details(struct sampler *s, const char *key, const struct view *v, enum view_range range, json_t *o)
{
    const struct family *f = family_of(key);
    const struct range *wanted = &v->ranges[range];
    char name[64];
    if (!v->rates) return;
    pthread_mutex_lock(&s->lock);
    struct series *series = map_str_get(&s->series, slice_str(key));
    if (series && wanted->incr_s && !series->samples) want_samples(s, series);
    if (series && wanted->incr_s) series->asked = s->round;
    bool is_unknown = !series && s->omits_flows && f == family_of("flow ");
    for (unsigned k = 0; k < STAT_KINDS && !is_unknown; k++) {
        if (!(f->kinds >> k & 1) || !json_object_get(o, stat_names[k])) continue;
        double rate = series ? series->columns[column_of(f, k)].rate : 0;
        json_t *details = rate == 0 && !wanted->incr_s ? json_incref(s->no_rate) : rate_json(rate);
        uint64_t now = (uint64_t)json_integer_value(json_object_get(o, stat_names[k]));
        if (wanted->incr_s) put_samples(details, series, column_of(f, k), wanted, now);
        snprintf(name, sizeof name, "%s_details", stat_names[k]);
        json_put(o, name, details);
    }
    pthread_mutex_unlock(&s->lock);
}

double sampler_rate(struct sampler *s, const char *key, enum stat_kind kind)
{
    pthread_mutex_lock(&s->lock);
    const struct series *series = map_str_get(&s->series, slice_str(key));
    double rate = series ? series->columns[column_of(series->family, kind)].rate : 0;
    pthread_mutex_unlock(&s->lock);
    return rate;
}

uint64_t sampler_latest(struct sampler *s, struct stats *stats)
{
    pthread_mutex_lock(&s->lock);
    const struct series *series = map_str_get(&s->series, slice_str("node"));
    for (unsigned k = 0; k < STAT_KINDS; k++) stats->values[k] = series ? series->columns[k].last : 0;
    uint64_t at_ms = s->last_look_ms;
    pthread_mutex_unlock(&s->lock);
    return at_ms;
}

struct peer_history *sampler_peer_history(struct sampler *s)
{
    return s->peer_history;
}

json_t *sampler_no_messages(struct sampler *s)
{
    return json_incref(s->no_messages);
}

/* 0: it is not known, for no look has seen it yet. A queue without a series has done nothing since it was made. */
static uint64_t idle_since(const struct sampler *s, const char *key)
{
    static const char queue[] = "queue ";
    const struct series *series = map_str_get(&s->series, slice_str(key));
    if (series) return series->changed_ms;
    return strncmp(key, queue, sizeof queue - 1) ? 0
                                                 : births_of(&s->queues, strtoull(key + sizeof queue - 1, NULL, 10));
}

void sampler_put_idle(struct sampler *s, const char *key, json_t *o)
{
    char text[64];
    pthread_mutex_lock(&s->lock);
    uint64_t since = idle_since(s, key);
    bool idle = s->running && since && since < s->last_look_ms;
    pthread_mutex_unlock(&s->lock);
    if (!idle) return;
    time_t seconds = (time_t)(since / 1000);
    struct tm utc;
    gmtime_r(&seconds, &utc);
    size_t size = strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &utc);
    snprintf(text + size, sizeof text - size, ".%03u+00:00", (unsigned)(since % 1000));
    json_put(o, "idle_since", json_string(text));
}

static json_t *spans_json(const struct samples_policy *p)
{
    json_t *array = json_array();
    for (unsigned i = 0; i < p->count; i++) json_array_append_new(array, json_integer(p->tiers[i].span_s));
    return array;
}

json_t *sampler_spans(const struct sampler *s)
{
    return json_pack("{s:o, s:o, s:o}", "global", spans_json(&s->global), "basic", spans_json(&s->basic), "detailed",
                     spans_json(&s->detailed));
}
