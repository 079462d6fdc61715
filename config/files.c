/* Which files are read: a file and what stands beside it, a folder, what the environment names. */
#include <glob.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "config/config_internal.h"

enum { PATH_SIZE = CONFIG_PATH_MAX };

static bool is_folder(const char *path)
{
    struct stat s;
    return !stat(path, &s) && S_ISDIR(s.st_mode);
}

static bool is_there(const char *path)
{
    struct stat s;
    return !stat(path, &s);
}

static bool ends_with_config(const char *path)
{
    size_t size = strlen(path);
    return size > 7 && !strcmp(path + size - 7, ".config");
}

/* rabbitmq-env.conf looks like one of ours, and is none. */
static const char env_file[] = "rabbitmq-env.conf";

static bool is_script(const char *path)
{
    const char *slash = strrchr(path, '/');
    return !strcmp(slash ? slash + 1 : path, env_file);
}

/* All that match, in the order of their names; none is none. */
static int load_matching(struct config *c, const char *pattern, struct err *err)
{
    glob_t found;
    int code = 0;
    if (glob(pattern, 0, NULL, &found)) return 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (is_script(found.gl_pathv[i])) continue;
        int failed = config_load(c, found.gl_pathv[i], code ? NULL : err);
        if (!code) code = failed;
    }
    globfree(&found);
    return code;
}

static int load_folder(struct config *c, const char *path, struct err *err)
{
    char pattern[PATH_SIZE + 8];
    snprintf(pattern, sizeof pattern, "%s/*.conf", path);
    return load_matching(c, pattern, err);
}

/* `name` in the folder of `path`. */
static void beside(char *to, const char *path, const char *name)
{
    const char *slash = strrchr(path, '/');
    snprintf(to, PATH_SIZE, "%.*s%s", slash ? (int)(slash - path + 1) : 0, path, name);
}

int config_environment_beside(struct config *c, const char *path, struct err *err)
{
    char other[PATH_SIZE];
    if (is_folder(path)) snprintf(other, sizeof other, "%s/%s", path, env_file);
    else beside(other, path, env_file);
    return is_there(other) ? config_read_env_file(c, other, err) : 0;
}

/* What RabbitMQ reads besides: what the environment names, or else what stands beside `path` (NULL: nothing does). */
static void find_companion(char *to, const char *variable, const char *path, const char *name, const char *ending)
{
    const char *named = getenv(variable);
    *to = '\0';
    if (named) {
        snprintf(to, PATH_SIZE, "%s", named);
        if (!is_there(named)) snprintf(to, PATH_SIZE, "%s%s", named, ending);
    } else if (path) {
        beside(to, path, name);
    }
}

/* For a file in conf.d, enabled_plugins is beside that folder unless the folder has its own. */
static void load_plugins(struct config *c, const char *path)
{
    static const char inside[] = "conf.d/enabled_plugins";
    char file[PATH_SIZE];
    find_companion(file, "RABBITMQ_ENABLED_PLUGINS_FILE", path, "enabled_plugins", "");
    size_t size = strlen(file), tail = sizeof inside - 1;
    if (size >= tail && !strcmp(file + size - tail, inside) && !is_there(file) && !getenv("RABBITMQ_ENABLED_PLUGINS_FILE"))
        snprintf(file + size - tail, sizeof inside, "enabled_plugins");
    if (*file) config_load_plugins(c, file);
}

/* Returns `path` with exactly one slash at its end if it is a folder, so that beside() looks into it. */
static const char *as_anchor(char *space, const char *path)
{
    snprintf(space, PATH_SIZE, "%s%s", path, is_folder(path) && path[strlen(path) - 1] != '/' ? "/" : "");
    return space;
}

static int load_companions(struct config *c, const char *path, struct err *err)
{
    char other[PATH_SIZE];
    load_plugins(c, path);
    find_companion(other, "RABBITMQ_ADVANCED_CONFIG_FILE", path, "advanced.config", ".config");
    return is_there(other) ? config_load_terms(c, other, err) : 0;
}

static int first_of(int code, int next)
{
    return code ? code : next;
}

int config_load_path(struct config *c, const char *path, struct err *err)
{
    char inside[PATH_SIZE], folder[PATH_SIZE];
    if (ends_with_config(path)) {
        load_plugins(c, path);
        return config_load_terms(c, path, err);
    }
    int code = is_folder(path) ? load_folder(c, path, err) : config_load(c, path, err);
    beside(folder, as_anchor(inside, path), "conf.d");
    code = first_of(code, load_folder(c, folder, code ? NULL : err));
    return first_of(code, load_companions(c, inside, code ? NULL : err));
}

/* RabbitMQ lets the ending away. */
static int load_named(struct config *c, const char *path, struct err *err)
{
    static const char *const endings[] = {"", ".conf", ".config"};
    char whole[PATH_SIZE];
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        snprintf(whole, sizeof whole, "%s%s", path, endings[i]);
        if (is_there(whole)) return config_load_path(c, whole, err);
    }
    return config_load_path(c, path, err);
}

int config_load_environment_files(struct config *c, bool *found, struct err *err)
{
    const char *file = getenv("RABBITMQ_CONFIG_FILE"), *files = getenv("RABBITMQ_CONFIG_FILES");
    int code = file ? load_named(c, file, err) : 0;
    if (files)
        code = first_of(code, is_folder(files) ? load_folder(c, files, code ? NULL : err)
                                               : load_matching(c, files, code ? NULL : err));
    char anchor[PATH_SIZE];
    if (files) load_plugins(c, as_anchor(anchor, files));
    if (!file) code = first_of(code, load_companions(c, NULL, code ? NULL : err));
    *found = file || files;
    return code;
}
