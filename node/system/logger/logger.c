#include "node/system/logger/logger.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/log_format.h"
#include "base/mem.h"
#include "base/secret.h"
#include "node/system/logger/console.h"
#include "node/system/logger/journal.h"
#include "node/system/logger/writer.h"
#include "replication/sys/clock.h"

enum output { OUTPUT_FILE, OUTPUT_CONSOLE, OUTPUT_SYSLOG, OUTPUT_JOURNALD, OUTPUT_RECENT, OUTPUT_COUNT };

struct recent {
    struct log_line line; /* its text is owned */
};

struct logger {
    struct log_writer *writer;
    pthread_mutex_t file_lock; /* the file is written, or moved away */
    pthread_mutex_t lock;      /* guards the recent lines */
    atomic_ullong dropped;
    unsigned long long dropped_told; /* the writer's; and when it did */
    uint64_t dropped_told_ms;
    atomic_int levels[OUTPUT_COUNT][LOG_CATEGORY_COUNT];
    char *node;
    struct log_file *file; /* NULL: none */
    struct syslog *syslog;
    bool file_json, console_json;
    struct log_console console;
    struct buf text;                         /* the writer's */
    struct recent recent[LOGGER_RECENT_MAX]; /* a line's place is its number modulo this */
    uint64_t last_number;
};

static const char identity[] = "warren";
enum {
    FILE_PATIENCE_S = 1, /* with a disk, when the file is to be moved away */
    DROPPED_TELL_MS = 60000,
    EXIT_PATIENCE_MS = 1000, /* with outputs, when the process has to end */
};

void logger_settings_init(struct logger_settings *s)
{
    *s = (struct logger_settings){.node = "",
                                  .level = LOG_INFO,
                                  .rotation = {.date = ""},
                                  .file_level = LOGGER_LEVEL_INHERIT,
                                  .console_level = LOGGER_LEVEL_INHERIT,
                                  .syslog_level = LOGGER_LEVEL_INHERIT,
                                  .journald_level = LOGGER_LEVEL_INHERIT};
    s->syslog_settings =
        (struct syslog_settings){.host = "localhost", .port = 514, .facility = "daemon", .identity = identity};
    for (int c = 0; c < LOG_CATEGORY_COUNT; c++) s->category_levels[c] = LOGGER_LEVEL_INHERIT;
}

/* --- levels --- */

static void set_levels(struct logger *l, enum output output, bool used, int own, const struct logger_settings *s)
{
    for (int c = 0; c < LOG_CATEGORY_COUNT; c++) {
        int category = s->category_levels[c];
        int level = own == LOGGER_LEVEL_INHERIT ? s->level : own;
        if (category != LOGGER_LEVEL_INHERIT && (own == LOGGER_LEVEL_INHERIT || category < own)) level = category;
        atomic_init(&l->levels[output][c], used ? level : LOGGER_LEVEL_INHERIT);
    }
}

void logger_set_level(struct logger *l, int category, int level)
{
    for (int o = 0; o < OUTPUT_COUNT; o++)
        for (int c = 0; c < LOG_CATEGORY_COUNT; c++)
            if ((category < 0 || category == c) && atomic_load(&l->levels[o][c]) != LOGGER_LEVEL_INHERIT)
                atomic_store(&l->levels[o][c], level);
}

int logger_get_level(const struct logger *l, enum log_category category)
{
    int most = LOG_NONE;
    for (int o = 0; o < OUTPUT_COUNT; o++) {
        int level = atomic_load_explicit(&((struct logger *)l)->levels[o][category], memory_order_relaxed);
        if (level > most) most = level;
    }
    return most;
}

int logger_level(const char *name)
{
    static const struct {
        const char *name;
        int level;
    } names[] = {{"error", LOG_ERROR},     {"critical", LOG_ERROR}, {"alert", LOG_ERROR},
                 {"emergency", LOG_ERROR}, {"warn", LOG_WARN},      {"warning", LOG_WARN},
                 {"notice", LOG_INFO},     {"info", LOG_INFO},      {"debug", LOG_DEBUG}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!strcasecmp(name, names[i].name)) return names[i].level;
    return LOG_NONE;
}

