/* The requests about ACLs, quotas and reassignments. They get the responses of a Kafka broker that has none of these.
 * MirrorMaker 2, for example, continues only after SECURITY_DISABLED. No response reveals anything. */
#include "node/protocols/kafka/session/admin.h"

static const char no_acls[] = "Warren has no ACLs; use warrenctl set_permissions";

enum kafka_progress kafka_describe_acls(struct kafka_session *s, struct kafka_request *r)
{
    struct kafka_empty_listing response = {.error = KAFKA_SECURITY_DISABLED, .error_message = slice_str(no_acls)};
    return kafka_respond(s, r, &response);
}

enum kafka_progress kafka_change_acls(struct kafka_session *s, struct kafka_request *r)
{
    struct kafka_change_acls_response response = {0};
    KAFKA_ALLOC(&r->arena, response.results, r->body.change_acls.acls.count);
    for (uint32_t i = 0; i < response.results.count; i++)
        response.results.items[i] =
            (struct kafka_acl_result){.error = KAFKA_SECURITY_DISABLED, .error_message = slice_str(no_acls)};
    return kafka_respond(s, r, &response);
}

enum kafka_progress kafka_list_nothing(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_respond(s, r, &(struct kafka_empty_listing){0});
}
