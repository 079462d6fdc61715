/* The ways into a plan (plan.h): plan and apply, RabbitMQ's import and its dry run, and the import at start. */
#include "node/formats/json/json_amqp.h"
#include "node/http/definitions/definitions.h"
#include "node/http/definitions/plan.h"
#include "node/http/definitions/upload.h"
#include "node/http/state/caller.h"
#include "router/policy.h"

/* An outdated topology would hide differences. */
static bool confirm_topology(struct plan *p)
{
    if (node_confirm_topology(p->request->http->params.node)) return true;
    buf_printf(&p->reasons, "timed out waiting for the cluster; check that a majority of the nodes is running");
    p->refused = 1;
    p->outcome_unknown = true;
    return false;
}

/* Answers with the refusals, and takes over `body`. */
static void answer_refused(struct plan *p, struct answer *a, unsigned status, json_t *body)
{
    if (p->outcome_unknown) status = 503;
    json_put(body, "error", json_string(status == 400 ? "bad_request" : status == 409 ? "conflict" : "service_unavailable"));
    json_put(body, "reason", json_slice(buf_slice(&p->reasons)));
    answer_json(a, body);
    a->status = status;
}

/* --- RabbitMQ's import --- */

/* Returns a new object with those lists of the plan that the caller of an import must be told. */
static json_t *remarks_of(const struct plan *p)
{
    json_t *remarks = json_object();
    if (json_array_size(plan_list(p, "kept"))) json_object_set(remarks, "kept", plan_list(p, "kept"));
    if (!json_object_size(p->discarding)) return remarks;
    json_object_set(remarks, "messages", plan_list(p, "messages"));
    json_object_set(remarks, "discards", json_object_get(p->shown, "discards"));
    return remarks;
}

/* Takes over `remarks`. */
static void answer_import(struct plan *p, struct answer *a, json_t *remarks)
{
    if (p->refused) answer_refused(p, a, 400, json_incref(remarks));
    else if (json_object_size(remarks)) answer_json(a, json_incref(remarks));
    else answer_done(a, false);
    json_decref(remarks);
}

/* Closes the rehearsal, because the choice of the steps can open another one. */
static void end_rehearsal(struct plan *p, bool skips_refused)
{
    rehearsal_close(p->rehearsal);
    p->rehearsal = NULL;
    if (skips_refused) {
        p->refused = 0;
        buf_clear(&p->reasons);
    }
    if (!p->refused) import_choose_steps(p);
}

/* Returns the remarks, which are empty if nothing was done. */
static json_t *import(struct plan *p, bool skips_refused)
{
    if (!confirm_topology(p)) return json_object();
    import_rehearse(p);
    consequences_list(p);
    end_rehearsal(p, skips_refused);
    if (p->refused) return json_object();
    import_carry_out(p);
    if (p->refused && !skips_refused) buf_printf(&p->reasons, "\nThe rest of the file was brought in.");
    return remarks_of(p);
}

size_t definitions_import(struct request *r, const json_t *file, struct buf *reasons, json_t **remarks)
{
    struct plan p = {.request = r, .file = file, .keeps_existing = true};
    import_plan_open(&p);
    *remarks = import(&p, true);
    buf_put_slice(reasons, buf_slice(&p.reasons));
    import_plan_close(&p);
    return p.refused;
}

/* Returns a new array with the policies that the queues of the file would have. */
static json_t *list_queue_policies(struct rehearsal *r)
{
    json_t *queues = json_array();
    const struct queue_record *queue;
    for (uint64_t cursor = 0; (queue = topology_next_queue(rehearsal_after(r), &cursor));) {
        struct definition d = {DEFINITION_QUEUE, queue->vhost, queue->name};
        struct policy_match match;
        if (!rehearsal_mention_of(r, &d)) continue;
        policy_of_queue(rehearsal_after(r), queue, &match);
        json_t *o = json_pack("{s:o,s:o}", "vhost", json_slice(queue->vhost), "name", json_slice(queue->name));
        json_put(o, "effective_policy_definition", policy_in_force(queue, &match));
        json_put(o, "operator_policy", match.operator_policy ? json_slice(match.operator_policy->name) : json_null());
        json_array_append_new(queues, o);
    }
    return queues;
}

static json_t *check_import(struct plan *p)
{
    import_rehearse(p);
    json_t *remarks = remarks_of(p);
    if (request_flag(p->request, "queue_policies")) json_put(remarks, "queues", list_queue_policies(p->rehearsal));
    if (json_object_size(remarks) || json_array_size(plan_list(p, "left_out")))
        json_object_set(remarks, "left_out", plan_list(p, "left_out"));
    end_rehearsal(p, false);
    return remarks;
}

