/* warrend: reads the configuration, builds the node, starts services, waits. */
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/version.h"
#include "node/access/audit/trail.h"
#include "node/http/http.h"
#include "node/runtime/link_runner/runner.h"
#include "node/runtime/recovery/aside_catalogue.h"
#include "node/runtime/recovery/examine.h"
#include "node/runtime/recovery/salvage.h"
#include "node/runtime/shard/identity_provider.h"
#include "node/runtime/shard/outside.h"
#include "node/runtime/start/announce.h"
#include "node/runtime/start/aside.h"
#include "node/runtime/start/bundle.h"
#include "node/runtime/start/data_lock.h"
#include "node/runtime/start/discovery.h"
#include "node/runtime/start/force.h"
#include "node/runtime/start/join.h"
#include "node/runtime/start/logging.h"
#include "node/runtime/start/options.h"
#include "node/runtime/start/owner.h"
#include "node/runtime/start/pid_file.h"
#include "node/runtime/start/ports.h"
#include "node/runtime/start/restart.h"
#include "node/runtime/start/resume.h"
#include "node/runtime/start/security.h"
#include "node/runtime/start/service.h"
#include "node/runtime/start/settings.h"
#include "node/runtime/start/small_files.h"
#include "replication/cluster/set_aside.h"
#include "replication/group/group.h"
#include "replication/sys/fs.h"
#include "replication/sys/tls_config.h"
#include "replication/sys/tls_watch.h"
#include "router/members.h"

enum { LOG_FLUSH_MS = 2000, CLIENTS_POLL_MS = 5 };
enum { READY_POLL_MS = 100, READY_POLL_FOR_MS = 30000 }; /* A node that takes longer is checked less often. */

/* What serve() and run() may give beside an error. */
enum {
    REQUESTED = -1, /* The node has asked for a restart, which may change the data directory. */
    LEFT = -2,      /* the cluster has let this node go, and a service manager must not start it again */
    RESTART = -3,   /* The process starts again on the same data directory. */
};
enum { STOP_ANSWER_MS = 100 /* the request that asked for the stop gets its answer */ };

static void raise_file_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit)) return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
}

/* SIGHUP: the log file was moved away, certificates were replaced. */
static void reload(struct logger *logger, struct security *security)
{
    struct err err;
    service_reloading();
    if (logger_reopen(logger, &err)) logger_printf(logger, LOG_ERROR, -1, "node log_kept error=\"%s\"", err.text);
    security_reload(security, true, logger);
    logger_printf(logger, LOG_INFO, -1, "node reloaded");
    service_ready();
}

/* Nobody can be asked any more: a stop that costs a majority is only told. */
static void announce_stop(struct node *node, const siginfo_t *signal, struct logger *logger)
{
    const struct timespec answer = {.tv_nsec = STOP_ANSWER_MS * 1000000};
    uint32_t critical = node_critical_groups(node);
    service_stopping();
    logger_printf(logger, LOG_INFO, -1, "node stopping signal=%d", signal->si_signo);
    if (critical)
        logger_printf(logger, LOG_WARN, -1,
                      "node stop_costs_majority groups=%u action=\"the queues of these Raft groups are unavailable "
                      "until another node is running; use warrenctl shutdown, which checks this first\"",
                      critical);
    if (signal->si_code == SI_USER && signal->si_pid == getpid()) nanosleep(&answer, NULL);
}

/* Until the node is to stop. Meanwhile changed certificates are read, and the service manager hears that we live.
 * Returns true if the node has found out that it was removed, and `rejoins`. */
