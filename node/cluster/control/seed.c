/* A new cluster is set up once: its meta leader proposes what it starts with, and whoever comes second is refused. */
#include "node/cluster/control/control_internal.h"
#include "node/queue/port/connections.h"

static void seeded(void *arg, const struct broker_changed *changed)
{
    struct broker *b = arg;
    (void)changed; /* one without an answer is proposed again by the next tick of whoever leads then */
    b->seeding = false;
}

void seed_tick(struct broker *b)
{
    if (!control_is_here(b) || b->seeding || !b->io->seed || registry_is_seeded(b->params.topology)) return;
    /* Nobody can log in before the seed, so no client meets a cluster without a feature level. */
    if (b->membership && !topology_level(b->params.topology)) return;
    struct buf items = {0};
    b->io->seed(b->io->self, &items);
    struct topology_command command = registry_seed_command(buf_slice(&items));
    b->seeding = true;
    broker_change(b, &command, seeded, b);
    buf_close(&items);
}