static void post(struct request *r, struct answer *a, struct slice vhost, bool is_dry_run)
{
    struct err why = {0};
    r->trusted |= caller_has(r, TAG_ADMINISTRATOR); /* as in RabbitMQ: into vhosts, too, where it has no permissions */
    json_t *file = upload_read(r, &why);
    struct plan p = {.request = r, .file = file, .vhost = vhost, .keeps_existing = true};
    import_plan_open(&p);
    if (!json_is_object(file)) answer_bad(a, "not_json: %s", why.text);
    else if (is_dry_run) answer_import(&p, a, check_import(&p));
    else if (!vhost.data || vhost_answer(r, vhost, a)) answer_import(&p, a, import(&p, request_flag(r, "skip_refused")));
    import_plan_close(&p);
    json_decref(file);
}

void api_definitions_post(struct request *r, struct answer *a)
{
    post(r, a, r->captures[0], false);
}

void api_definitions_check(struct request *r, struct answer *a)
{
    post(r, a, (struct slice){0}, true);
}

/* --- Plan and apply --- */

/* A misspelled member could widen a deletion, so none is ignored. Returns false if it has answered. */
static bool read_request(struct plan *p, struct answer *a, bool *may_discard, const char **digest)
{
    json_t *file = NULL, *prune = NULL;
    const char *vhost = NULL;
    int discard = 0, is_import = 0;
    json_error_t error;
    struct err why;
    if (json_unpack_ex(p->request->body, &error, JSON_STRICT, "{s:o,s?s,s?o,s?b,s?b,s?s}", "definitions", &file, "vhost", &vhost, "prune",
                       &prune, "discard", &discard, "import", &is_import, "digest", digest)) {
        answer_bad(a, "invalid request: %s", error.text);
    } else if (!json_is_object(file)) {
        answer_bad(a, "definitions must be a JSON object");
    } else if (prune && !prune_check_scope(prune, &why)) {
        answer_bad(a, "%s", why.text);
    } else if (!vhost || vhost_answer(p->request, slice_str(vhost), a)) {
        *p = (struct plan){p->request, file, vhost ? slice_str(vhost) : (struct slice){0}, prune, is_import};
        *may_discard = discard;
        return true;
    }
    return false;
}

static void make_plan(struct plan *p)
{
    import_rehearse(p);
    prune_rehearse(p);
    plan_list_changes(p);
    consequences_list(p);
    lost_access_list(p);
    plan_put_digest(p);
    if (!p->refused) import_choose_steps(p);
}

/* Returns the status of the answer. */
static unsigned apply(struct plan *p, bool may_discard, const char *digest)
{
    const json_t *o;
    for (size_t i = 0; (o = json_array_get(plan_list(p, "left_out"), i)); i++)
        buf_printf(&p->reasons, "%s%.*s: %.*s", p->refused++ ? "\n" : "", SLICE_ARG(json_text(o, "name")),
                   SLICE_ARG(json_text(o, "reason")));
    if (p->refused) return 400;
    if (digest && !slice_is(json_text(p->shown, "digest"), digest))
        buf_printf(&p->reasons, "the cluster has changed since the plan was made, so nothing was applied; review the new plan");
    else if (!may_discard && json_object_size(p->discarding))
        buf_printf(&p->reasons, "the plan discards messages, so nothing was applied; move them first, or allow discarding");
    if (p->reasons.size) return 409;
    if (json_array_size(plan_list(p, "changes"))) import_carry_out(p);
    json_put(p->shown, "applied", json_true());
    return p->refused ? 400 : 200;
}

static void answer_plan(struct request *r, struct answer *a, bool applies)
{
    struct plan p = {.request = r};
    bool may_discard = false;
    const char *digest = NULL;
    unsigned status = 503;
    r->trusted = true; /* The caller is an administrator, who needs no permissions for an import either. */
    if (!read_request(&p, a, &may_discard, &digest)) return;
    import_plan_open(&p);
    if (confirm_topology(&p)) {
        make_plan(&p);
        status = applies ? apply(&p, may_discard, digest) : 200;
    }
    if (status == 200) answer_json(a, json_incref(p.shown));
    else answer_refused(&p, a, status, json_incref(p.shown));
    import_plan_close(&p);
}

void api_definitions_plan(struct request *r, struct answer *a)
{
    answer_plan(r, a, false);
}

void api_definitions_apply(struct request *r, struct answer *a)
{
    answer_plan(r, a, true);
}
