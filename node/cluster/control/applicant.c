#include "node/cluster/control/applicant.h"

#include <stdio.h>

#include "base/check.h"
#include "base/mem.h"

enum { REASON_SIZE = TOPOLOGY_NAME_MAX + ERR_TEXT_SIZE + 160 };

/* Why a cluster is the one to join, from the weakest reason to the strongest. Several clusters can have the same secret. */
enum claim { CLAIM_HEARSAY, CLAIM_CONTACT, CLAIM_MEMBERSHIP, CLAIM_ORDER };

struct contact {
    char address[TOPOLOGY_NAME_MAX + 1];
    uint8_t founder;  /* its number in the list of founders, or 0 */
    bool has_cluster; /* A member was there, and no node without an ID has answered since. */
    bool is_learned;  /* It is dropped when nobody answers there, unless `has_cluster` is set. */
    bool needs_all_founders; /* as of its last reply */
    /* of this round */
    int failure;
    uint8_t verdict;  /* 0 without a reply */
    uint64_t cluster; /* 0 unless a member has replied */
    uint32_t group_count; /* of a cluster that has another number of Raft groups, or 0 */
    enum claim claim;
    uint8_t data_id[MEMBER_DATA_ID_SIZE];
    char reason[ERR_TEXT_SIZE];
};

struct applicant {
    uint32_t group_count; /* after APPLICANT_OTHER_GROUPS */
    struct applicant_params params;
    uint64_t began_ms, waits_since_ms;
    uint64_t running_since_ms; /* A member with this name has been running since then; 0: it is not. */
    uint64_t doubted_ms;       /* when another founder last answered in any other way than "empty" */
    bool is_impostor, commits;
    uint64_t cluster; /* the one to join, or 0 */
    enum claim claim;
    uint64_t founders; /* bits */
    uint8_t own_number;
    struct contact contacts[APPLICANT_CONTACTS_MAX];
    unsigned contact_count, asked_count;
    struct roster empty_founders; /* as the previous round saw them, if they were enough */
    struct admission_reply reply; /* scratch */
    struct admission_reply grant; /* verdict 0: none */
    char reason[REASON_SIZE];
};

static struct contact *add_contact(struct applicant *a, const char *address, bool is_learned)
{
    for (unsigned i = 0; i < a->contact_count; i++)
        if (!strcmp(a->contacts[i].address, address)) return &a->contacts[i];
    if (!*address || a->contact_count == APPLICANT_CONTACTS_MAX) return NULL;
    struct contact *c = &a->contacts[a->contact_count++];
    *c = (struct contact){.is_learned = is_learned};
    snprintf(c->address, sizeof c->address, "%s", address);
    return c;
}

struct applicant *applicant_create(const struct applicant_params *params, uint64_t now_ms)
{
    struct applicant *a = mem_zalloc(sizeof *a);
    a->params = *params;
    a->params.joins_only |= params->request.has_run;
    a->began_ms = a->waits_since_ms = a->doubted_ms = now_ms;
    a->cluster = params->cluster;
    a->claim = params->cluster ? CLAIM_MEMBERSHIP : CLAIM_HEARSAY;
    for (unsigned node = 1; params->founders && node < MEMBERS_MAX; node++) {
        if (!params->founders[node]) continue;
        a->founders |= UINT64_C(1) << node;
        struct contact *c = node == params->request.node ? NULL : add_contact(a, params->founders[node], false);
        if (c) c->founder = (uint8_t)node;
    }
    if (a->founders >> params->request.node & 1) a->own_number = params->request.node;
    snprintf(a->reason, sizeof a->reason, "this node is asking the other nodes whether a cluster exists");
    return a;
}

void applicant_destroy(struct applicant *a)
{
    mem_free(a);
}

void applicant_add_contact(struct applicant *a, const char *address, bool is_member)
{
    struct contact *c = add_contact(a, address, false);
    if (c) c->has_cluster |= is_member;
    if (is_member) a->params.request.is_stray = false;
}

