#include "node/sites/backup/tool.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <time.h>

#include "base/mem.h"
#include "node/sites/backup/export.h"
#include "node/sites/backup/repair.h"
#include "node/sites/backup/verify.h"
#include "node/sites/backup/work_fs.h"

enum { OUTPUT_BUFFER_SIZE = 256 << 10 };

static int finish_output(int exit_code)
{
    if (!fflush(stdout) && !ferror(stdout)) return exit_code;
    fprintf(stderr, "warrend: cannot write the output: %s\n", strerror(errno));
    return EX_IOERR;
}

static void print_json(const json_t *result)
{
    json_dumpf(result, stdout, JSON_INDENT(2));
    putchar('\n');
}

static int run_verify(struct fs *fs, const struct backup_options *options)
{
    json_t *result = backup_verify(fs, options->verify, options->index);
    bool is_intact = json_is_true(json_object_get(result, "ok"));
    print_json(result);
    json_decref(result);
    return finish_output(is_intact ? EX_OK : EX_DATAERR);
}

static int read_fork(const char *path, json_t **fork, struct err *err)
{
    json_error_t error;
    *fork = json_load_file(path, JSON_ALLOW_NUL, &error);
    return *fork ? 0 : (int)err_set(err, ERR_FORMAT, "cannot read the fork marks in %s: %s", path, error.text);
}

static int run_export(struct fs *fs, const struct backup_options *options)
{
    struct export_selection selection = {.vhost = slice_str(options->vhost ? options->vhost : "/")};
    struct backup backup;
    struct err err;
    json_t *fork = NULL;
    if (options->queue) selection.queue = slice_str(options->queue);
    setvbuf(stdout, NULL, _IOFBF, OUTPUT_BUFFER_SIZE);
    int code = backup_open(&backup, fs, options->export, options->index, &err);
    if (!code) code = backup_load_topology(&backup, &err);
    if (code) err_wrap(&err, "%s", options->export);
    if (!code && options->after_fork) code = read_fork(options->after_fork, &fork, &err);
    selection.fork = fork;
    selection.of_vhost = options->vhost != NULL;
    selection.of_replay_copies = options->of_replay_copies;
    selection.with_definitions = options->with_definitions;
    selection.skips_damage = options->skips_damage;
    if (!code) code = backup_export(&backup, &selection, stdout, &err);
    json_decref(fork);
    backup_close(&backup);
    if (!code) return finish_output(EX_OK);
    fprintf(stderr, "warrend: %s\n", err.text);
    return code == ERR_CLOSED ? EX_IOERR : EX_DATAERR;
}

static int run_repair(struct fs *fs, const struct backup_options *options)
{
    struct backup backup;
    struct err err;
    json_t *user = options->adds_user ? json_loadf(stdin, 0, NULL) : NULL;
    json_t *report = json_object();
    umask(S_IRWXG | S_IRWXO);
    int code = backup_open(&backup, fs, options->repair, NULL, &err);
    if (!code && backup_load_topology(&backup, &err)) code = (int)err_wrap(&err, "its definitions cannot be read");
    if (!code && options->adds_user && !json_string_length(json_object_get(user, "name")))
        code = (int)err_set(&err, ERR_FORMAT, "--add-user needs a user as JSON on standard input");
    if (!code) code = backup_repair(&backup, options->to, user, report, &err);
    if (code) fprintf(stderr, "warrend: %s\n", err.text);
    else print_json(report);
    json_decref(report);
    json_decref(user);
    backup_close(&backup);
    return finish_output(code ? EX_DATAERR : EX_OK);
}

int backup_tool_list_manifest(const char *path)
{
    struct work_fs work;
    struct err err;
    json_t *segments = NULL;
    uint8_t *bytes;
    size_t size = 0;
    int code = fs_read_file(work_fs_init(&work), path, &bytes, &size, &err);
    if (!code) {
        code = backup_list_segments(slice_of(bytes, size), &segments, &err);
        mem_free(bytes);
    }
    if (code) fprintf(stderr, "warrend: %s\n", err.text);
    else print_json(segments);
    json_decref(segments);
    return finish_output(code == ERR_CORRUPT ? EX_DATAERR : code ? EX_UNAVAILABLE : EX_OK);
}

const char *backup_options_check(const struct backup_options *o)
{
    if (o->repair && (o->verify || o->export)) return "--repair-backup cannot be combined with another folder";
    if (!o->repair != !o->to) return "--repair-backup and --to require each other";
    if (o->adds_user && !o->repair) return "--add-user requires --repair-backup";
    if (o->verify && o->export) return "--verify-backup and --export-backup cannot be combined";
    if (o->index && !o->verify && !o->export) return "--index requires --verify-backup or --export-backup";
    if ((o->queue || o->after_fork) && !o->export) return "--queue and --after-fork require --export-backup";
    if (o->skips_damage && !o->export) return "--skip-damaged requires --export-backup";
    if (o->with_definitions && !o->export) return "--definitions requires --export-backup";
    if (o->queue && o->after_fork) return "--queue and --after-fork cannot be combined";
    if (o->of_replay_copies && !o->queue) return "--replay-copies requires --queue";
    return o->vhost && !o->export ? "--vhost requires --export-backup" : NULL;
}

int backup_tool_run(const struct backup_options *options)
{
    struct work_fs work;
    struct fs *fs = work_fs_init(&work);
    if (options->repair) return run_repair(fs, options);
    return options->verify ? run_verify(fs, options) : run_export(fs, options);
}
