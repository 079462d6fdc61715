// room: node_cluster_control
/* Admission requests and replies, as a node without an ID receives them. */
#include "base/check.h"
#include "node/cluster/control/applicant.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const founders[MEMBERS_MAX] = {NULL, "a:1", "b:1"};
    static struct admission_reply reply;
    struct applicant_params params = {.request = {.node = 1, .group_count = 5, .data_id = {1}, .name = "a"},
                                      .founders = founders};
    struct applicant *a = applicant_create(&params, 0);
    struct buf bytes = {0};
    applicant_answer(a, slice_of(data, size), "b:1", &bytes);
    CHECK(!bytes.size || admission_reply_decode(buf_slice(&bytes), &reply));
    for (uint64_t round = 0; round < 2; round++) {
        unsigned count = applicant_begin_round(a, round, &bytes);
        for (unsigned i = 0; i < count; i++) applicant_take_result(a, i, NULL, slice_of(data, size));
        enum applicant_decision decision = applicant_decide(a, round);
        if (decision == APPLICANT_JOIN || decision == APPLICANT_FOUND) CHECK(applicant_grant(a)->node < MEMBERS_MAX);
    }
    buf_close(&bytes);
    applicant_destroy(a);
    return 0;
}