/* --- where a line goes --- */

static struct slice text_of(struct logger *l, const struct log_line *line, bool json)
{
    buf_clear(&l->text);
    if (json) line_json(line, &l->text);
    else line_plain(line, &l->text);
    buf_put_u8(&l->text, '\n');
    return buf_slice(&l->text);
}

static void keep(struct logger *l, const struct log_line *line)
{
    pthread_mutex_lock(&l->lock);
    struct recent *r = &l->recent[++l->last_number % LOGGER_RECENT_MAX];
    mem_free((void *)r->line.text);
    r->line = *line;
    r->line.text = mem_strndup(line->text, strnlen(line->text, LINE_TEXT_MAX));
    pthread_mutex_unlock(&l->lock);
}

static bool wants(struct logger *l, enum output output, const struct log_line *line)
{
    return line->level <= atomic_load_explicit(&l->levels[output][line->category], memory_order_relaxed);
}

/* The writer's thread: to all outputs but the lines in memory. */
static void write_everywhere(struct logger *l, const struct log_line *line)
{
    if (l->file && wants(l, OUTPUT_FILE, line)) {
        pthread_mutex_lock(&l->file_lock);
        log_file_write(l->file, text_of(l, line, l->file_json), line->at_ms);
        pthread_mutex_unlock(&l->file_lock);
    }
    if (wants(l, OUTPUT_CONSOLE, line) && !log_console_write(&l->console, text_of(l, line, l->console_json)))
        atomic_fetch_add(&l->dropped, 1);
    if (l->syslog && wants(l, OUTPUT_SYSLOG, line)) syslog_send(l->syslog, line);
    if (wants(l, OUTPUT_JOURNALD, line)) journal_send(identity, line);
}

/* Lines that were lost are told as soon as one goes out again; from time to time also before, for the other outputs. */
static void write_line(void *arg, const struct log_line *line)
{
    struct logger *l = arg;
    write_everywhere(l, line);
    unsigned long long dropped = logger_dropped(l), lost = dropped - l->dropped_told;
    if (!lost || (l->console.stopped && line->at_ms < l->dropped_told_ms + DROPPED_TELL_MS)) return;
    char text[LINE_TEXT_MAX];
    snprintf(text, sizeof text, "node log_lines_dropped count=%llu", lost);
    l->dropped_told = dropped;
    l->dropped_told_ms = line->at_ms;
    struct log_line told = {.at_ms = clock_wall_ms(), .level = LOG_WARN, .shard = -1, .node = l->node, .text = text};
    told.category = line_category(text);
    write_everywhere(l, &told);
    keep(l, &told);
}

static void flush_syslog(void *arg)
{
    struct logger *l = arg;
    syslog_flush(l->syslog);
}

/* --- life --- */

int logger_open(struct logger **out, const struct logger_settings *s, struct err *err)
{
    struct logger *l = mem_zalloc(sizeof *l);
    bool file = s->file && *s->file, console = s->console || !(file || s->syslog || s->journald);
    pthread_mutex_init(&l->lock, NULL);
    pthread_mutex_init(&l->file_lock, NULL);
    l->node = mem_strdup(s->node);
    l->file_json = s->file_json;
    l->console_json = s->console_json;
    l->console.fd = s->console_stdout ? STDOUT_FILENO : STDERR_FILENO;
    set_levels(l, OUTPUT_FILE, file, s->file_level, s);
    set_levels(l, OUTPUT_CONSOLE, console, s->console_level, s);
    set_levels(l, OUTPUT_SYSLOG, s->syslog, s->syslog_level, s);
    set_levels(l, OUTPUT_JOURNALD, s->journald, s->journald_level, s);
    set_levels(l, OUTPUT_RECENT, true, LOGGER_LEVEL_INHERIT, s);
    int code = file ? log_file_open(&l->file, s->file, &s->rotation, clock_wall_ms(), err) : 0;
    if (!code && s->syslog) code = syslog_open(&l->syslog, &s->syslog_settings, err);
    if (code) {
        logger_close(l);
        return code;
    }
    l->writer = log_writer_open(&(struct log_writer_events){write_line, l->syslog ? flush_syslog : NULL, l});
    *out = l;
    return 0;
}

