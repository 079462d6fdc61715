/* rabbitmq-env.conf: a script that a shell reads. So a shell reads it here, too, and tells what it has set. */
#include <errno.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "config/config_internal.h"

enum { SCRIPT_MAX = 100000 /* the kernel takes no longer argument */, NAME_SIZE = 80 };

extern char **environ;

static const char prefix[] = "RABBITMQ_";

/* $1 is the script, $2 the names of what it may set: variables of this process that are called so would be taken for
 * its own. All variables come out at its end, even if it says `exit`, as NAME=VALUE and a zero each. */
static const char reader[] = "for name in $2; do unset \"$name\"; done; exec 3>&1 >/dev/null; set -a; "
                             "trap 'command -p env -0 >&3' EXIT; eval \"$1\"; exit 0";

static int start(const char *script, const char *names, int output, int errors, pid_t *pid)
{
    char *arguments[] = {"sh", "-c", (char *)reader, "rabbitmq-env", (char *)script, (char *)names, NULL};
    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", 0, 0);
    posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&files, errors, STDERR_FILENO);
    int failed = posix_spawn(pid, "/bin/sh", &files, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    return failed;
}

static void read_back(int fd, struct buf *text)
{
    ssize_t got;
    lseek(fd, 0, SEEK_SET);
    while ((got = read(fd, buf_reserve(text, 4096), 4096)) > 0) text->size += (size_t)got;
    buf_put_u8(text, 0);
}

/* The shell's first words. */
static int tell(const char *path, int errors, struct err *err)
{
    struct buf text = {0};
    read_back(errors, &text);
    char *words = (char *)text.data, *colon = strstr(words, "eval: ");
    if (colon) words = colon + 6;
    words[strcspn(words, "\n")] = '\0';
    int code = (int)err_set(err, ERR_FORMAT, "%s: /bin/sh failed to run the file: %.200s", path,
                            *words ? words : "the shell exited with an error");
    buf_close(&text);
    return code;
}

/* `NODE_PORT = 5673` is a command to a shell, which there is not; it complains and goes on, and the port is the usual one.
 * Whoever closes a door like this must hear of it. */
static int check_blanks(const char *path, const char *names, int errors, struct err *err)
{
    struct buf text = {0};
    int code = 0;
    read_back(errors, &text);
    char *rest = NULL;
    for (char *line = strtok_r((char *)text.data, "\n", &rest); line && !code; line = strtok_r(NULL, "\n", &rest)) {
        char *end = strstr(line, ": not found"), listed[NAME_SIZE];
        if (!end) end = strstr(line, ": command not found");
        if (!end) continue;
        *end = '\0';
        const char *word = strrchr(line, ' ') ? strrchr(line, ' ') + 1 : line;
        snprintf(listed, sizeof listed, " %.60s ",
                 strncmp(word, prefix, sizeof prefix - 1) ? word : word + sizeof prefix - 1);
        if (strstr(names, listed))
            code = (int)err_set(err, ERR_FORMAT, "%s: %s: a shell assignment must not have spaces around the =", path,
                                word);
    }
    buf_close(&text);
    return code;
}

static int run(const char *path, const char *script, const char *names, struct buf *output, struct err *err)
{
    pid_t pid = 0;
    int status = 0, out = memfd_create("variables", MFD_CLOEXEC), errors = memfd_create("errors", MFD_CLOEXEC);
    int failed = out < 0 || errors < 0 ? errno : start(script, names, out, errors, &pid), code = 0;
    if (failed) code = (int)err_set_errno(err, failed, "%s: cannot start /bin/sh to run the file", path);
    else if (waitpid(pid, &status, 0) != pid || status) code = tell(path, errors, err);
    else code = check_blanks(path, names, errors, err);
    if (!code) read_back(out, output);
    if (out >= 0) close(out);
    if (errors >= 0) close(errors);
    return code;
}

/* NODE_PORT=5673 is RABBITMQ_NODE_PORT here. What was in the environment before counts more. */
static void keep(char *variable, const char *names)
{
    char name[NAME_SIZE], listed[NAME_SIZE];
    char *equals = strchr(variable, '=');
    if (!equals) return;
    *equals = '\0';
    const char *own = strncmp(variable, prefix, sizeof prefix - 1) ? variable : variable + sizeof prefix - 1;
    snprintf(listed, sizeof listed, " %.60s ", own);
    snprintf(name, sizeof name, "%s%.60s", prefix, own);
    if (strstr(names, listed)) setenv(name, equals + 1, 0);
}

int config_read_shell(const char *path, const char *names, struct err *err)
{
    struct buf script = {0}, output = {0};
    int code = config_read_text(path, SCRIPT_MAX, &script, err);
    buf_put_u8(&script, 0);
    if (!code) code = run(path, (const char *)script.data, names, &output, err);
    for (char *at = (char *)output.data, *next; at && *at; at = next) {
        next = at + strlen(at) + 1;
        keep(at, names);
    }
    buf_close(&script);
    buf_close(&output);
    return code;
}
