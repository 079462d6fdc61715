#include "replication/link/past.h"

#include <string.h>

void link_past_seen(struct link_past *p, uint32_t epoch, const uint8_t *life)
{
    p->epoch = epoch;
    p->has_life = true;
    memcpy(p->life, life, sizeof p->life);
}

void link_past_lived(struct link_past *p, uint32_t epoch)
{
    if (epoch > p->epoch_min) p->epoch_min = epoch;
}

bool link_past_is_older_copy(const struct link_past *p, uint32_t epoch, const uint8_t *life)
{
    if (epoch < p->epoch_min) return true;
    bool other_process = p->has_life && memcmp(p->life, life, sizeof p->life) != 0;
    return other_process && epoch <= p->epoch;
}