void logger_close(struct logger *l)
{
    if (l->writer && !log_writer_close(l->writer)) return; /* its thread still uses the outputs */
    if (l->file) log_file_close(l->file);
    if (l->syslog) syslog_close(l->syslog);
    for (int i = 0; i < LOGGER_RECENT_MAX; i++) mem_free((void *)l->recent[i].line.text);
    buf_close(&l->text);
    pthread_mutex_destroy(&l->lock);
    pthread_mutex_destroy(&l->file_lock);
    mem_free(l->node);
    mem_free(l);
}

static int on_file(struct logger *l, int (*act)(struct log_file *f, uint64_t now_ms, struct err *err), struct err *err)
{
    struct timespec until;
    if (!l->file) return 0;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += FILE_PATIENCE_S;
    if (pthread_mutex_clocklock(&l->file_lock, CLOCK_MONOTONIC, &until))
        return (int)err_set(err, ERR_BUSY, "%s: the disk that holds the log file is not responding",
                            log_file_path(l->file));
    int code = act(l->file, clock_wall_ms(), err);
    pthread_mutex_unlock(&l->file_lock);
    return code;
}

int logger_reopen(struct logger *l, struct err *err)
{
    return on_file(l, log_file_reopen, err);
}

int logger_rotate(struct logger *l, struct err *err)
{
    return on_file(l, log_file_rotate, err);
}

bool logger_flush(struct logger *l, unsigned patience_ms)
{
    return log_writer_flush(l->writer, patience_ms);
}

void logger_exit(struct logger *l, int code)
{
    logger_flush(l, EXIT_PATIENCE_MS);
    _exit(code);
}

uint64_t logger_dropped(const struct logger *l)
{
    return atomic_load_explicit(&l->dropped, memory_order_relaxed);
}

const char *logger_file(const struct logger *l)
{
    return l->file ? log_file_path(l->file) : NULL;
}

/* --- lines --- */

void logger_line(struct logger *l, int level, int shard, const char *text)
{
    struct log_line line = {.level = level, .category = line_category(text), .shard = shard, .node = l->node};
    if (level < 0 || level > logger_get_level(l, line.category)) return;
    line.at_ms = clock_wall_ms();
    struct buf shown = {0};
    secret_hide(&shown, slice_str(text), SECRET_IN_LINE); /* Not every line comes from log_format(). */
    buf_put_u8(&shown, 0);
    line.text = (const char *)shown.data;
    if (wants(l, OUTPUT_RECENT, &line)) keep(l, &line);
    if (!log_writer_put(l->writer, &line)) atomic_fetch_add(&l->dropped, 1);
    buf_close(&shown);
}

void logger_printf(struct logger *l, int level, int shard, const char *format, ...)
{
    char line[LOGGER_LINE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    log_vformat(line, sizeof line, format, arguments);
    va_end(arguments);
    logger_line(l, level, shard, line);
}

uint64_t logger_recent(struct logger *l, uint64_t after, unsigned max,
                       void (*each)(void *arg, uint64_t number, const struct log_line *line), void *arg)
{
    pthread_mutex_lock(&l->lock);
    uint64_t last = l->last_number, oldest = last > LOGGER_RECENT_MAX ? last - LOGGER_RECENT_MAX + 1 : 1;
    uint64_t from = after + 1 > oldest ? after + 1 : oldest;
    if (from <= last && last - from >= max) from = last - max + 1;
    for (uint64_t number = from; number <= last; number++) {
        const struct recent *r = &l->recent[number % LOGGER_RECENT_MAX];
        each(arg, number, &r->line);
    }
    pthread_mutex_unlock(&l->lock);
    return last;
}
