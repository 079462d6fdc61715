#include "node/runtime/start/object_tool.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <time.h>

#include "node/formats/json/json_amqp.h"
#include "node/sites/archive/objects/objects.h"
#include "node/sites/archive/objects/seal.h"
#include "node/sites/archive/replay/replay.h"
#include "node/sites/backup/export_arrivals.h"
#include "node/sites/backup/layout/sealed.h"
#include "node/sites/backup/work_fs.h"

enum { RETRY_S = 300 }; /* A restore that gives up has to repeat its replay. */

struct tool_call {
    json_t *request, *result;
    struct buf input, output;
    struct err err;
    time_t reported_at; /* of the last line of progress */
};

static const char *text_of(const struct tool_call *c, const char *name, const char *otherwise)
{
    const char *text = json_string_value(json_object_get(c->request, name));
    return text ? text : otherwise;
}

static void add_name(void *names, const char *name)
{
    json_array_append_new(names, json_string(name));
}

/* Writes the start of each step, and then one line a second. */
static void report_progress(struct tool_call *c, const char *step, uint64_t done, uint64_t total)
{
    if (done > 1 && time(NULL) == c->reported_at) return;
    c->reported_at = time(NULL);
    printf("{\"progress\":\"%s\",\"done\":%" PRIu64 ",\"total\":%" PRIu64 "}\n", step, done, total);
    fflush(stdout);
}

static void report_replay(void *call, enum replay_step step, uint64_t done, uint64_t total)
{
    report_progress(call, step == REPLAY_BASE_COPY ? "base" : "batches", done, total);
}

static void report_download(void *call, uint64_t done, uint64_t total)
{
    report_progress(call, "files", done, total);
}

/* The input is the listing of a sealed backup. The result says which objects are damaged or missing. */
static int download(struct archive_store *store, struct tool_call *c)
{
    struct work_fs work;
    struct sealed_download d = {store, work_fs_init(&work), text_of(c, "folder", NULL), .progress = report_download,
                                .arg = c};
    if (!d.folder) return err_set(&c->err, ERR_INVALID, "a download needs a folder");
    d.problems = c->result = json_array();
    return sealed_download(&d, buf_slice(&c->input), &c->err);
}

static int write_arrival(void *export, struct topology *t, const struct queue_record *queue,
                         const struct queue_arrival *arrival, struct err *err)
{
    return arrival_export_write(export, t, queue, arrival, err);
}

/* With "groups" or "follows_cut", the lines of an export precede the reply. */
static int replay_interval(const struct replay_options *options, struct tool_call *c)
{
    bool follows_cut = json_is_true(json_object_get(c->request, "follows_cut"));
    if (follows_cut ? !options->cut : !options->queue)
        return err_set(&c->err, ERR_INVALID, "an interval needs a queue, or the cut that it follows");
    struct interval_request request = {.from_ms = (uint64_t)json_integer_value(json_object_get(c->request, "from_ms")),
                                       .is_current = json_is_true(json_object_get(c->request, "is_current")),
                                       .follows_cut = follows_cut,
                                       .arg = arrival_export_create(stdout),
                                       .groups = json_object_get(c->request, "groups")};
    request.visit = request.groups || follows_cut ? write_arrival : NULL;
    int code = archive_replay_interval(options, &request, &c->result, &c->err);
    arrival_export_destroy(request.arg);
    return code;
}

static int replay(struct archive_store *store, struct tool_call *c, const char *action)
{
    struct work_fs work;
    struct replay_options options = {.store = store,
                                     .fs = work_fs_init(&work),
                                     .folder = text_of(c, "folder", NULL),
                                     .period = text_of(c, "period", NULL),
                                     .at_ms = (uint64_t)json_integer_value(json_object_get(c->request, "at_ms")),
                                     .cut = strtoull(text_of(c, "cut", "0"), NULL, 10)};
    options.position = text_of(c, "position", NULL);
    options.vhost = text_of(c, "vhost", "/");
    options.queue = text_of(c, "queue", NULL);
    options.progress = json_is_true(json_object_get(c->request, "progress")) ? report_replay : NULL;
    options.arg = c;
    if (!options.folder) return err_set(&c->err, ERR_INVALID, "a replay needs a folder");
    CHECK(getrandom(&options.random, sizeof options.random, 0) == sizeof options.random);
    if (!strcmp(action, "interval")) return replay_interval(&options, c);
    return (!strcmp(action, "verify") ? archive_verify : archive_restore)(&options, &c->result, &c->err);
}

