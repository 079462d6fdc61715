/* /api/nodes/{name}/scrub, and the health check of the stored data. */
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/state/integrity.h"
#include "node/http/state/peers.h"

static json_t *number_or_null(uint64_t value)
{
    return value ? json_number(value) : json_null();
}

static json_t *scrub_json(const struct integrity *integrity)
{
    const struct scrub_status *s = &integrity->scrub;
    json_t *o = json_object();
    json_put(o, "running", json_boolean(s->running));
    json_put(o, "pass_bytes", json_number(s->pass_bytes));
    json_put(o, "pass_bytes_expected", json_number(s->pass_bytes_expected));
    json_put(o, "completed_at", number_or_null(s->completed_ms));
    json_put(o, "age_ms", json_number(integrity->age_ms));
    json_put(o, "interval_ms", json_number(integrity->interval_ms));
    json_put(o, "overdue", json_boolean(integrity_is_overdue(integrity)));
    json_put(o, "found_files", json_number(s->found_files));
    json_put(o, "replaced_files", json_number(s->replaced_files));
    json_put(o, "requested_at", number_or_null(s->requested_ms));
    json_put(o, "request_running", json_boolean(s->request_is_open));
    json_put(o, "request_found_files", json_number(s->request_found_files));
    return o;
}

static json_t *repairs_json(const struct shard_repairs *repairs)
{
    json_t *o = json_object();
    json_put(o, "running", json_number(repairs->running));
    json_put(o, "completed", json_number(repairs->completed));
    json_put(o, "failed", json_number(repairs->failed));
    json_put(o, "without_good_copy", json_number(repairs->without_good_copy));
    return o;
}

static json_t *integrity_json(const struct integrity *integrity)
{
    json_t *o = json_object();
    json_put(o, "damaged_files", json_number(integrity->scrub.damaged_files));
    json_put(o, "differing_replicas", json_number(integrity->scrub.differing_replicas));
    json_put(o, "comparisons", json_number(integrity->scrub.comparisons));
    json_put(o, "mismatches", json_number(integrity->scrub.mismatches));
    json_put(o, "repairs", repairs_json(&integrity->repairs));
    json_put(o, "scrub", scrub_json(integrity));
    return o;
}

json_t *integrity_here(struct http *h, bool starts_pass)
{
    struct integrity integrity;
    integrity_gather(h, starts_pass, &integrity);
    return integrity_json(&integrity);
}

json_t *integrity_of_question(struct http *h, struct slice name, bool starts_pass)
{
    return slice_is(name, node_settings(h->params.node)->name) ? integrity_here(h, starts_pass) : NULL;
}

static json_t *ask_peers(struct http *h, struct slice name, bool starts_pass)
{
    struct buf question = {0};
    if (memchr(name.data, 0, name.size)) return NULL;
    buf_printf(&question, "%s\n%.*s", starts_pass ? "start scrub" : "integrity", (int)name.size,
               (const char *)name.data);
    buf_put_u8(&question, 0);
    json_t *found = peers_ask_for_object(h->peers, (const char *)question.data);
    buf_close(&question);
    return found;
}

void api_node_scrub(struct request *r, struct answer *a)
{
    bool starts_pass = r->method == HTTP_POST;
    json_t *found = integrity_of_question(r->http, r->captures[0], starts_pass);
    if (!found) found = ask_peers(r->http, r->captures[0], starts_pass);
    if (!found) {
        answer_not_found(a);
        return;
    }
    if (starts_pass) a->status = 202;
    answer_json(a, found);
}

void api_check_integrity(struct request *r, struct answer *a)
{
    struct integrity integrity;
    integrity_gather(r->http, false, &integrity);
    json_t *details = integrity_json(&integrity);
    const char *problem = integrity_problem(&integrity);
    if (problem) {
        check_failed_because(a, details, problem);
        return;
    }
    json_put(details, "status", json_string("ok"));
    answer_json(a, details);
}
