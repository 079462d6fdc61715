/* The rules about this node's own disk, memory, data and certificates. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <sys/stat.h>
#include <time.h>

#include "node/http/api/catching_up.h"
#include "node/http/api/families.h"
#include "node/http/api/set_aside_watch.h"
#include "node/http/findings/round.h"
#include "node/http/state/integrity.h"
#include "node/http/state/site.h"
#include "node/http/stats/process.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/disk_credit.h"

enum { MIB_SHIFT = 20, DAY_S = 86400, CERTIFICATE_WARNING_DAYS = 14, CERTIFICATE_LIFE_PARTS = 6 };

struct resources {
    struct round *round;
    const char *disk_remedy; /* NULL for the usual one, which is to consume. A standby has no consumers. */
    uint8_t alarms;
    const char *effect; /* of an alarm */
};

static struct condition of_this_node(const struct round *r, enum finding_kind kind)
{
    return (struct condition){kind, .name = slice_str(r->node)};
}

static void read_resources(struct shard *s, void *arg)
{
    struct resources *resources = arg;
    uint8_t waits_for = admission_blocking_node(shard_broker(s));
    if (waits_for && !(shard_alarms(s, waits_for) & ALARM_DISK))
        round_report(resources->round,
                     (struct condition){FINDING_NO_SPACE, .name = slice_str(member_name(s, waits_for)), .remedy = resources->disk_remedy},
                     "A message did not fit on the disk of %s, so its publisher waits.", member_name(s, waits_for));
    if (shard_id(s)) return;
    resources->alarms = shard_broker(s)->alarms.reports[shard_settings(s)->node];
    if (shard_settings(s)->witness) resources->effect = "The witness may fail, but publishers are not blocked.";
    else if (!alarms_node_is_aside(shard_broker(s), shard_settings(s)->node)) resources->effect = "Publishers are blocked.";
    else resources->effect = "The node has stepped aside, and the cluster has lost its margin: one more failure can block publishers.";
}

static void report_disk_alarm(struct round *r, const struct resources *resources)
{
    struct node *node = r->http->params.node;
    const char *folder = node_settings(node)->data_dir;
    struct condition c = of_this_node(r, FINDING_DISK_ALARM);
    bool is_backlog = resources->alarms & ALARM_BACKLOG;
    if (!is_backlog) {
        c.remedy = "Find and remove the other data on that machine, or add disk space. Lower disk_free_limit only if much is free.";
        c.command = "df -h %a";
        c.argument = slice_str(folder);
    } else if (resources->disk_remedy) {
        c.remedy = resources->disk_remedy;
        c.command = "";
    }
    round_report(r, c, "%s has a disk alarm: %" PRIu64 " MiB are free in %s, and the limit is %" PRIu64 " MiB. %s %s", r->node,
                 disk_free_bytes(folder) >> MIB_SHIFT, folder, (uint64_t)node_limit_any(node, NODE_LIMIT_DISK) >> MIB_SHIFT,
                 is_backlog ? "Warren's own messages fill the disk." : "The cause is not Warren's messages, but another program's data "
                 "or the limit.", resources->effect);
}

static void check_resources(struct round *r)
{
    struct node *node = r->http->params.node;
    struct resources resources = {r, site_refusal(r->http) ? "Add space to that disk." : NULL};
    each_shard(r->http, read_resources, &resources);
    if (resources.alarms & ALARM_DISK) report_disk_alarm(r, &resources);
    if (resources.alarms & ALARM_MEMORY)
        round_report(r, of_this_node(r, FINDING_MEMORY_ALARM),
                     "%s has a memory alarm: it uses %" PRIu64 " MiB, and the limit is %" PRIu64 " MiB. %s", r->node,
                     process_resident_bytes() >> MIB_SHIFT, (uint64_t)node_limit_any(node, NODE_LIMIT_MEMORY) >> MIB_SHIFT,
                     resources.effect);
    if (node_disk_hangs_any(node))
        round_report(r, of_this_node(r, FINDING_DISK_STALLED),
                     "The disk of %s is not responding. The cluster has lost its margin: one more failure can block publishers.", r->node);
    json_t *progress = catching_up_here(r->http);
    if (json_is_true(json_object_get(progress, "lacks_space")))
        round_report(r, of_this_node(r, FINDING_NO_SPACE), "%s lacks the disk space to catch up with the other nodes.", r->node);
    json_decref(progress);
}

