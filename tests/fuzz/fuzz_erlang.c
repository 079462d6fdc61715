// room: config
/* Erlang terms: every refusal has a reason, and whatever parses is well formed and can be read as OAuth 2 settings. */
#include "config/advanced.h"

static void check_term(struct advanced *a, const struct erlang_term *t) // NOLINT(misc-no-recursion)
{
    CHECK((t->text != NULL) == (t->type == ERLANG_ATOM || t->type == ERLANG_TEXT || t->type == ERLANG_NUMBER));
    CHECK(!t->count || t->type == ERLANG_LIST || t->type == ERLANG_TUPLE || t->type == ERLANG_MAP);
    advanced_take_oauth2(a, "auth_oauth2.scope_aliases", t);
    advanced_take_oauth2(a, "auth_oauth2.signing_keys", t);
    for (size_t i = 0; i < t->count; i++) {
        CHECK(t->type != ERLANG_MAP || t->items[i]->count == 2);
        check_term(a, t->items[i]);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config config; /* Each map replaces the keys of the one before. */
    struct err err = {0};
    struct erlang_term *t = erlang_parse(slice_of(data, size), &err);
    CHECK(t || *err.text);
    if (t) check_term(&(struct advanced){.config = &config, .path = "file"}, t);
    erlang_free(t);
    return 0;
}
