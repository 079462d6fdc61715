/* Decides whether the OAuth 2 backend takes effect, and checks its keys if it does. */

#include "base/split.h"
#include "config/backends.h"
#include "config/config_internal.h"
#include "config/oauth2.h"

enum { INITIAL_FRAME_MAX = 64 << 10 /* It has space for the largest token. */ };

bool config_oauth2_owns(const char *key)
{
    struct slice name = slice_str(key);
    if (slice_is(name, "auth_oauth2.enabled")) return false;
    return split_prefix(&name, "auth_oauth2.") || split_prefix(&name, "management.oauth_");
}

static bool wants_single_sign_on(const struct config *c)
{
    for (const struct config_pair *p = c->oauth2.page_keys; p < c->oauth2.page_keys + CONFIG_PAIRS_MAX && *p->name; p++)
        if (!strcmp(p->name, "management.oauth_enabled")) return strcasecmp(p->value, "false") != 0;
    return false;
}

void config_oauth2_decide(struct config *c)
{
    c->oauth2.off = !strcmp(c->oauth2.enabled, "false");
    if (config_uses_backend(c, AUTH_BACKEND_OAUTH2)) return;
    for (size_t i = c->secret_count; i-- > 0;) {
        char name[CONFIG_TEXT_MAX];
        memcpy(name, c->secrets[i].name, sizeof name);
        if (config_oauth2_owns(name)) config_secret_forget(c, name);
    }
}

/* An empty chain would mean the internal backend, which the operator has not listed. */
static bool leaves_no_backend(struct config *c)
{
    struct auth_chain_entry chain[CONFIG_LIST_MAX];
    bool off = c->oauth2.off;
    c->oauth2.off = false;
    bool is_listed = config_uses_backend(c, AUTH_BACKEND_OAUTH2);
    c->oauth2.off = off;
    return is_listed && !config_auth_chain(c, chain);
}

static int check_unused(struct config *c, struct err *err)
{
    if (leaves_no_backend(c))
        return (int)err_set(err, ERR_INVALID, "auth_oauth2.enabled = false leaves no backend in auth_backends");
    if (c->management.disable_basic_auth)
        return (int)err_set(err, ERR_INVALID, "management.disable_basic_auth = true requires auth_backends.N = oauth2");
    if (wants_single_sign_on(c) && !c->oauth2.off)
        return (int)err_set(err, ERR_INVALID, "management.oauth_enabled requires auth_backends.N = oauth2");
    return 0;
}

int config_check_oauth2(struct config *c, struct err *err)
{
    struct auth_chain_entry chain[CONFIG_LIST_MAX];
    size_t count = config_auth_chain(c, chain);
    if (!config_uses_backend(c, AUTH_BACKEND_OAUTH2)) return check_unused(c, err);
    if (*c->oauth2.error) return (int)err_set(err, ERR_INVALID, "%s", c->oauth2.error);
    for (size_t i = 0; i < count; i++)
        if (chain[i].authz == AUTH_BACKEND_OAUTH2 && chain[i].authn != AUTH_BACKEND_OAUTH2)
            return (int)err_set(err, ERR_INVALID,
                                "auth_backends: oauth2 can authorize only the users whose tokens it authenticates");
    if (!config_origin_of(c, "initial_frame_max")) c->initial_frame_max = INITIAL_FRAME_MAX;
    struct oauth2_settings *settings = mem_alloc(sizeof *settings);
    int code = config_oauth2_read(c, settings, err);
    mem_free(settings);
    return code;
}