const char *applicant_contact(const struct applicant *a, unsigned index)
{
    CHECK(index < a->contact_count);
    return a->contacts[index].address;
}

uint8_t applicant_own_number(const struct applicant *a)
{
    return a->own_number;
}

const char *applicant_reason(const struct applicant *a)
{
    return a->reason;
}

uint32_t applicant_group_count(const struct applicant *a)
{
    CHECK(a->group_count);
    return a->group_count;
}

const struct admission_reply *applicant_grant(const struct applicant *a)
{
    CHECK(a->grant.node);
    return &a->grant;
}

void applicant_restore_grant(struct applicant *a, struct slice reply)
{
    struct admission_reply *r = &a->reply;
    if (!admission_reply_decode(reply, r) || r->verdict != ADMISSION_GRANTED) return;
    if (!memcmp(r->roster.of[r->node].data_id, a->params.request.data_id, MEMBER_DATA_ID_SIZE)) a->grant = *r;
}

/* --- a round --- */

unsigned applicant_begin_round(struct applicant *a, uint64_t now_ms, struct buf *request)
{
    struct admission_request r = a->params.request;
    uint64_t waited_ms = now_ms - a->waits_since_ms;
    r.commits = a->commits;
    r.is_listed = a->own_number != 0;
    r.founders = a->founders;
    if (a->own_number) r.node = a->own_number;
    r.waited_ms = waited_ms < UINT32_MAX ? (uint32_t)waited_ms : UINT32_MAX;
    admission_request_encode(&r, request);
    unsigned kept = 0;
    a->asked_count = 0;
    for (unsigned i = 0; i < a->contact_count; i++) {
        struct contact c = a->contacts[i];
        if (c.is_learned && c.failure && !c.has_cluster) continue;
        /* Any cluster would admit a node that commits. The contacts that are asked come first. */
        bool is_asked = !a->commits || !a->cluster || c.cluster == a->cluster;
        unsigned at = is_asked ? a->asked_count++ : kept;
        memmove(&a->contacts[at + 1], &a->contacts[at], (kept++ - at) * sizeof c);
        c.failure = c.verdict = 0;
        c.cluster = 0;
        a->contacts[at] = c;
    }
    a->contact_count = kept;
    return a->asked_count;
}

static enum claim claim_of(const struct applicant *a, const struct contact *c, const struct roster *roster)
{
    const char *own = a->params.own_address;
    if (a->params.ordered_address && !strcmp(c->address, a->params.ordered_address)) return CLAIM_ORDER;
    for (unsigned node = 1; own && *own && node < MEMBERS_MAX; node++)
        if (!strcmp(roster->of[node].address, own)) return CLAIM_MEMBERSHIP;
    return c->is_learned ? CLAIM_HEARSAY : CLAIM_CONTACT;
}

static void take_member_reply(struct applicant *a, struct contact *c)
{
    struct admission_reply *reply = &a->reply;
    c->cluster = reply->roster.cluster;
    c->claim = claim_of(a, c, &reply->roster);
    struct roster_entry *sender = &reply->roster.of[reply->sender];
    if (!*sender->address) roster_set_address(sender, c->address);
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (node != reply->sender) add_contact(a, reply->roster.of[node].address, true);
    bool is_own_place = reply->verdict == ADMISSION_FOUNDER && reply->node == a->own_number;
    if (reply->verdict == ADMISSION_GRANTED || is_own_place) a->grant = *reply;
}

