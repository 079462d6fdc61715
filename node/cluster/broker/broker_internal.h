/* Inside the broker: what its files share. Not for other rooms. */
#ifndef WARREN_NODE_BROKER_BROKER_INTERNAL_H
#define WARREN_NODE_BROKER_BROKER_INTERNAL_H

#include "base/mem.h"
#include "node/cluster/broker/broker.h"
#include "node/queue/port/port.h"

/* broker_mail.c */
void broker_take_read(struct broker *b, struct mail *m); /* MAIL_READ on the group's shard; moves */

/* leaders.c */
void leaders_set(struct broker *b, uint32_t group, uint8_t node, uint64_t term);
void leaders_announce(struct broker *b, uint8_t node); /* tells a node which groups this one leads */
void leaders_heard(struct broker *b, struct mail *m);

/* voters.c */
void voters_turn(struct broker *b);
void voters_announce(struct broker *b, uint32_t group, uint8_t node); /* Call it after a MAIL_LEADER to that node. */
void voters_heard(struct broker *b, const struct mail *m, bool from_sibling);

/* leader_search.c; both borrow the mail */
void leader_search_query(struct broker *b, const struct mail *m);
void leader_search_reply(struct broker *b, const struct mail *m, bool from_sibling);

/* meta_silence.c */
void meta_silence_turn(struct broker *b); /* suspends the node's queues if the meta group's leader has fallen silent */
uint64_t meta_silence_deadline_ms(const struct broker *b); /* UINT64_MAX: none */

/* topology_spread.c */
void topology_spread_turn(struct broker *b);  /* tells of what this shard has, once its queues go by it */
void topology_spread_again(struct broker *b); /* the meta leader may not have heard it */
void topology_spread_mail(struct broker *b, struct mail *m);

#endif
