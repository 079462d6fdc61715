#include "node/http/api/set_aside_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/set_aside.h"
#include "node/http/request/interruption.h"
#include "node/http/state/peers.h"
#include "node/runtime/recovery/aside_catalogue.h"
#include "node/runtime/recovery/aside_nameless.h"
#include "replication/sys/wait.h"
#include "router/json.h"

enum {
    ROUND_EVERY_MS = 10000,
    EXAMINATION_WAIT_MS = PEERS_PATIENCE_MS / 2, /* The node that has asked must still get the reply. */
};

struct set_aside_watch {
    struct http *http;
    pthread_t thread;
    pthread_mutex_t lock; /* guards the fields below */
    pthread_cond_t changed;
    bool is_stopping, is_woken;
    pid_t child;      /* 0: none is running */
    json_t *examined; /* the entries that have been examined */
    struct set_aside_counts counts;
};

/* --- examining --- */

/* Returns a pipe with the output, or NULL. */
static FILE *start_child(struct set_aside_watch *w, const char *folder)
{
    int ends[2];
    posix_spawn_file_actions_t actions;
    char *arguments[] = {"warrend", "--examine-set-aside", (char *)folder, NULL};
    if (pipe2(ends, O_CLOEXEC)) return NULL;
    CHECK(!posix_spawn_file_actions_init(&actions));
    CHECK(!posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO));
    /* The child's assertion must not look like one of the node in its log. */
    CHECK(!posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0));
    pthread_mutex_lock(&w->lock);
    bool has_started = !w->is_stopping && !posix_spawn(&w->child, "/proc/self/exe", &actions, NULL, arguments, environ);
    if (!has_started) w->child = 0;
    pthread_mutex_unlock(&w->lock);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[1]);
    if (!has_started) {
        close(ends[0]);
        return NULL;
    }
    FILE *output = fdopen(ends[0], "r");
    CHECK(output);
    return output;
}

/* Returns false if no process could be started, so that the next round tries again. */
static bool examine(struct set_aside_watch *w, json_t *entry)
{
    FILE *output = start_child(w, json_string_value(json_object_get(entry, "path")));
    if (!output) return false;
    json_t *found = json_loadf(output, 0, NULL);
    fclose(output);
    pthread_mutex_lock(&w->lock);
    pid_t child = w->child;
    w->child = 0; /* Its ID is free for another process once it has been waited for. */
    pthread_mutex_unlock(&w->lock);
    while (waitpid(child, NULL, 0) < 0 && errno == EINTR) continue;
    if (!found)
        found = json_pack("{s:[{s:O, s:n, s:s}]}", "replicas", "folder", json_object_get(entry, "path"), "messages",
                          "problem", "warrend --examine-set-aside has failed for this folder");
    json_object_update_new(entry, found);
    return true;
}

/* Copies what is known about the entries into them. Returns the first that has not been examined, or NULL. Needs the lock. */
static json_t *fill_in(const struct set_aside_watch *w, json_t *entries)
{
    json_t *first_new = NULL;
    for (size_t i = 0; i < json_array_size(entries); i++) {
        json_t *entry = json_array_get(entries, i);
        const json_t *known = aside_find(w->examined, json_string_value(json_object_get(entry, "name")));
        if (json_object_get(entry, "replicas")) continue;
        if (json_equal(json_object_get(known, "version"), json_object_get(entry, "version")))
            json_object_update_new(entry, json_deep_copy(known));
        else if (!first_new) first_new = entry;
    }
    return first_new;
}

/* Needs the lock. */
static void remember(struct set_aside_watch *w, const json_t *entries)
{
    json_array_clear(w->examined);
    for (size_t i = 0; i < json_array_size(entries); i++)
        if (json_object_get(json_array_get(entries, i), "replicas"))
            json_array_append_new(w->examined, json_deep_copy(json_array_get(entries, i)));
    pthread_cond_broadcast(&w->changed);
}

/* --- the thread --- */