static bool wait_for_signal(struct node *node, sigset_t *signals, struct logger *logger, struct security *security,
                            struct http *http, bool rejoins)
{
    unsigned alive_ms = service_alive_ms(), look_ms = SECURITY_LOOK_S * 1000;
    if (alive_ms && alive_ms < look_ms) look_ms = alive_ms;
    struct timespec look = {.tv_sec = look_ms / 1000, .tv_nsec = (long)(look_ms % 1000) * 1000000};
    const struct timespec soon = {.tv_nsec = READY_POLL_MS * 1000000};
    bool was_ready = false;
    struct resume_state resume = {0};
    for (;;) {
        siginfo_t signal;
        bool is_starting = !was_ready && node_uptime_ms(node) < READY_POLL_FOR_MS;
        int number = sigtimedwait(signals, &signal, is_starting ? &soon : &look);
        if (number == SIGTERM || number == SIGINT) {
            announce_stop(node, &signal, logger);
            return false;
        }
        if (join_notice_removal(node, rejoins)) return true;
        resume_while_running(node, &resume);
        if (number == SIGHUP) reload(logger, security);
        else security_reload(security, false, logger);
        if (http) http_reload(http, number == SIGHUP);
        if (alive_ms) service_alive(node);
        if (!was_ready && node_serving_any(node) && (!http || http_node_is_ready(http))) {
            restart_note_ready(node_settings(node));
            announce_ready(node);
            was_ready = true;
        }
    }
}

/* This comes before the HTTP service closes, because a failed health check makes HAProxy cut the connections. */
static void answer_clients(struct node *node, struct http *http)
{
    const struct timespec pause = {.tv_nsec = CLIENTS_POLL_MS * 1000000};
    if (http) http_refuse_changes(http);
    node_close_clients(node);
    uint64_t until_ms = node_uptime_ms(node) + node_settings(node)->graceful_close_timeout_ms;
    while (node_awaits_clients(node) || (http && http_has_unanswered_changes(http))) {
        if (node_uptime_ms(node) >= until_ms) return;
        nanosleep(&pause, NULL);
    }
}

static void links_status(void *self, struct buf *json)
{
    runner_status_any(self, json);
}

static void link_restart(void *self, const char *kind, const char *vhost, const char *name, const char *upstream)
{
    runner_restart_any(self, kind, vhost, name, upstream);
}

static int links_check(void *self, const char *component, const char *name, struct slice value, struct err *err)
{
    int code = runner_check_parameter(component, name, value, err);
    return code || strcmp(component, "shovel") != 0 ? code : runner_check_shovel_loop(self, value, err);
}

static void block_signals(sigset_t *signals)
{
    sigemptyset(signals);
    sigaddset(signals, SIGTERM);
    sigaddset(signals, SIGINT);
    sigaddset(signals, SIGHUP);
    sigprocmask(SIG_BLOCK, signals, NULL); /* before threads start: they inherit it */
    signal(SIGPIPE, SIG_IGN);
}

/* The management port, if there is anything for it to do. */
static int open_http(struct http **http, struct node *node, struct security *security,
                     const struct http_addresses *addresses, const struct http_definitions *definitions,
                     const struct config *c, struct err *err)
{
    bool no_socket = !strcmp(c->management_socket, "none");
    struct http_params params = {.node = node,
                                 .address = c->management_tcp,
                                 .socket = no_socket ? "" : c->management_socket,
                                 .default_socket = !*c->management_socket,
                                 .tls = {security->https, addresses->https},
                                 .metrics_tls = {security->metrics, addresses->metrics_https},
                                 .metrics_address = addresses->metrics,
                                 .metrics_per_object = c->prometheus_per_object,
                                 .metrics_login = c->prometheus_authentication,
                                 .metrics_path = c->prometheus_path,
                                 .definitions = definitions,
                                 .product = c->product_name,
                                 .version = c->product_version,
                                 .cluster_name = c->cluster_name,
                                 .management = &c->management,
                                 .config = c,
                                 .join_is_removed = join_is_removed,
                                 .join_check = join_check,
                                 .reset_after_leaving = restart_reset_after_leaving};
    bool wanted = *params.address || !no_socket || params.tls.tls || params.metrics_tls.tls || *addresses->metrics ||
                  definitions;
    return wanted ? http_open(http, &params, err) : 0;
}

static void announce_start(const struct node_settings *settings, const struct node_listeners *listeners,
                           const struct http_addresses *addresses, const struct config *c)
{
    const char *http = *c->management_tcp ? c->management_tcp : *addresses->https ? addresses->https : "none";
    logger_printf(settings->logger, LOG_INFO, -1, "node started id=%u name=%s amqp=%s http=%s shards=%u groups=%u",
                  settings->node, settings->name, settings->witness ? "none" : listeners->addresses[0], http,
                  settings->shard_count, settings->placement.group_count - 1 - settings->placement.spare_count);
    service_ready();
}