void applicant_take_result(struct applicant *a, unsigned index, const struct err *failure, struct slice reply)
{
    CHECK(index < a->asked_count);
    struct contact *c = &a->contacts[index];
    if (failure || !admission_reply_decode(reply, &a->reply)) {
        c->failure = failure ? (int)failure->code : ERR_REFUSED;
        snprintf(c->reason, sizeof c->reason, "%s", failure ? failure->text : "it did not understand the request");
        return;
    }
    c->verdict = a->reply.verdict;
    c->needs_all_founders = a->reply.needs_all_founders;
    c->group_count = a->reply.group_count;
    c->has_cluster = c->verdict >= ADMISSION_NOT_LEADER;
    memcpy(c->data_id, a->reply.sender_data_id, sizeof c->data_id);
    snprintf(c->reason, sizeof c->reason, "%s", a->reply.reason);
    if (c->has_cluster) {
        take_member_reply(a, c);
    } else if (!memcmp(c->data_id, a->params.request.data_id, sizeof c->data_id)) {
        if (!a->own_number) a->own_number = c->founder;
        c->verdict = ADMISSION_NO_MEMBER;
        snprintf(c->reason, sizeof c->reason, "that is this node's own address; check the peer addresses");
    } else if (c->verdict == ADMISSION_EMPTY && (a->reply.founders != a->founders || a->reply.sender != c->founder)) {
        c->verdict = ADMISSION_NO_MEMBER;
        snprintf(c->reason, sizeof c->reason,
                 "it is empty too, but it has another list of founders or another node.id");
    }
}

static const struct contact *find_verdict(const struct applicant *a, uint8_t verdict)
{
    for (unsigned i = 0; i < a->asked_count; i++)
        if (a->contacts[i].verdict == verdict) return &a->contacts[i];
    return NULL;
}

static const struct contact *find_failure(const struct applicant *a, int failure)
{
    for (unsigned i = 0; i < a->asked_count; i++)
        if (a->contacts[i].failure == failure) return &a->contacts[i];
    return NULL;
}

static const struct contact *find_cluster(const struct applicant *a)
{
    for (unsigned i = 0; i < a->contact_count; i++)
        if (a->contacts[i].has_cluster) return &a->contacts[i];
    return NULL;
}

static enum applicant_decision wait_for(struct applicant *a, const char *what, const struct contact *c)
{
    if (c && c->verdict >= ADMISSION_NOT_LEADER) snprintf(a->reason, sizeof a->reason, "%s", c->reason);
    else if (c) snprintf(a->reason, sizeof a->reason, "%s; %s: %s", what, c->address, c->reason);
    else snprintf(a->reason, sizeof a->reason, "%s", what);
    return APPLICANT_WAIT;
}

/* --- founding --- */

static enum applicant_decision found_with(struct applicant *a, const struct roster *founders, uint8_t node)
{
    a->grant.roster = *founders;
    a->grant.node = node;
    return APPLICANT_FOUND;
}

/* A founder that answers in any other way than "empty" may have data, so the timeout begins again. */
static bool has_given_up_on_founders(struct applicant *a, uint64_t now_ms)
{
    for (unsigned i = 0; i < a->asked_count; i++) {
        const struct contact *c = &a->contacts[i];
        bool is_other_founder = c->founder && c->founder != a->own_number;
        if (is_other_founder && c->verdict != ADMISSION_EMPTY && c->failure != ERR_NOT_FOUND) a->doubted_ms = now_ms;
    }
    return a->params.founders_timeout_ms && now_ms >= a->doubted_ms + a->params.founders_timeout_ms;
}

/* Nodes that founded a cluster while one of them was away cannot be told from nodes that have lost their disks while the
 * survivor is away, so every founder must answer. Two equal rounds prove that all of them were empty at the same moment. */