static void run_round(struct set_aside_watch *w)
{
    struct set_aside_counts counts = {0};
    json_t *entries = aside_list(node_settings(w->http->params.node)->data_dir);
    for (bool continues = true; continues;) {
        pthread_mutex_lock(&w->lock);
        json_t *next = fill_in(w, entries);
        remember(w, entries);
        pthread_mutex_unlock(&w->lock);
        continues = next && examine(w, next);
    }
    if (!http_is_interrupted(w->http)) {
        aside_nameless_append(w->http->params.node, entries);
        set_aside_judge(w->http, entries);
    }
    for (size_t i = 0; i < json_array_size(entries); i++) {
        counts.bytes += json_get_u64(json_array_get(entries, i), "bytes");
        counts.last_copies += aside_may_have_last_copy(json_array_get(entries, i));
    }
    json_decref(entries);
    pthread_mutex_lock(&w->lock);
    w->counts = counts;
    pthread_mutex_unlock(&w->lock);
}

static void *run(void *arg)
{
    struct set_aside_watch *w = arg;
    for (bool is_stopping = false; !is_stopping;) {
        run_round(w);
        struct timespec until = wait_end(ROUND_EVERY_MS);
        pthread_mutex_lock(&w->lock);
        while (!w->is_stopping && !w->is_woken && pthread_cond_timedwait(&w->changed, &w->lock, &until) != ETIMEDOUT)
            continue;
        w->is_woken = false;
        is_stopping = w->is_stopping;
        pthread_mutex_unlock(&w->lock);
    }
    return NULL;
}

struct set_aside_watch *set_aside_watch_open(struct http *h)
{
    struct set_aside_watch *w = mem_zalloc(sizeof *w);
    w->http = h;
    w->examined = json_array();
    pthread_mutex_init(&w->lock, NULL);
    wait_init(&w->changed);
    return w;
}

void set_aside_watch_start(struct set_aside_watch *w)
{
    CHECK(pthread_create(&w->thread, NULL, run, w) == 0);
    pthread_setname_np(w->thread, "set-aside");
}

void set_aside_watch_stop(struct set_aside_watch *w)
{
    pthread_mutex_lock(&w->lock);
    w->is_stopping = true;
    if (w->child) kill(w->child, SIGKILL);
    pthread_cond_broadcast(&w->changed);
    pthread_mutex_unlock(&w->lock);
    pthread_join(w->thread, NULL);
}

void set_aside_watch_close(struct set_aside_watch *w)
{
    CHECK(w->is_stopping);
    json_decref(w->examined);
    pthread_cond_destroy(&w->changed);
    pthread_mutex_destroy(&w->lock);
    mem_free(w);
}

/* --- other threads --- */

json_t *set_aside_watch_entries(struct set_aside_watch *w)
{
    const struct node_settings *settings = node_settings(w->http->params.node);
    json_t *entries = aside_list(settings->data_dir);
    struct timespec until = wait_end(EXAMINATION_WAIT_MS);
    pthread_mutex_lock(&w->lock);
    if (fill_in(w, entries)) {
        w->is_woken = true;
        pthread_cond_broadcast(&w->changed);
    }
    while (fill_in(w, entries) && !w->is_stopping && pthread_cond_timedwait(&w->changed, &w->lock, &until) != ETIMEDOUT)
        continue;
    pthread_mutex_unlock(&w->lock);
    aside_nameless_append(w->http->params.node, entries);
    for (size_t i = 0; i < json_array_size(entries); i++) {
        json_put(json_array_get(entries, i), "node", json_slice(slice_str(settings->name)));
        json_object_del(json_array_get(entries, i), "version");
    }
    return entries;
}

struct set_aside_counts set_aside_watch_counts(struct set_aside_watch *w)
{
    pthread_mutex_lock(&w->lock);
    struct set_aside_counts counts = w->counts;
    pthread_mutex_unlock(&w->lock);
    return counts;
}

void set_aside_watch_wake(struct set_aside_watch *w)
{
    pthread_mutex_lock(&w->lock);
    w->is_woken = true;
    pthread_cond_broadcast(&w->changed);
    pthread_mutex_unlock(&w->lock);
}