static int serve(struct node_settings *settings, const struct node_listeners *listeners, struct security *security,
                 const struct http_definitions *definitions, const struct config *c, struct restart *restart,
                 struct err *err)
{
    bool is_blank = node_start_is_blank(settings->start_mode);
    struct node *node;
    struct http *http = NULL;
    struct runner *runner = NULL;
    struct http_addresses addresses;
    sigset_t signals;
    block_signals(&signals);
    group_library_init();
    ports_fill(&addresses, c);
    int code = ports_check_free(&addresses, c, err);
    if (code) return code;
    service_opening();
    struct join_params join = {settings, c, security};
    enum join_outcome outcome = is_blank ? JOIN_OPEN : join_before_open(&join, err);
    if (outcome == JOIN_OPEN && node_open(&node, settings, listeners, err))
        outcome = is_blank ? JOIN_FAILED : join_after_failure(&join, err);
    if (outcome != JOIN_OPEN) return outcome == JOIN_FAILED ? (int)err->code : outcome == JOIN_RESTART ? RESTART : 0;
    code = node_start(node, err);
    if (code) return code;
    if (settings->identity_provider) identity_provider_start(settings->identity_provider);
    code = open_http(&http, node, security, &addresses, definitions, c, err);
    if (!code && !is_blank) code = runner_open(&runner, node, c, err);
    struct http_links links = {runner, links_status, link_restart, links_check};
    if (http && runner && !code) http_set_links(http, &links);
    if (!code) {
        announce_start(node_settings(node), listeners, &addresses, c);
        if (wait_for_signal(node, &signals, settings->logger, security, http, c->cluster_rejoin_after_removal))
            code = RESTART;
    }
    answer_clients(node, http);
    if (http) http_interrupt(http);
    node_interrupt_changes(node);
    if (http) http_close(http);
    if (runner) runner_drain(runner);
    if (runner) runner_close(runner);
    node_stop(node);
    if (!code && restart_is_wanted(restart, node)) code = REQUESTED;
    if (!code && (node_removed_any(node) || settings->start_mode == NODE_START_REMOVED) && service_listens())
        code = LEFT;
    outside_close(settings->outside);
    settings->outside = NULL;
    node_close(node);
    logger_printf(settings->logger, LOG_INFO, -1, "node stopped");
    return code;
}

/* The words are asked for because there is no way back. */
static int force(const struct options *o, struct node_settings *settings, struct err *err)
{
    if (settings->witness)
        return (int)err_set(err, ERR_REFUSED,
                            "--force-lost-majority cannot be used on a witness, which has no messages; use it on a "
                            "server, see docs/operate/witness.md");
    if (strcmp(o->force, force_confirmation) != 0)
        return (int)err_set(
            err, ERR_REFUSED,
            "--force-lost-majority makes this node the only member of its Raft groups. Data that only other nodes had "
            "is permanently lost; see docs/operate/recovery.md. To confirm, run with: --force-lost-majority \"%s\"",
            force_confirmation);
    group_library_init();
    return force_lost_majority(settings, o->force_groups, err);
}

/* A step of the start that the configuration may have made fail: tells why. What only has to come up yet (a name, a
 * server) is no fault of the configuration: a service manager may try again. */
static void went_wrong(int code, const struct config *c, struct err *err, int *exit_code)
{
    if (!code) return;
    config_locate(c, err);
    fprintf(stderr, "warrend: configuration: %s\n", err->text);
    if (code != ERR_BUSY) *exit_code = EXIT_CONFIG;
    else if (!*exit_code) *exit_code = EXIT_UNAVAILABLE;
}

/* As in RabbitMQ: a cluster whose users come from definitions has no default user. */
static int take_definitions(struct node_settings *s, const struct config *c, struct http_definitions **definitions,
                            struct err *err)
{
    char path[CONFIG_TEXT_MAX + 16];
    struct tls_settings tls = tls_settings_of("definitions.tls", &c->definitions_tls, &c->definitions_rules);
    tls.client = true;
    if (*c->definitions_url) tls_watch_add(s->certificates, NULL, &tls);
    int code = http_definitions_open(definitions, c, err);
    snprintf(path, sizeof path, "%s/identity", c->data_dir);
    if (code && s->logger && *c->definitions_url &&
        access(path, F_OK) == 0) { /* a node that has run before does not need that server */
        logger_printf(s->logger, LOG_ERROR, -1, "definitions not_loaded reason=\"%s\"", err->text);
        return 0;
    }
    if (http_definitions_have_users(*definitions)) s->user = "";
    return code;
}