static enum applicant_decision decide_as_founder(struct applicant *a, uint64_t now_ms)
{
    struct roster *empty = &a->reply.roster;
    const struct contact *missing = NULL;
    unsigned present = 1;
    memset(empty, 0, sizeof *empty);
    for (unsigned i = 0; i < a->asked_count; i++) {
        const struct contact *c = &a->contacts[i];
        if (!c->founder || c->founder == a->own_number) continue;
        present += c->verdict == ADMISSION_EMPTY || c->failure == ERR_VERSION;
        if (c->verdict != ADMISSION_EMPTY) {
            if (!missing || missing->failure == ERR_NOT_FOUND) missing = c;
            continue;
        }
        empty->of[c->founder].known = true;
        memcpy(empty->of[c->founder].data_id, c->data_id, sizeof c->data_id);
    }
    unsigned listed = (unsigned)__builtin_popcountll(a->founders);
    bool majority_will_do = a->params.is_new_cluster && now_ms >= a->began_ms + APPLICANT_FOUNDERS_MS;
    majority_will_do |= has_given_up_on_founders(a, now_ms);
    majority_will_do &= !a->params.needs_all_founders;
    for (unsigned i = 0; i < a->asked_count; i++)
        majority_will_do &= a->contacts[i].verdict != ADMISSION_EMPTY || !a->contacts[i].needs_all_founders;
    bool is_enough = a->own_number && (majority_will_do ? present > listed / 2 : !missing && present == listed);
    if (!is_enough) {
        if (!a->own_number && !missing)
            return wait_for(a, "no address in cluster.peers leads to this node; set node.id", NULL);
        return wait_for(a, "this node is empty, and founds a cluster only when all founders are running and empty",
                        missing);
    }
    empty->of[a->own_number].known = true;
    memcpy(empty->of[a->own_number].data_id, a->params.request.data_id, MEMBER_DATA_ID_SIZE);
    bool is_same = true;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        is_same &= !memcmp(empty->of[node].data_id, a->empty_founders.of[node].data_id, MEMBER_DATA_ID_SIZE);
    a->empty_founders = *empty;
    return is_same ? found_with(a, empty, a->own_number) : APPLICANT_ASK_AGAIN;
}

/* node.id used to default to 1, and not every host can reach itself under its listed address. */
static void assume_first_place(struct applicant *a, uint64_t now_ms)
{
    if (a->own_number || now_ms < a->began_ms + APPLICANT_LISTEN_MS) return;
    bool is_first = a->founders >> 1 & 1;
    for (unsigned i = 0; i < a->asked_count; i++) {
        const struct contact *c = &a->contacts[i];
        if (c->founder) is_first &= c->founder == 1 ? c->failure == ERR_NOT_FOUND : c->verdict != 0;
    }
    if (is_first) a->own_number = 1;
}

/* --- joining --- */

/* A member's address can lead to another cluster, for example to a node that has lost its disk and started alone. */
static void choose_cluster(struct applicant *a)
{
    bool has_answered = false;
    for (unsigned i = 0; i < a->asked_count; i++) has_answered |= a->cluster && a->contacts[i].cluster == a->cluster;
    for (unsigned i = 0; i < a->asked_count; i++) {
        const struct contact *c = &a->contacts[i];
        if (!c->cluster || c->claim < a->claim || (c->claim == a->claim && has_answered)) continue;
        if (a->cluster && c->claim == CLAIM_HEARSAY) continue;
        a->cluster = c->cluster;
        a->claim = c->claim;
        has_answered = true;
    }
    for (unsigned i = 0; i < a->asked_count; i++) {
        struct contact *c = &a->contacts[i];
        if (!c->cluster || c->cluster == a->cluster) continue;
        c->verdict = ADMISSION_NO_MEMBER;
        snprintf(c->reason, sizeof c->reason, "it belongs to another cluster");
    }
}

/* A process that has seen the member running for a long time was started by mistake. It must not take over when the
 * member restarts later. */
static enum applicant_decision wait_for_namesake(struct applicant *a, const struct contact *c, uint64_t now_ms)
{
    if (!a->running_since_ms) a->running_since_ms = now_ms;
    a->waits_since_ms = now_ms;
    a->is_impostor = now_ms >= a->running_since_ms + APPLICANT_IMPOSTOR_MS;
    snprintf(a->reason, sizeof a->reason, "%s; %s", c->reason,
             a->is_impostor ? "this process will not replace it: stop this process, and check node.name"
                            : "this node does not replace a running member");
    return APPLICANT_WAIT;
}

