#include "node/runtime/shard/agent.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "node/queue/port/alarms.h"
#include "node/runtime/shard/redundancy.h"
#include "replication/sys/clock.h"
#include "router/members.h"
#include "router/site.h"

unsigned agent_weight(unsigned busy_permille)
{
    unsigned weight = 100 - busy_permille * 75 / 1000;
    return (weight + 4) / 5 * 5;
}

/* "ready" undoes what an operator has set at HAProxy, so it is not ours to say: a drain is a weight of 0. Only the first
 * answers on data of the release that said "drain" take that word back, or HAProxy would remember it for ever. */
static bool takes_back(struct node *n)
{
    return (int64_t)(clock_read_ms(CLOCK_MONOTONIC) / 1000) < node_settings(n)->agent_takes_back_until_s;
}

static void describe(struct node *n, char line[AGENT_LINE_MAX])
{
    const struct node_settings *settings = node_settings(n);
    struct broker *b = shard_broker(node_shard(n, 0));
    if (node_stopping_any(n)) {
        snprintf(line, AGENT_LINE_MAX, node_closes_clients_any(n) ? "up 0%%\n" : "stopped#shutting down\n");
        return;
    }
    if (settings->witness) {
        snprintf(line, AGENT_LINE_MAX, "down#" WITNESS_REFUSAL "\n");
        return;
    }
    if (!node_serving_any(n)) {
        snprintf(line, AGENT_LINE_MAX, "down#joining the cluster\n");
        return;
    }
    if (topology_awaits_upgrade(broker_topology(b))) {
        snprintf(line, AGENT_LINE_MAX, "down#waiting for the upgrade of all nodes\n");
        return;
    }
    if (topology_site(broker_topology(b))->closes_clients) {
        snprintf(line, AGENT_LINE_MAX, "up 0%%\n");
        return;
    }
    if (broker_refuses_clients(b)) {
        snprintf(line, AGENT_LINE_MAX, "down#this site (%s) does not serve clients\n",
                 site_role_name(topology_site(broker_topology(b))->role));
        return;
    }
    if (redundancy_turns_clients_away(node_shard(n, 0)) || node_suspended_any(n)) {
        snprintf(line, AGENT_LINE_MAX, "up%s 0%%\n", takes_back(n) ? " ready" : "");
        return;
    }
    uint32_t group;
    if (broker_misses_leader(b, &group)) {
        const char *why;
        if (shard_refused_by(node_shard(n, 0), &why))
            snprintf(line, AGENT_LINE_MAX, "down#%.*s\n", AGENT_LINE_MAX - 8, why);
        else snprintf(line, AGENT_LINE_MAX, "down#Raft group %u has no known leader\n", group);
        return;
    }
    if (!broker_topology_is_caught_up(b)) { /* it cannot know whether it drains */
        snprintf(line, AGENT_LINE_MAX, "down#catching up with topology changes\n");
        return;
    }
    uint8_t silent = node_cut_off_from_any(n);
    if (silent) {
        snprintf(line, AGENT_LINE_MAX, "down#node %u leads queues and is not responding\n", silent);
        return;
    }
    /* Its clients are served through the other nodes and may stay. */
    if (node_disk_hangs_any(n) || alarms_node_is_aside(b, settings->node)) {
        snprintf(line, AGENT_LINE_MAX, "up 0%%\n");
        return;
    }
    unsigned busy = 0;
    for (uint16_t i = 0; i < settings->shard_count; i++)
        if (shard_busy_any(node_shard(n, i)) > busy) busy = shard_busy_any(node_shard(n, i));
    snprintf(line, AGENT_LINE_MAX, "up%s %u%%\n", takes_back(n) ? " ready" : "", agent_weight(busy));
}

void agent_answer(struct node *n, int fd)
{
    char line[AGENT_LINE_MAX];
    describe(n, line);
    ssize_t sent = send(fd, line, strlen(line), MSG_NOSIGNAL | MSG_DONTWAIT);
    (void)sent; /* a checker that is gone asks again */
    shutdown(fd, SHUT_WR);
    close(fd);
}
