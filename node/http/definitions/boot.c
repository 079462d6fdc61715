#include "node/http/definitions/boot.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/hash.h"
#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/definitions/definitions.h"
#include "node/http/definitions/definitions_file.h"
#include "node/http/request/budget.h"
#include "node/http/request/interruption.h"
#include "node/http/request/request.h"
#include "node/http/state/items.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "router/site.h"

enum {
    LOOK_MS = 200,
    SILENCE_MAX = 10 /* questions without an answer after which the leader is taken to have no files */
};

struct boot {
    struct http *http;
    pthread_t thread;
    bool started;
    size_t count;
    struct file {
        const char *path; /* borrowed from `definitions` */
        json_t *content;  /* the same */
        char hash[20];
        atomic_bool done; /* here or elsewhere */
    } * list;
    const struct http_definitions *definitions;
    size_t loaded, refused; /* files here; entries of them */
};

struct readiness {
    bool ready;
    bool is_foreign; /* The definitions come from another cluster or from a backup, or must stay as they are. */
};

static void look(struct shard *s, void *arg)
{
    struct readiness *r = arg;
    r->ready &= broker_ready(shard_broker(s)) && registry_is_seeded(broker_topology(shard_broker(s)));
    /* Streams and some policy keys are refused until the feature level has been negotiated. */
    if (shard_id(s) == 0) r->ready &= broker_level_is_known(shard_broker(s));
    uint8_t role = topology_site(broker_topology(shard_broker(s)))->role;
    /* After a restart, the topology may still show a role that the site has left. */
    r->ready &= role == SITE_ALONE || broker_topology_is_caught_up(shard_broker(s));
    if (role != SITE_ALONE && role != SITE_PRIMARY) r->is_foreign = true;
    else r->ready &= !broker_refuses_clients(shard_broker(s));
}

static struct readiness readiness_of(struct http *h)
{
    struct readiness r = {true};
    each_shard(h, look, &r);
    return r;
}

/* --- who does it --- */

static void look_for_leader(struct shard *s, void *arg)
{
    *(uint8_t *)arg = broker_leader(shard_broker(s), 0);
}

static uint8_t leader_of(struct http *h)
{
    uint8_t node = 0;
    shard_call_any(node_shard(h->params.node, 0), look_for_leader, &node);
    return node;
}

/* NULL: it has not answered. Moves the answers. */
static json_t *answer_of(json_t *answers, uint8_t node)
{
    json_t *found = NULL;
    for (size_t i = 0; i < json_array_size(answers) && !found; i++) {
        json_t *one = json_array_get(answers, i);
        if (json_integer_value(json_object_get(one, "node")) == node)
            found = json_incref(json_object_get(one, "files"));
    }
    json_decref(answers);
    return found;
}

json_t *boot_state(struct http *h)
{
    json_t *files = json_object();
    const struct boot *b = h->boot;
    for (size_t i = 0; b && i < b->count; i++)
        json_put(files, b->list[i].hash, json_boolean(atomic_load(&b->list[i].done)));
    return json_pack("{s:i, s:o}", "node", node_settings(h->params.node)->node, "files", files);
}

/* --- doing it --- */

/* A line for each refusal, and one for the file. */
static void tell(struct logger *logger, const char *path, size_t refused, struct buf *reasons)
{
    buf_put_u8(reasons, 0);
    for (char *line = (char *)reasons->data, *next; refused && *line; line = next) {
        size_t size = strcspn(line, "\n");
        next = line[size] ? line + size + 1 : line + size;
        line[size] = '\0';
        logger_printf(logger, LOG_ERROR, -1, "definitions refused file=\"%s\" reason=\"%s\"", path, line);
    }
    logger_printf(logger, refused ? LOG_ERROR : LOG_INFO, -1, "definitions loaded file=\"%s\" refused=%zu", path,
                  refused);
}

/* Logs what stays different from the file, and the messages that its policies discard. Takes over `remarks`. */
static void tell_remarks(struct logger *logger, const char *path, json_t *remarks)
{
    const json_t *o;
    for (size_t i = 0; (o = json_array_get(json_object_get(remarks, "kept"), i)); i++)
        logger_printf(logger, LOG_WARN, -1, "definitions differ file=\"%s\" kind=%.*s vhost=\"%.*s\" name=\"%.*s\" reason=\"%.*s\"", path,
                      SLICE_ARG(json_text(o, "kind")), SLICE_ARG(json_text(o, "vhost")), SLICE_ARG(json_text(o, "name")),
                      SLICE_ARG(json_text(o, "reason")));
    if (json_object_get(remarks, "discards"))
        logger_printf(logger, LOG_WARN, -1, "definitions discard messages file=\"%s\" at_most=%llu", path,
                      (unsigned long long)json_get_u64(remarks, "discards"));
    json_decref(remarks);
}

static struct item_name mark_name(void)
{
    return (struct item_name){.kind = REGISTRY_GLOBAL_PARAMETER, .name = slice_str(BOOT_HASH_PARAMETER)};
}

