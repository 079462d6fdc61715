#include "node/backup/tool.h"

#include <errno.h>
#include <stdio.h>
#include <sysexits.h>

#include "node/backup/verify.h"

static int finish_output(int exit_code)
{
    if (!fflush(stdout) && !ferror(stdout)) return exit_code;
    fprintf(stderr, "warrend: cannot write the output: %s\n", strerror(errno));
    return EX_IOERR;
}

static int run_verify(const struct backup_options *options)
{
    json_t *result = backup_verify(fs_posix(), options->verify, options->index);
    bool is_intact = json_is_true(json_object_get(result, "ok"));
    json_dumpf(result, stdout, JSON_INDENT(2));
    putchar('\n');
    json_decref(result);
    return finish_output(is_intact ? EX_OK : EX_DATAERR);
}

int backup_tool_run(const struct backup_options *options)
{
    return run_verify(options);
}
