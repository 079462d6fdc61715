/* The rules about what connects the cluster with others: the standby, the archive, shovels and federation links. */
#include "node/http/api/archive.h"
#include "node/http/api/configured_links.h"
#include "node/http/api/families.h"
#include "node/http/findings/round.h"
#include "node/http/state/site.h"
#include "router/json.h"

enum { LAG_MAX_S = 30 }; /* of the standby, the archive or a link */

static void check_standby(struct round *r)
{
    struct site_view v;
    site_view_read(r->http, &v);
    uint8_t role = v.site.role;
    if (v.refusal && role != SITE_STANDBY && role != SITE_RESTORING)
        round_report(r, (struct condition){FINDING_SITE_REFUSES_CLIENTS, .is_certain = role == SITE_FENCED},
                     "The site has the role %s, and refuses clients: %s.", site_role_name(role), v.refusal);
    if (v.status.problem) {
        round_report(r, (struct condition){FINDING_STANDBY_PROBLEM}, "The standby cannot follow: %s.",
                     standby_problem_text(v.status.problem));
    } else if ((role == SITE_PRIMARY || role == SITE_STANDBY) && v.status.rpo_ms / 1000 > LAG_MAX_S) {
        const char *failure = *v.link.listen_failure.text ? v.link.listen_failure.text : v.link.dial_failure.text;
        struct condition c = {FINDING_STANDBY_BEHIND, .progress = v.status.copied_bytes};
        const char *own = site_role_name(role), *colon = *failure ? ": " : "";
        if (v.status.rpo_ms == UINT64_MAX)
            round_report(r, c, "No standby with a complete copy has been heard from. This site is the %s%s%s.", own, colon, failure);
        else
            round_report(r, c, "The standby is %" PRIu64 " s behind, and a failover would lose that. This site is the %s%s%s.",
                         v.status.rpo_ms / 1000, own, colon, failure);
    }
}

static void check_archive(struct round *r, const json_t *status)
{
    struct slice error = json_text(status, "error"), warning = json_text(status, "warning");
    struct condition c = {FINDING_ARCHIVE_FAILING, .name = json_text(status, "url")};
    json_int_t age_s = json_integer_value(json_object_get(status, "age_ms")) / 1000;
    if (slice_is(json_text(status, "state"), "inherited")) {
        c.remedy = "Run warrenctl archive start with a new prefix, or warrenctl archive stop.";
        round_report(r, c, "This restored cluster writes no archive.");
    } else if (error.size) {
        round_report(r, c, "The archive cannot be written: %.*s.", SLICE_ARG(error));
    } else if (warning.size) {
        round_report(r, c, "The archive is at risk: %.*s.", SLICE_ARG(warning));
    } else if (age_s > LAG_MAX_S) {
        c.kind = FINDING_ARCHIVE_BEHIND;
        c.progress = (uint64_t)json_integer_value(json_object_get(status, "copied_bytes"));
        round_report(r, c, "The archive is %lld s behind. Later changes cannot be restored yet.", age_s);
    }
}

static void check_link(struct round *r, const json_t *link)
{
    bool is_shovel = !json_object_get(link, "upstream");
    struct condition c = {FINDING_LINK_DOWN, json_text(link, "vhost"), json_text(link, is_shovel ? "name" : "upstream"),
                          slice_str(is_shovel ? "shovel_status" : "federation_status"), .object = is_shovel ? "shovel" : "upstream"};
    struct slice reason = json_text(link, is_shovel ? "reason" : "error"), refusal = json_text(link, "undeliverable_reason");
    struct slice state = json_text(link, is_shovel ? "state" : "status");
    if (json_integer_value(json_object_get(link, "undeliverable")) || slice_is(state, "unroutable")) {
        c.kind = FINDING_LINK_UNDELIVERABLE;
        round_report(r, c, "Messages stay at the link's source, because the destination does not take them: %.*s.",
                     SLICE_ARG(refusal.size ? refusal : reason));
    } else if (reason.size) {
        static const char refused[] = "ACCESS_REFUSED"; /* No restart of the other broker causes this. */
        c.is_certain = memmem(reason.data, reason.size, refused, sizeof refused - 1) != NULL;
        if (c.is_certain)
            c.remedy = "Correct the user or the password in the link's URI, or that user's permissions. The log of the broker that the "
                       "URI names says why it refused. The link retries by itself.";
        round_report(r, c, "The link is not running: %.*s", SLICE_ARG(reason));
    } else if (slice_is(state, "starting")) {
        round_report(r, c, "The link is not running: the other broker has not answered yet.");
    } else if (json_number_value(json_object_get(link, "lag_seconds")) > LAG_MAX_S &&
               !json_is_true(json_object_get(link, "awaits_consumer")) && !json_is_false(json_object_get(link, "consuming"))) {
        c.kind = FINDING_LINK_BEHIND;
        round_report(r, c, "The link has been more than %d s behind its source for a long time.", LAG_MAX_S);
    }
}

static void check_links(void *round, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++) check_link(round, json_array_get(batch, i));
    json_decref(batch);
}

static void check_policies(void *round, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++) {
        const json_t *link = json_array_get(batch, i);
        if (!json_object_get(link, "reason")) continue;
        struct condition c = {FINDING_LINK_MISSING, json_text(link, "vhost"), json_text(link, "name"),
                              .detail = json_text(link, "upstream")};
        round_report(round, c, "The policy cannot federate from '%.*s': %.*s.", SLICE_ARG(c.detail), SLICE_ARG(json_text(link, "reason")));
    }
    json_decref(batch);
}

void site_rules_apply(struct round *r)
{
    json_t *archive = archive_status_here(r->http);
    if (!json_object_get(archive, "stale")) { /* Otherwise this node's view is outdated, which has its own finding. */
        check_standby(r);
        check_archive(r, archive);
        links_here(&(struct stat_query){.http = r->http}, (struct sink){check_links, r});
        configured_links_each(r->http, (struct sink){check_policies, r});
    }
    json_decref(archive);
}
