/* A shard's links to other nodes: how they are opened, and where what comes by them goes. */
#include "node/runtime/shard/shard_internal.h"

#include "node/runtime/shard/copied_data.h"
#include "router/members.h"

static void on_up(void *self, uint8_t node, uint32_t epoch, const char *name)
{
    struct shard *s = self;
    if (s->id == 0)
        logger_printf(s->settings->logger, LOG_INFO, s->id, "link up node=%u name=%s epoch=%u encrypted=%s", node, name,
                      epoch, link_is_encrypted(s->links, node) ? "yes" : "no");
    mem_free(s->peer_names[node & 63]);
    s->peer_names[node & 63] = mem_strdup(name);
    engine_node_role(s->engine, node, link_peer_is_witness(s->links, node));
    lines_follow(s, node);
    engine_node_up(s->engine, node, epoch);
    alarm_node_up(s, node);
    turn_soon(s);
}

static void on_down(void *self, uint8_t node, bool dead)
{
    struct shard *s = self;
    if (s->phase >= SHARD_CLOSING) return;
    if (s->id == 0)
        logger_printf(s->settings->logger, LOG_WARN, s->id, "link down node=%u dead=%s", node,
                      dead ? "yes" : "unknown");
    engine_node_down(s->engine, node, dead);
    alarm_node_down(s, node);
    question_node_down(s, node);
    turn_soon(s);
}

static void on_frame(void *self, uint8_t node, uint8_t type, struct blob *blob, uint32_t offset, uint32_t size)
{
    struct shard *s = self;
    if (s->phase >= SHARD_CLOSING) return;
    if (type == LINK_FRAME_QUESTION || type == LINK_FRAME_ANSWER)
        question_frame(s, node, type, slice_of(blob->data + offset, size));
    else if (type == LINK_FRAME_ALARM && size) alarm_heard(s, node, slice_of(blob->data + offset, size));
    else if (type == LINK_FRAME_ADDRESS) copied_data_address_frame(s, node, slice_of(blob->data + offset, size));
    else engine_frame(s->engine, node, type, blob, offset, size);
}

static void on_coming(void *self, uint8_t node, uint8_t type, struct slice begun)
{
    struct shard *s = self;
    if (s->phase < SHARD_CLOSING) engine_coming(s->engine, node, type, begun);
}

static void on_address(void *self, uint8_t node, const char *address)
{
    struct shard *s = self;
    if (s->id == 0)
        logger_printf(s->settings->logger, LOG_INFO, s->id, "link address_learnt node=%u address=%s", node, address);
}

static void on_links_closed(void *self)
{
    struct shard *s = self;
    s->links_closed = true;
    s->links = NULL; /* it frees itself */
    turn_soon(s);
}

void carrier_link_params(struct shard *s, struct link_params *params)
{
    const struct node_settings *settings = s->settings;
    *params = (struct link_params){
        .loop = &s->loop,
        .node = settings->node,
        .generation = settings->generation,
        .epoch = s->epoch,
        .shard = s->id,
        .shard_count = settings->shard_count,
        .group_count = settings->placement.group_count,
        .node_name = settings->name,
        .listen_address = settings->cluster_address,
        .data_id = settings->data_id,
        .level = LEVEL_NOW,
        .oldest_level = LEVEL_OLDEST_PEER,
        .witness = settings->witness,
        .joins = settings->join[0] != NULL,
        .tokens = settings->tokens,
        .secret = settings->secret,
        .secret_size = settings->secret_size,
        .old_secret = settings->old_secret,
        .tls_listener = settings->link_listener_tls,
        .tls_dialler = settings->link_dialler_tls,
        .encryption = settings->link_encryption,
        .foreground = node_foreground(s->node),
        .bulk_memory = engine_bulk_memory(s->engine),
        .self = s,
        .up = on_up,
        .down = on_down,
        .frame = on_frame,
        .coming = on_coming,
        .address = on_address,
        .note = shard_note,
        .closed = on_links_closed,
    };
}

int carrier_open_links(struct shard *s, struct err *err)
{
    const struct node_settings *settings = s->settings;
    struct link_params params;
    if (!settings->cluster_listen) return 0;
    carrier_link_params(s, &params);
    int code = link_open(&s->links, &params, err);
    return code ? code : membership_find_peers(s, err);
}
