/* What a node without an ID decides, from the replies of other applicants and of scripted members. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/cluster/control/applicant.h"

enum { NODES = 4, FOUNDERS = 3, GROUPS = 5, LONG_MS = 3600000 };

static const char *const founders[MEMBERS_MAX] = {NULL, "1:1", "2:1", "3:1"};

/* What is at each address: an applicant, a member that gives `verdict`, an old version, or nothing. */
static struct place {
    struct applicant *applicant;
    uint64_t cluster;
    const char *lists; /* the address of another member */
    uint8_t verdict;
    bool is_old;
    bool got_commit;
} places[NODES + 1];
static uint64_t now_ms;
static uint8_t disks;
static bool has_committed;

static void stop(uint8_t node)
{
    applicant_destroy(places[node].applicant);
    places[node] = (struct place){0};
}

static int clear(void **state)
{
    (void)state;
    for (unsigned node = 1; node <= NODES; node++) stop((uint8_t)node);
    has_committed = false;
    return 0;
}

static struct applicant *start_with(uint8_t node, struct applicant_params params)
{
    params.request.level = LEVEL_NOW;
    params.request.group_count = GROUPS;
    params.request.data_id[0] = ++disks;
    params.request.name[0] = (char)('0' + node);
    stop(node);
    return places[node].applicant = applicant_create(&params, now_ms);
}

static void start_founder(uint8_t node)
{
    start_with(node, (struct applicant_params){.request.node = node, .founders = founders});
}

static void answer_as_member(uint8_t node, struct slice bytes, struct buf *out)
{
    static struct admission_reply reply;
    struct admission_request request;
    assert_true(admission_request_decode(bytes, "x:1", &request));
    has_committed |= request.commits;
    reply.verdict = places[node].verdict;
    reply.sender = node;
    places[node].got_commit |= request.commits;
    reply.roster.cluster = places[node].cluster;
    reply.roster.of[NODES + 1].known = places[node].lists != NULL;
    roster_set_address(&reply.roster.of[NODES + 1], places[node].lists ? places[node].lists : "");
    admission_reply_encode(&reply, out);
}

static enum applicant_decision round_of(uint8_t node)
{
    struct applicant *a = places[node].applicant;
    struct buf request = {0};
    unsigned count = applicant_begin_round(a, now_ms, &request);
    for (unsigned i = 0; i < count; i++) {
        uint8_t other = (uint8_t)(applicant_contact(a, i)[0] - '0');
        struct buf reply = {0};
        struct err failure = {.code = places[other].is_old ? ERR_VERSION : ERR_NOT_FOUND};
        if (places[other].applicant) applicant_answer(places[other].applicant, buf_slice(&request), "x:1", &reply);
        else if (places[other].verdict) answer_as_member(other, buf_slice(&request), &reply);
        applicant_take_result(a, i, reply.size ? NULL : &failure, buf_slice(&reply));
        buf_close(&reply);
    }
    buf_close(&request);
    return applicant_decide(a, now_ms);
}

static void assert_waits(uint8_t node)
{
    for (int i = 0; i < 3; i++, now_ms += LONG_MS) assert_int_equal(round_of(node), APPLICANT_WAIT);
}

static void founding_needs_two_rounds_with_the_same_empty_founders(void **state)
{
    (void)state;
    start_founder(1);
    start_founder(2);
    assert_waits(1);
    start_founder(3);
    assert_int_equal(round_of(1), APPLICANT_ASK_AGAIN);
    start_founder(3); /* It may have run in between. */
    assert_int_equal(round_of(1), APPLICANT_ASK_AGAIN);
    assert_int_equal(round_of(1), APPLICANT_FOUND);
    assert_int_equal(applicant_grant(places[1].applicant)->roster.of[3].data_id[0], disks);
}

static void nobody_founds_beside_damaged_data_or_an_old_version(void **state)
{
    (void)state;
    start_founder(1);
    start_founder(2);
    start_with(3, (struct applicant_params){.request = {.node = 3, .has_run = true}, .founders = founders});
    assert_waits(1);
    assert_waits(3);
    stop(3);
    places[3].is_old = true;
    assert_waits(1);
    start_with(1, (struct applicant_params){.request.node = 1, .founders = founders, .is_new_cluster = true});
    now_ms += LONG_MS;
    assert_int_equal(round_of(1), APPLICANT_ASK_AGAIN);
    assert_int_equal(round_of(1), APPLICANT_FOUND);
}

static void a_timeout_lets_a_majority_found_only_beside_an_unreachable_founder(void **state)
{
    (void)state;
    start_with(1, (struct applicant_params){.request.node = 1, .founders = founders, .founders_timeout_ms = 30000});
    start_founder(2);
    now_ms += 29999;
    assert_int_equal(round_of(1), APPLICANT_WAIT);
    start_with(3, (struct applicant_params){.request = {.node = 3, .has_run = true}, .founders = founders});
    assert_waits(1);
    assert_int_equal(round_of(1), APPLICANT_WAIT);
    stop(3);
    now_ms += 29999; /* The timeout counts from its last answer. */
    assert_int_equal(round_of(1), APPLICANT_WAIT);
    now_ms += 1;
    assert_int_equal(round_of(1), APPLICANT_ASK_AGAIN);
    assert_int_equal(round_of(1), APPLICANT_FOUND);
}

static void one_founder_can_insist_on_all_founders(void **state)
{
    (void)state;
    start_with(1, (struct applicant_params){.request.node = 1, .founders = founders, .is_new_cluster = true});
    start_with(2, (struct applicant_params){.request.node = 2, .founders = founders, .needs_all_founders = true});
    assert_waits(1);
    start_founder(3);
    assert_int_equal(round_of(1), APPLICANT_ASK_AGAIN);
    assert_int_equal(round_of(1), APPLICANT_FOUND);
}

