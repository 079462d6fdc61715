#include "tests/sim/links/scenario.h"

const char *scenario_fault_name(enum link_fault fault)
{
    static const char *const names[LINK_FAULT_COUNT] = {
        "slow-wan", "cut-wan", "silent-wan",   "half-open",      "pause",
        "removal",  "edit",    "link-restart", "binding-change", "source-recreated"};
    return names[fault];
}

static void print_number(FILE *out, const char *name, unsigned value)
{
    if (value) fprintf(out, " %s=%u", name, value);
}

static void print_flag(FILE *out, const char *name, bool is_set)
{
    if (is_set) fprintf(out, " %s", name);
}

static void print_cluster(const struct plan *cluster, unsigned site, FILE *out)
{
    fprintf(out, "  site %c: nodes=%u replicas=%u groups=%u shards=%u publish-timeout=%u", site_letter(site),
            cluster->nodes, cluster->replicas, cluster->groups, cluster->shards, cluster->bounds.publish_timeout_ms);
    fprintf(out, " faults:");
    for (enum fault fault = 0; fault < FAULT_COUNT; fault++)
        print_flag(out, plan_fault_name(fault), cluster->faults[fault]);
    fprintf(out, "\n");
}

static void print_place(const struct place *p, FILE *out)
{
    static const char *const kinds[] = {"queue", "stream", "fanout exchange", "direct exchange", "topic exchange"};
    fprintf(out, "  %c/%s: %s", site_letter(p->site), p->name, kinds[p->kind]);
    print_number(out, "max-length", p->max_length);
    print_flag(out, "drop-head", p->drops_head);
    print_number(out, "delivery-limit", p->delivery_limit);
    print_flag(out, "refuses-large", p->refuses_large);
    print_flag(out, "consumer-timeout", p->has_timeout);
    print_flag(out, "single-active-consumer", p->has_single_consumer);
    print_flag(out, "deduplication", p->deduplicates);
    print_flag(out, "consumer:", p->consumption != CONSUME_NEVER);
    print_flag(out, "at-end", p->consumption == CONSUME_AT_END);
    print_number(out, "prefetch", p->prefetch);
    print_number(out, "ack-gap", p->ack_gap_ms);
    print_flag(out, "stalls", p->consumer_stalls);
    print_flag(out, "leaves", p->consumer_leaves);
    fprintf(out, "\n");
}

static void print_edge(const struct scenario *s, unsigned edge, FILE *out)
{
    const struct edge *r = &s->edges[edge];
    const struct place *from = &s->places[r->from], *to = &s->places[r->to];
    fprintf(out, "  %c/%s -> %c/%s: ", site_letter(from->site), from->name, site_letter(to->site), to->name);
    if (r->kind == EDGE_BINDING) fprintf(out, "binding");
    else fprintf(out, "%s link%u in %c", r->kind == EDGE_SHOVEL ? "shovel" : "federation", edge, site_letter(r->site));
    if (r->key != NONE) fprintf(out, " key=%s", key_name(r->key));
    print_flag(out, "routed-by-key", r->kind == EDGE_SHOVEL && (to->kind == PLACE_DIRECT || to->kind == PLACE_TOPIC));
    print_flag(out, "on-publish", r->ack_mode == ACK_ON_PUBLISH);
    print_flag(out, "no-ack", r->ack_mode == ACK_NEVER);
    print_number(out, "prefetch", r->prefetch);
    print_number(out, "reconnect-delay", r->reconnect_s);
    print_number(out, "heartbeat", r->heartbeat_s);
    print_number(out, "rate-limit", r->rate);
    print_number(out, "delete-after", r->delete_after);
    print_flag(out, "forward-headers", r->adds_headers);
    print_flag(out, "add-deduplication", r->adds_keys);
    print_flag(out, "preserve", r->preserves);
    print_flag(out, "await-consumer", r->awaits_consumer);
    print_flag(out, "from-amqp10", r->from_amqp10);
    print_flag(out, "to-amqp10", r->to_amqp10);
    print_flag(out, "upstream-set", r->is_in_set);
    fprintf(out, "\n");
}

static void print_source(const struct scenario *s, unsigned number, FILE *out)
{
    const struct source *source = &s->sources[number];
    const struct place *p = &s->places[source->place];
    fprintf(out, "  publisher %u -> %c/%s: gap=%u", number, site_letter(p->site), p->name, source->gap_ms);
    if (place_is_exchange(p)) fprintf(out, " key=%s", key_name((int)source->key));
    print_number(out, "burst", source->burst);
    print_number(out, "flood", source->flood);
    print_number(out, "padded-percent", source->padded_percent);
    print_number(out, "large-percent", source->large_percent);
    print_flag(out, "sequences", source->has_sequence);
    fprintf(out, "\n");
}

void scenario_print(const struct scenario *s, FILE *out)
{
    for (unsigned site = 0; site < s->site_count; site++) print_cluster(&s->clusters[site], site, out);
    fprintf(out, "  wan: delay=%u bytes-per-ms=%u socket-buffer=%u body=%u large=%u", s->wan_delay_ms,
            s->wan_bytes_per_ms, s->socket_buffer_bytes, s->body_bytes, s->large_bytes);
    print_number(out, "files-watermark", s->watermark_bytes);
    print_number(out, "bad-read-percent", s->bad_read_percent);
    print_flag(out, "same-cluster-names", s->same_names);
    fprintf(out, " faults:");
    for (enum link_fault fault = 0; fault < LINK_FAULT_COUNT; fault++)
        print_flag(out, scenario_fault_name(fault), s->faults[fault]);
    fprintf(out, "\n");
    for (unsigned i = 0; i < s->place_count; i++) print_place(&s->places[i], out);
    for (unsigned i = 0; i < s->edge_count; i++) print_edge(s, i, out);
    for (unsigned i = 0; i < s->source_count; i++) print_source(s, i, out);
}
