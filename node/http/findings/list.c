/* GET /api/findings: merges the nodes' findings, and leaves out what the caller may not see. */
#include <stdlib.h>

#include "base/u64.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/findings/findings.h"
#include "node/http/state/caller.h"
#include "node/http/state/peers.h"
#include "router/json.h"

/* Links need the monitoring tag, as their status does. */
static bool is_visible(struct request *r, const json_t *object)
{
    struct slice vhost = json_text(object, "vhost"), type = json_text(object, "type");
    return caller_monitors(r) || (vhost.size && !slice_is(type, "shovel") && !slice_is(type, "upstream") &&
                                  !slice_is(type, "policy") && caller_sees(r, vhost));
}

/* Several nodes can report the same finding. The one that has seen it for longest is kept. */
static void merge(json_t *merged, json_t *finding)
{
    json_t *identity = json_pack("[O?, O?, O?, O?]", json_object_get(finding, "kind"), json_object_get(finding, "object"),
                                 json_object_get(finding, "command"), json_object_get(finding, "detail"));
    json_object_del(finding, "detail");
    char *key = json_dumps(identity, JSON_COMPACT);
    const json_t *other = json_object_get(merged, key);
    bool is_certain = !json_get_u64(finding, "grace_period_ms"), other_is_certain = !json_get_u64(other, "grace_period_ms");
    if (!other || (is_certain == other_is_certain ? json_get_u64(finding, "duration_ms") > json_get_u64(other, "duration_ms") : is_certain))
        json_object_set(merged, key, finding);
    free(key);
    json_decref(identity);
}

/* Adds the name that a client has given its connection, which only the connection's node knows. */
static void name_client(struct request *r, json_t *finding)
{
    json_t *connection = r->silent_nodes ? NULL : connection_find(r, json_text(finding, "connection"));
    struct slice name = json_text(connection, "user_provided_name"), cause = json_text(finding, "cause");
    if (name.size)
        json_put(finding, "cause", json_sprintf("%.*s The client calls this connection '%.*s'.", SLICE_ARG(cause), SLICE_ARG(name)));
    json_decref(connection);
}

static unsigned rank_of(const json_t *finding)
{
    unsigned kind = 0;
    while (kind < FINDING_KINDS && !slice_is(json_text(finding, "kind"), finding_kinds[kind].name)) kind++;
    return kind; /* A newer node can have further kinds. */
}

void api_findings_list(struct request *r, struct answer *a)
{
    const char *given = request_query(r, "grace_period");
    if (given && (!*given || strlen(given) > 9 || given[strspn(given, "0123456789")])) {
        answer_bad(a, "grace_period must be a number of seconds");
        return;
    }
    uint64_t grace_period_ms = given ? strtoull(given, NULL, 10) * 1000 : UINT64_MAX, unlisted = 0;
    json_t *replies = peers_ask(r->http->peers, FINDINGS_QUESTION), *merged = json_object(), *finding;
    json_array_insert_new(replies, 0, findings_here(r->http->findings));
    for (size_t i = 0; i < json_array_size(replies); i++) {
        const json_t *reply = json_array_get(replies, i), *list = json_object_get(reply, "findings");
        if (caller_monitors(r)) unlisted += json_get_u64(reply, "unlisted");
        for (size_t k = 0; (finding = json_array_get(list, k)); k++)
            if (is_visible(r, json_object_get(finding, "object"))) merge(merged, finding);
    }

    json_t *findings = json_array(), *pending = json_array(), *silent = json_array(), *by_rank[FINDING_KINDS + 1];
    const char *key;
    for (unsigned rank = 0; rank <= FINDING_KINDS; rank++) by_rank[rank] = json_array();
    json_object_foreach(merged, key, finding) json_array_append(by_rank[rank_of(finding)], finding);
    for (unsigned rank = 0; rank <= FINDING_KINDS; rank++) {
        for (size_t i = 0; (finding = json_array_get(by_rank[rank], i)); i++) {
            bool is_due = json_get_u64(finding, "duration_ms") >= u64_min(grace_period_ms, json_get_u64(finding, "grace_period_ms"));
            if (is_due) name_client(r, finding);
            json_array_append(is_due ? findings : pending, finding);
        }
        json_decref(by_rank[rank]);
    }
    json_object_foreach(r->silent_nodes, key, finding) json_array_append_new(silent, json_string(key));
    answer_json(a, json_pack("{s:o, s:o, s:b, s:o, s:o}", "findings", findings, "pending", pending, "complete", caller_monitors(r),
                             "silent_nodes", silent, "unlisted", json_number(unlisted)));
    json_decref(merged);
    json_decref(replies);
}