static void a_member_that_was_seen_once_prevents_founding_until_it_is_empty(void **state)
{
    (void)state;
    for (unsigned node = 1; node <= FOUNDERS; node++) start_founder((uint8_t)node);
    applicant_add_contact(places[1].applicant, "4:1", true);
    assert_waits(1);
    assert_waits(2);
    start_with(4, (struct applicant_params){.joins_only = true});
    assert_int_equal(round_of(1), APPLICANT_ASK_AGAIN);
    assert_int_equal(round_of(1), APPLICANT_FOUND);
}

static void founders_listen_for_later_members_before_they_found(void **state)
{
    (void)state;
    for (unsigned node = 1; node <= FOUNDERS; node++) start_founder((uint8_t)node);
    now_ms += APPLICANT_LISTEN_MS - 1;
    assert_int_equal(round_of(1), APPLICANT_WAIT);
    now_ms++;
    assert_int_equal(round_of(1), APPLICANT_ASK_AGAIN);
    assert_int_equal(round_of(1), APPLICANT_FOUND);
}

static void founders_with_different_lists_wait(void **state)
{
    (void)state;
    static const char *const shorter[MEMBERS_MAX] = {NULL, "1:1", "2:1"};
    start_founder(1);
    start_with(2, (struct applicant_params){.request.node = 2, .founders = shorter});
    start_founder(3);
    assert_waits(1);
    assert_waits(2);
}

static void a_namesake_gives_up_for_good(void **state)
{
    (void)state;
    start_founder(1);
    places[2].verdict = ADMISSION_ELIGIBLE; /* The leader is cut off from the member, which node 3 still sees. */
    places[3].verdict = ADMISSION_RUNNING;
    assert_waits(1);
    places[3].verdict = ADMISSION_NOT_LEADER;
    assert_waits(1);
    assert_false(has_committed);
    start_founder(1);
    assert_int_equal(round_of(1), APPLICANT_ASK_AGAIN);
    round_of(1);
    assert_true(has_committed);
}

static void nobody_joins_a_cluster_of_an_older_release(void **state)
{
    (void)state;
    places[2].is_old = true;
    applicant_add_contact(start_with(4, (struct applicant_params){.joins_only = true}), "2:1", false);
    assert_waits(4);
    applicant_add_contact(start_with(4, (struct applicant_params){.request.node = 4, .joins_only = true}), "2:1",
                          false);
    assert_waits(4);
}

static void a_cluster_at_a_members_address_is_not_joined(void **state)
{
    (void)state;
    places[1] = (struct place){.verdict = ADMISSION_ELIGIBLE, .cluster = 11};
    places[2] = (struct place){.verdict = ADMISSION_NOT_LEADER, .cluster = 21, .lists = "1:1"};
    applicant_add_contact(start_with(4, (struct applicant_params){0}), "2:1", true);
    assert_waits(4);
    places[2].verdict = 0;
    assert_waits(4);
    places[2].verdict = ADMISSION_ELIGIBLE;
    assert_int_equal(round_of(4), APPLICANT_ASK_AGAIN);
    round_of(4);
    assert_true(places[2].got_commit && !places[1].got_commit);
}

static void damaged_data_waits_for_its_own_cluster(void **state)
{
    (void)state;
    places[1] = (struct place){.verdict = ADMISSION_ELIGIBLE, .cluster = 11};
    applicant_add_contact(start_with(4, (struct applicant_params){.request.has_run = true, .cluster = 21}), "1:1",
                          false);
    assert_waits(4);
}

static void an_order_outranks_a_membership_which_outranks_a_contact(void **state)
{
    (void)state;
    for (int is_ordered = 0; is_ordered < 2; is_ordered++) {
        places[1] = (struct place){.verdict = ADMISSION_ELIGIBLE, .cluster = 11};
        places[2] = (struct place){.verdict = ADMISSION_ELIGIBLE, .cluster = 21, .lists = "4:1"};
        start_with(4, (struct applicant_params){
                          .founders = founders, .own_address = "4:1", .ordered_address = is_ordered ? "1:1" : NULL});
        assert_int_equal(round_of(4), APPLICANT_ASK_AGAIN);
        round_of(4);
        assert_int_equal(places[1].got_commit, is_ordered);
        assert_int_equal(places[2].got_commit, !is_ordered);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(founding_needs_two_rounds_with_the_same_empty_founders, clear),
        cmocka_unit_test_teardown(nobody_founds_beside_damaged_data_or_an_old_version, clear),
        cmocka_unit_test_teardown(a_timeout_lets_a_majority_found_only_beside_an_unreachable_founder, clear),
        cmocka_unit_test_teardown(one_founder_can_insist_on_all_founders, clear),
        cmocka_unit_test_teardown(a_member_that_was_seen_once_prevents_founding_until_it_is_empty, clear),
        cmocka_unit_test_teardown(founders_listen_for_later_members_before_they_found, clear),
        cmocka_unit_test_teardown(founders_with_different_lists_wait, clear),
        cmocka_unit_test_teardown(a_namesake_gives_up_for_good, clear),
        cmocka_unit_test_teardown(nobody_joins_a_cluster_of_an_older_release, clear),
        cmocka_unit_test_teardown(a_cluster_at_a_members_address_is_not_joined, clear),
        cmocka_unit_test_teardown(damaged_data_waits_for_its_own_cluster, clear),
        cmocka_unit_test_teardown(an_order_outranks_a_membership_which_outranks_a_contact, clear),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