/* skip_if_unchanged: the cluster has all of it. */
static bool is_unchanged(struct boot *b)
{
    json_t *mark = b->definitions->skip ? item_get(b->http, mark_name()) : NULL;
    const char *before = json_string_value(mark);
    bool same = before && !strcmp(before, b->definitions->digest);
    json_decref(mark);
    if (!same) return false;
    logger_printf(node_settings(b->http->params.node)->logger, LOG_INFO, -1, "definitions unchanged");
    for (size_t i = 0; i < b->count; i++) atomic_store(&b->list[i].done, true);
    return true;
}

static void remember(struct boot *b)
{
    struct refusal why;
    if (b->definitions->skip && b->loaded && !b->refused)
        item_set_quietly(&(struct request){.http = b->http, .trusted = true}, mark_name(), json_string(b->definitions->digest), &why);
}

static void load(struct boot *b, struct file *f)
{
    struct request r = {.http = b->http, .trusted = true};
    json_t *remarks;
    struct buf reasons = {0};
    r.caller.user = mem_strdup("load_definitions");
    size_t refused = definitions_import(&r, f->content, &reasons, &remarks);
    http_budget_release(&r);
    json_decref(r.silent_nodes);
    tell_remarks(node_settings(b->http->params.node)->logger, f->path, remarks);
    tell(node_settings(b->http->params.node)->logger, f->path, refused, &reasons);
    b->loaded++;
    b->refused += refused;
    atomic_store(&f->done, !http_is_interrupted(b->http)); /* Otherwise the next leader has to load it. */
    buf_close(&reasons);
    mem_free(r.caller.user);
}

/* What this node has to do: all if it leads or the leader is silent, else what the leader does not have. False: the
 * leader is still at some of it. */
static bool advance(struct boot *b, unsigned *silence)
{
    const struct node_settings *settings = node_settings(b->http->params.node);
    uint8_t leader = leader_of(b->http);
    if (!leader) return false;
    bool leads = leader == settings->node, all = true;
    json_t *theirs = leads ? NULL : answer_of(peers_ask(b->http->peers, "definitions"), leader);
    if (!leads && !theirs && ++*silence < SILENCE_MAX) return false;
    for (size_t i = 0; i < b->count && !http_is_interrupted(b->http); i++) {
        struct file *f = &b->list[i];
        const json_t *there = json_object_get(theirs, f->hash);
        if (atomic_load(&f->done)) continue;
        if (!there) {
            load(b, f);
        } else if (json_is_true(there)) {
            logger_printf(settings->logger, LOG_INFO, -1, "definitions loaded file=\"%s\" by=%u", f->path, leader);
            atomic_store(&f->done, true);
        } else {
            all = false;
        }
    }
    json_decref(theirs);
    return all;
}

/* Returns false if there is nothing to import, because the node stops or the site has no definitions of its own. */
static bool wait_until_ready(struct boot *b)
{
    struct readiness r = {0};
    while (!http_is_interrupted(b->http) && !(r = readiness_of(b->http)).ready) http_pause(b->http, LOOK_MS);
    if (!r.ready || !r.is_foreign) return r.ready;
    logger_printf(node_settings(b->http->params.node)->logger, LOG_INFO, -1,
                  "definitions skipped reason=\"this site does not serve clients; see warrenctl standby status\"");
    for (size_t i = 0; i < b->count; i++) atomic_store(&b->list[i].done, true);
    return false;
}

static void load_all(struct boot *b)
{
    unsigned silence = 0;
    if (!wait_until_ready(b) || is_unchanged(b)) return;
    while (wait_until_ready(b) && !advance(b, &silence)) http_pause(b->http, LOOK_MS);
    remember(b);
}

static void *run(void *arg)
{
    struct boot *b = arg;
    load_all(b);
    atomic_store(&b->http->loading, false);
    return NULL;
}

/* --- life --- */

static void list_files(struct boot *b)
{
    const char *path;
    json_t *content;
    b->list = mem_zalloc((json_object_size(b->definitions->files) + 1) * sizeof *b->list);
    json_object_foreach(b->definitions->files, path, content)
    {
        struct file *f = &b->list[b->count++];
        char *text = json_dumps(content, JSON_COMPACT | JSON_SORT_KEYS);
        f->path = path;
        f->content = content;
        snprintf(f->hash, sizeof f->hash, "%016llx", (unsigned long long)hash_slice(slice_str(text ? text : "")));
        free(text);
    }
}

void boot_open(struct boot **out, struct http *h, const struct http_definitions *definitions)
{
    struct boot *b = mem_zalloc(sizeof *b);
    b->http = h;
    b->definitions = definitions;
    list_files(b);
    atomic_store(&h->loading, true);
    *out = b;
}

void boot_start(struct boot *b)
{
    CHECK(pthread_create(&b->thread, NULL, run, b) == 0);
    pthread_setname_np(b->thread, "definitions");
    b->started = true;
}

void boot_close(struct boot *b)
{
    if (b->started) pthread_join(b->thread, NULL);
    mem_free(b->list);
    mem_free(b);
}