/* All that can be wrong is told, not only the first. Returns the exit code. */
static int prepare(struct node_settings *settings, struct node_listeners *listeners, struct security *security,
                   struct http_definitions **definitions, const struct options *o)
{
    struct err err;
    const struct config *c = &o->config;
    settings_fill(settings, c);
    settings->certificates = tls_watch_create();
    int wrong = 0;
    went_wrong(settings_check_members(settings, &err), c, &err, &wrong);
    went_wrong(settings_check_witness(settings, c, &err), c, &err, &wrong);
    went_wrong(runner_check_config(c, &err), c, &err, &wrong);
    went_wrong(settings_read_secret(settings, c, &err), c, &err, &wrong);
    went_wrong(logging_open(&settings->logger, c, o->check_only, &err), c, &err, &wrong);
    settings_listeners(listeners, c);
    went_wrong(settings_read_defaults(settings, c, &err), c, &err, &wrong);
    struct outside *outside;
    went_wrong(outside_open(&outside, c, settings, &err), c, &err, &wrong);
    went_wrong(take_definitions(settings, c, definitions, &err), c, &err, &wrong);
    went_wrong(security_open(security, c, listeners, settings, &err), c, &err, &wrong);
    return wrong;
}

/* The operator's words, one line each. */
static void log_motd(struct logger *logger, const char *path)
{
    enum { LINES_MAX = 100, TEXT_MAX = 64 << 10 };
    struct buf text = {0};
    struct err err;
    if (*path && config_read_text(path, TEXT_MAX, &text, &err))
        logger_printf(logger, LOG_WARN, -1, "node motd_unread file=\"%s\" error=\"%s\"", path, err.text);
    buf_put_u8(&text, 0);
    char *line = (char *)text.data;
    for (int i = 0; i < LINES_MAX && *line; i++) {
        size_t size = strcspn(line, "\n");
        logger_printf(logger, LOG_INFO, -1, "node motd text=\"%.*s\"", (int)size, line);
        line += size + (line[size] == '\n');
    }
    buf_close(&text);
}

/* The directory is created only once the configuration has proved valid. begin() has locked one that was there. */
static int create_data_dir(struct data_lock *lock, const char *path, struct err *err)
{
    int code = fs_make_folders(fs_posix(), path, err);
    if (code) err_wrap(err, "data_dir");
    return code ? code : data_lock_take(lock, path, err);
}

static int run(const struct options *o, struct data_lock *lock, struct node_settings *settings,
               const struct node_listeners *listeners, struct security *security,
               const struct http_definitions *definitions, struct restart *restart)
{
    struct err err;
    const struct config *c = &o->config;
    struct pid_file pid_file;
    int code = o->force ? force(o, settings, &err) : create_data_dir(lock, c->data_dir, &err);
    if (!code && !o->force) code = pid_file_open(&pid_file, c, &err);
    if (!code && !o->force) {
        raise_file_limit();
        logger_printf(settings->logger, LOG_INFO, -1, "node starts version=%s commit=%s level=%d", warren_version,
                      warren_commit, LEVEL_NOW);
        log_motd(settings->logger, c->motd_file);
        settings->audit = audit_trail_create();
        restart_adjust_settings(restart, settings);
        code = serve(settings, listeners, security, definitions, c, restart, &err);
        audit_trail_destroy(settings->audit);
        pid_file_close(&pid_file);
    }
    if (code == REQUESTED) restart_force_groups(restart, settings);
    if (code == REQUESTED) code = restart_change_data(restart, c, &err) ? EXIT_SOFTWARE : RESTART;
    if (code == LEFT) return EXIT_LEFT;
    if (!code || code == RESTART) return code;
    logger_flush(settings->logger, LOG_FLUSH_MS); /* The reason for the exit must be the last line of the output. */
    fprintf(stderr, "warrend: %s\n", err.text);
    return EXIT_SOFTWARE;
}

static void tell(const char *text)
{
    fprintf(stderr, "warrend: %s\n", text);
}