static enum applicant_decision decide_as_joiner(struct applicant *a, bool committed)
{
    const struct contact *c = find_verdict(a, ADMISSION_ELIGIBLE);
    a->commits = c != NULL;
    if (c && !committed) return APPLICANT_ASK_AGAIN;
    if (!c) c = find_verdict(a, ADMISSION_REFUSED);
    if (c && c->group_count && a->params.adopts_groups) {
        a->group_count = c->group_count;
        return APPLICANT_OTHER_GROUPS;
    }
    if (!c) c = find_verdict(a, ADMISSION_WAIT);
    if (!c) c = find_failure(a, ERR_VERSION);
    if (c) return wait_for(a, "", c);
    c = find_verdict(a, ADMISSION_NOT_LEADER);
    if (!c) c = find_failure(a, ERR_REFUSED);
    if (!c) c = find_cluster(a);
    if (!c && a->asked_count) c = a->contacts;
    return wait_for(a, "no member of the cluster has admitted this node", c);
}

enum applicant_decision applicant_decide(struct applicant *a, uint64_t now_ms)
{
    bool committed = a->commits;
    a->commits = false;
    if (a->grant.verdict) return a->grant.verdict == ADMISSION_GRANTED ? APPLICANT_JOIN : APPLICANT_FOUND;
    if (a->is_impostor) return APPLICANT_WAIT;
    choose_cluster(a);
    if (find_verdict(a, ADMISSION_REMOVED)) return APPLICANT_NEW_DATA_ID;
    const struct contact *running = find_verdict(a, ADMISSION_RUNNING);
    if (running) return wait_for_namesake(a, running, now_ms);
    a->running_since_ms = 0;
    assume_first_place(a, now_ms);
    if (a->params.joins_only || find_cluster(a)) return decide_as_joiner(a, committed);
    /* The cluster may have grown beyond its founders, and the later members will dial this node then. */
    if (!a->params.is_new_cluster && now_ms < a->began_ms + APPLICANT_LISTEN_MS) return APPLICANT_WAIT;
    if (a->founders) return decide_as_founder(a, now_ms);
    return found_with(a, &a->empty_founders, a->params.request.node ? a->params.request.node : 1);
}

void applicant_answer(const struct applicant *a, struct slice request, const char *address, struct buf *reply)
{
    struct admission_request other;
    if (!admission_request_decode(request, address, &other)) return;
    struct admission_reply *r = mem_zalloc(sizeof *r);
    bool is_second_witness = other.is_witness && a->params.request.is_witness &&
                             memcmp(other.data_id, a->params.request.data_id, sizeof other.data_id) != 0;
    bool seed_differs = other.seed && a->params.request.seed && other.seed != a->params.request.seed;
    const char *obstacle = other.group_count != a->params.request.group_count            ? "cluster.groups differs"
                           : !admission_founds_alike(&other, a->params.request.replicas) ? "cluster.replicas differs"
                           : is_second_witness         ? "it is a witness too, and a cluster can have only one"
                           : a->params.request.has_run ? "it has data that it cannot use"
                           : a->params.joins_only || find_cluster(a) ? "it is waiting to join a cluster"
                           : seed_differs ? "default_user, its password, tags or permissions, or default_vhost differs"
                           : !a->own_number ? "it is still starting"
                                            : NULL;
    r->verdict = obstacle ? ADMISSION_NO_MEMBER : ADMISSION_EMPTY;
    r->sender = a->own_number;
    r->founders = a->founders;
    r->needs_all_founders = a->params.needs_all_founders;
    memcpy(r->sender_data_id, a->params.request.data_id, sizeof r->sender_data_id);
    snprintf(r->reason, sizeof r->reason, "%s", obstacle ? obstacle : "it is empty too");
    admission_reply_encode(r, reply);
    mem_free(r);
}
