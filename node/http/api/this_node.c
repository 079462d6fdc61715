/* /api/this-node: which node answered, and whether a load balancer chose it.
 *
 * A command that changes one node asks this first (ha/ctl/client/one_node.py). The caller sees a proxy by comparing
 * `client_port` with its own port. A tunnel always leads to the same node; a proxy that checks the node's health
 * sends its requests elsewhere as soon as the node is drained or stopped. */
#include <microhttpd.h>
#include <netinet/in.h>

#include "base/hash.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/request.h"
#include "node/http/state/audit.h"
#include "node/http/state/majority.h"
#include "replication/sys/clock.h"

enum { HEALTH_CHECK_MEMORY_S = 60, HASH_SHIFT = 32 };

static uint32_t now_s(void)
{
    return (uint32_t)(clock_read_ms(CLOCK_MONOTONIC) / 1000);
}

static uint32_t address_hash(struct request *r)
{
    return (uint32_t)hash_slice(request_actor(r).address);
}

/* HAProxy's checks have no Host header, unlike those of monitoring agents and of the command line tools. */
bool this_node_is_checked_by_balancer(struct request *r)
{
    return !request_header(r, "Host");
}

void this_node_note_health_check(struct request *r)
{
    if (!this_node_is_checked_by_balancer(r)) return;
    uint32_t hash = address_hash(r);
    atomic_store(&r->http->health_checkers[hash % HTTP_HEALTH_CHECKERS], (uint64_t)hash << HASH_SHIFT | now_s());
}

static bool checks_health(struct request *r)
{
    uint32_t hash = address_hash(r);
    uint64_t last = atomic_load(&r->http->health_checkers[hash % HTTP_HEALTH_CHECKERS]);
    return last >> HASH_SHIFT == hash && now_s() - (uint32_t)last <= HEALTH_CHECK_MEMORY_S;
}

/* Returns 0 on the local socket. */
static int client_port(const struct request *r)
{
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    const struct sockaddr *address = info && !r->local ? info->client_addr : NULL;
    if (address && address->sa_family == AF_INET) return ntohs(((const struct sockaddr_in *)address)->sin_port);
    if (address && address->sa_family == AF_INET6) return ntohs(((const struct sockaddr_in6 *)address)->sin6_port);
    return 0;
}

static const char *state_of(const struct node *n)
{
    if (node_stopping_any(n)) return "stopping";
    if (node_is_blank(n)) return node_settings(n)->start_mode == NODE_START_REMOVED ? "removed" : "blank";
    return node_suspended_any(n) ? "suspended" : "running";
}

void api_this_node_get(struct request *r, struct answer *a)
{
    const char *name = node_settings(r->http->params.node)->name;
    answer_json(a, json_pack("{s:o, s:i, s:b, s:s, s:o}", "name", json_slice(slice_str(name)), "client_port",
                             client_port(r), "client_checks_health", checks_health(r), "state",
                             state_of(r->http->params.node), "no_majority", majority_problem(r->http)));
}