/* What is done before the configuration is used. Returns the exit code. */
static int begin(struct options *o, struct data_lock *lock, struct restart *restart)
{
    struct err err;
    if (o->config.secret_missing) {
        fprintf(stderr,
                "warrend: configuration: cluster.secret_file is required because the cluster has other members\n");
        return EXIT_CONFIG;
    }
    int code = data_lock_take(lock, o->config.data_dir, &err);
    if (!code) code = restart_tidy(restart, &o->config, &err);
    if (!code && o->reset) code = data_move_aside(o->config.data_dir, &err);
    if (!code) code = restart_adjust_config(&o->config, &err);
    if (!code && !o->reset_only && !node_start_is_blank(restart->mode)) code = discovery_run(&o->config, tell, &err);
    if (!code && !o->reset_only) ports_drop_implicit_if_taken(&o->config);
    if (code) fprintf(stderr, "warrend: %s\n", err.text);
    return code ? EXIT_SOFTWARE : 0;
}

/* --examine and --salvage. Returns the exit code. */
static int examine(struct options *o, struct data_lock *lock)
{
    const struct config *c = &o->config;
    struct node_settings settings;
    struct err err;
    char folder[PATH_MAX];
    bool is_replaced = !o->examine && strchr(o->salvage, '-');
    snprintf(folder, sizeof folder, "%s", c->data_dir);
    if (is_replaced && !aside_locate(c->data_dir, o->salvage, folder, sizeof folder)) {
        fprintf(stderr, "warrend: cannot find %s/%s\n", c->data_dir, o->salvage);
        return EXIT_SOFTWARE;
    }
    if (owner_become(access(c->data_dir, F_OK) ? folder : c->data_dir, &err) || data_lock_take(lock, folder, &err) ||
        restart_adjust_config(&o->config, &err)) {
        tell(err.text);
        return EXIT_SOFTWARE;
    }
    settings_fill(&settings, c);
    settings.data_dir = folder;
    group_library_init();
    int code = 0;
    bool applies = !o->examine && !strcmp(o->salvage, "apply");
    if (applies) small_files_correct(&settings);
    if (o->examine) examine_data(&settings);
    else if (is_replaced) code = salvage_replaced_data(&settings, set_aside_next_number(fs_posix(), folder), &err);
    else code = salvage_data(&settings, applies ? set_aside_next_number(fs_posix(), c->data_dir) : 0, &err);
    if (code) tell(err.text);
    settings_free(&settings);
    return code ? EXIT_SOFTWARE : 0;
}

int main(int argc, char **argv)
{
    mem_setup();
    bundle_setup();
    struct options *o = mem_zalloc(sizeof *o);
    struct node_settings settings;
    struct node_listeners listeners = {0};
    struct security security = {0};
    struct http_definitions *definitions = NULL;
    struct data_lock lock = {-1}; /* held until the process exits or restarts */
    int code = options_read(argc, argv, o);
    if (code < 0 && (o->examine || o->salvage)) code = examine(o, &lock);
    if (code >= 0) {
        mem_free(o);
        return code;
    }
    struct err err;
    struct restart restart;
    restart_init(&restart);
    if (restart.is_restart) o->reset = false;
    code = 0;
    went_wrong(data_check_owner(o->config.data_dir, &err), &o->config, &err, &code);
    if (!code && (o->check_only || o->reset || o->force))
        went_wrong(owner_become(o->config.data_dir, &err), &o->config, &err, &code);
    if (!code && !o->check_only) code = begin(o, &lock, &restart);
    if (code || o->reset_only) {
        mem_free(o);
        return code;
    }
    code = prepare(&settings, &listeners, &security, &definitions, o);
    if (!code && o->check_only) puts("the configuration is valid");
    if (!code && !o->check_only) code = run(o, &lock, &settings, &listeners, &security, definitions, &restart);
    outside_close(settings.outside);
    http_definitions_close(definitions);
    security_close(&security);
    tls_watch_destroy(settings.certificates);
    if (settings.logger) logger_close(settings.logger);
    settings_free(&settings);
    mem_free(o);
    if (code != RESTART) return code;
    restart_exec(&restart, argv);
    fprintf(stderr, "warrend: cannot restart the process: %s\n", strerror(errno));
    return EXIT_SOFTWARE;
}
