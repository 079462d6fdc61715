/* Where mail goes: to this shard's groups and ports, to a sibling by ring, to another node by link. */
#include "node/queue/mail/post.h"

#include "base/log_format.h"

#include <stdarg.h>

void broker_send_mail(struct broker *b, uint8_t node, struct mail *m)
{
    struct buf head = {0};
    m->shard = b->params.shard;
    struct part rest = mail_encode(m, &head);
    b->io->send(b->io->self, node, buf_slice(&head), &rest, rest.blob ? 1 : 0);
    buf_close(&head);
    mail_destroy(m);
}

void broker_post_to_group(struct broker *b, struct mail *m)
{
    struct leader leader = b->leaders[m->group];
    m->term = leader.term;
    m->node = b->params.node;
    m->shard = b->params.shard;
    uint16_t shard = shard_of_group(b, m->group);
    if (!leader.node) mail_destroy(m);
    else if (shard != b->params.shard) b->io->post(b->io->self, shard, m);
    else if (leader.node != b->params.node) broker_send_mail(b, leader.node, m);
    else b->take_for_group(b, m);
}

void broker_post_read(struct broker *b, struct mail *m)
{
    uint16_t shard = shard_of_group(b, m->group);
    m->avoids_own_disk = b->disk_stalled; /* The group's shard may take this mail before it learns of the stall. */
    m->node = b->params.node;
    m->shard = b->params.shard;
    if (shard != b->params.shard) b->io->post(b->io->self, shard, m);
    else b->take_for_group(b, m);
}

uint8_t broker_leader(const struct broker *b, uint32_t group)
{
    return group < b->params.group_count ? b->leaders[group].node : 0;
}

bool broker_group_is_led(const struct broker *b, uint32_t group)
{
    const struct leader *l = &b->leaders[group];
    return l->node || (l->lost_ms && b->now_ms < l->lost_ms + BROKER_ELECTION_MS);
}

struct topology *broker_topology(struct broker *b)
{
    return b->params.topology;
}

void broker_note(struct broker *b, int level, const char *format, ...)
{
    char line[512];
    va_list arguments;
    va_start(arguments, format);
    log_vformat(line, sizeof line, format, arguments);
    va_end(arguments);
    b->io->note(b->io->self, level, line);
}