static int open_store(struct archive_store **opened, struct tool_call *c)
{
    struct objects_options options = {.retry_s = RETRY_S, .reads_ahead = true};
    options.cache_folder = text_of(c, "cache_folder", NULL);
    options.cache_bytes = (uint64_t)json_integer_value(json_object_get(c->request, "cache_bytes"));
    return objects_open(c->request, options, opened, &c->err);
}

static int carry_out(struct archive_store **opened, struct tool_call *c)
{
    struct archive_store *store = *opened;
    const char *action = text_of(c, "action", ""), *name = text_of(c, "name", "");
    if (!store) return open_store(opened, c);
    if (!strcmp(action, "put")) return store->put(store, name, buf_slice(&c->input), &c->err);
    if (!strcmp(action, "get")) return store->get(store, name, &c->output, &c->err);
    if (!strcmp(action, "remove")) return store->remove(store, name, &c->err);
    if (!strcmp(action, "list")) return store->list(store, name, add_name, c->result = json_array(), &c->err);
    if (!strcmp(action, "download")) return download(store, c);
    if (!strcmp(action, "periods")) return archive_list(store, &c->result, &c->err);
    if (!strcmp(action, "restore") || !strcmp(action, "verify") || !strcmp(action, "interval"))
        return replay(store, c, action);
    return err_set(&c->err, ERR_INVALID, "unknown action; install the same version of warrend and warrenctl");
}

static const char *kind_of(int code)
{
    if (code == ERR_NOT_FOUND || code == ERR_CORRUPT) return "damage";
    if (code == ERR_IO || code == ERR_NO_SPACE) return "temporary";
    return code == ERR_REFUSED ? "refused" : "invalid";
}

static bool answer(struct archive_store **store, struct tool_call *c)
{
    size_t size = (size_t)json_integer_value(json_object_get(c->request, "size"));
    if (!c->request || size > SEAL_CONTENT_MAX || fread(buf_reserve(&c->input, size + 1), 1, size, stdin) != size)
        return false;
    c->input.size = size;
    int code = carry_out(store, c);
    json_t *reply = code ? json_pack("{s:o,s:s}", "error", json_slice(slice_str(c->err.text)), "kind", kind_of(code))
                         : json_pack("{s:O?,s:I}", "result", c->result, "size", (json_int_t)c->output.size);
    json_dumpf(reply, stdout, JSON_COMPACT);
    json_decref(reply);
    putchar('\n');
    if (!code && c->output.size) fwrite(c->output.data, 1, c->output.size, stdout);
    return !fflush(stdout) && !ferror(stdout);
}

int object_tool_run(void)
{
    struct archive_store *store = NULL;
    char *line = NULL;
    size_t capacity = 0;
    bool is_answered = true;
    signal(SIGPIPE, SIG_IGN);
    umask(S_IRWXG | S_IRWXO);
    while (is_answered && getline(&line, &capacity, stdin) > 0) {
        struct tool_call call = {.request = json_loads(line, 0, NULL)};
        is_answered = answer(&store, &call);
        json_decref(call.request);
        json_decref(call.result);
        buf_close(&call.input);
        buf_close(&call.output);
    }
    free(line);
    if (store) store->close(store);
    if (!is_answered)
        fputs("warrend: --object-store: a request is malformed, or its reply cannot be written\n", stderr);
    return is_answered ? EX_OK : EX_PROTOCOL;
}