static void check_data(struct round *r)
{
    struct integrity integrity;
    integrity_gather(r->http, false, &integrity);
    const char *problem = integrity_problem(&integrity);
    enum finding_kind kind = integrity.repairs.without_good_copy                          ? FINDING_NO_GOOD_COPY
                             : integrity.scrub.differing_replicas                         ? FINDING_DIVERGED_REPLICA
                             : integrity.scrub.damaged_files || integrity.repairs.running ? FINDING_DAMAGED_DATA
                                                                                          : FINDING_SCRUB_OVERDUE;
    if (problem) round_report(r, of_this_node(r, kind), "On %s: %s.", r->node, problem);
    if (set_aside_watch_counts(r->http->set_aside_watch).last_copies)
        round_report(r, of_this_node(r, FINDING_LAST_COPY_SET_ASIDE), "%s has set data aside with messages that the cluster may lack.",
                     r->node);
}

/* Returns the lifetime in seconds of the file's certificate that expires at `not_after`, or 0 if it has none. */
static int64_t lifetime_s(const char *file, time_t not_after)
{
    struct stat facts;
    int days = 0, seconds = 0;
    BIO *bio = !stat(file, &facts) && S_ISREG(facts.st_mode) ? BIO_new_file(file, "r") : NULL; /* Opening a pipe would block. */
    for (X509 *next; bio && (next = PEM_read_bio_X509_AUX(bio, NULL, NULL, "")); X509_free(next))
        if (!ASN1_TIME_cmp_time_t(X509_get0_notAfter(next), not_after))
            ASN1_TIME_diff(&days, &seconds, X509_get0_notBefore(next), X509_get0_notAfter(next));
    BIO_free(bio);
    ERR_clear_error();
    return (int64_t)days * DAY_S + seconds;
}

/* A short-lived certificate is always near its end, so it counts only in the last part of its life, when its renewal is overdue.
 * `address` is a file or a listener. */
static void check_certificate(void *arg, const char *protocol, const char *address, int64_t not_after)
{
    struct round *r = arg;
    int64_t left_s = not_after - time(NULL), life_s = 0;
    if (left_s >= (int64_t)CERTIFICATE_WARNING_DAYS * DAY_S) return;
    const struct config *config = r->http->params.config;
    const char *file = NULL, *files[] = {address, config->ssl.certfile, config->management_ssl.certfile, config->cluster_ssl.certfile,
                                         config->prometheus_ssl.certfile};
    for (size_t i = 0; i < sizeof files / sizeof *files && !life_s; i++) life_s = lifetime_s(file = files[i], (time_t)not_after);
    if (life_s && left_s > life_s / CERTIFICATE_LIFE_PARTS) return;
    char date[32];
    strftime(date, sizeof date, "%Y-%m-%d %H:%M UTC", gmtime_r(&(time_t){not_after}, &(struct tm){0}));
    round_report(r, (struct condition){FINDING_CERTIFICATE_EXPIRES, .name = slice_str(address), .argument = slice_str(r->node)},
                 "The certificate of %s (%s) on %s %s on %s. Whole days left: %" PRId64 ".", life_s ? file : address, protocol, r->node,
                 left_s < 0 ? "expired" : "expires", date, left_s < 0 ? 0 : left_s / DAY_S);
}

void node_rules_apply(struct round *r)
{
    check_resources(r);
    check_data(r);
    certificates_each(r->http, check_certificate, r);
    if (node_suspended_any(r->http->params.node))
        round_report(r, (struct condition){FINDING_MAINTENANCE, .name = slice_str(r->node), .argument = slice_str("resume_listeners")},
                     "The listeners of %s are suspended, so it accepts no clients.", r->node);
}
