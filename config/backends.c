/* Who knows users: what auth_backends names has to be there, or nobody of it can log in. */
#include "config/config_internal.h"

const char *config_backend_name(const char *name)
{
    static const char module[] = "rabbit_auth_backend_";
    return strncmp(name, module, sizeof module - 1) ? name : name + sizeof module - 1;
}

static bool is_there(const char *name)
{
    name = config_backend_name(name);
    return !strcmp(name, "internal") || !strcmp(name, "http") || !strcmp(name, "cache");
}

static const char *first(const char *a, const char *b, const char *c)
{
    return *a ? a : *b ? b : c;
}

/* The one of an entry's parts that is not there; NULL: all are. */
static const char *missing(const struct config *c, int i)
{
    const char *both = c->auth_backends[i], *login = c->auth_backends_authn[i], *rights = c->auth_backends_authz[i];
    const char *knows = first(login, both, rights), *may = first(rights, both, login);
    return is_there(knows) ? is_there(may) ? NULL : may : knows;
}

static int check_cached(const struct config *c, struct err *err)
{
    const char *const cached[] = {c->auth_cached_backend, c->auth_cached_authn, c->auth_cached_authz};
    static const char *const parts[] = {"", ".authn", ".authz"};
    for (size_t i = 0; i < sizeof cached / sizeof cached[0]; i++)
        if (*cached[i] && (!is_there(cached[i]) || !strcmp(config_backend_name(cached[i]), "cache")))
            return (int)err_set(err, ERR_INVALID, "auth_cache.cached_backend%s = %s: expected internal or http",
                                parts[i], cached[i]);
    return 0;
}

int config_check_backends(struct config *c, struct err *err)
{
    int wrong = 0, right = 0;
    for (int i = 0; i < CONFIG_LIST_MAX; i++) {
        if (!*c->auth_backends[i] && !*c->auth_backends_authn[i] && !*c->auth_backends_authz[i]) continue;
        if (missing(c, i)) wrong = wrong ? wrong : i;
        else right++;
    }
    if (wrong && !right)
        return (int)err_set(err, ERR_INVALID,
                            "auth_backends.%d: the backend %s is not supported, and no other backend is configured; "
                            "add auth_backends.N = internal (the cluster's own users) or http",
                            wrong, missing(c, wrong));
    for (int i = wrong; wrong && i < CONFIG_LIST_MAX; i++) {
        bool named = *c->auth_backends[i] || *c->auth_backends_authn[i] || *c->auth_backends_authz[i];
        if (named && missing(c, i))
            config_warn(c,
                        "auth_backends.%d: the backend %s is not supported; users that exist only in that backend "
                        "cannot log in",
                        i, missing(c, i));
    }
    return check_cached(c, err);
}
