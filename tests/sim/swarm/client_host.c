#include "tests/sim/swarm/client_host.h"

#include "node/runtime/shard/client_memory.h"
#include "node/runtime/shard/shard_internal.h"

struct node {
    struct shard shard;
    struct node_settings settings;
    struct client_budgets *budgets;
    const struct world *w;
    uv_loop_t loop; /* It takes the wake-ups, which nobody needs: every client is polled each millisecond. */
};

static void ignore_wake_up(void *self)
{
    (void)self;
}

struct shard *client_host_create(const struct sim_shard *shard, uint64_t watermark)
{
    struct node *n = mem_zalloc(sizeof *n);
    n->settings.shard_count = 1;
    n->settings.memory_limit = watermark;
    n->budgets = client_budgets_create(&n->settings);
    n->w = shard->node->w;
    n->shard.node = n;
    n->shard.settings = &n->settings;
    n->shard.engine = shard->engine;
    CHECK(!uv_loop_init(&n->loop));
    wake_open(&n->shard.wake, &n->loop, ignore_wake_up, n);
    return &n->shard;
}

void client_host_destroy(struct shard *host)
{
    struct node *n = host->node;
    wake_end(&host->wake, NULL);
    uv_run(&n->loop, UV_RUN_DEFAULT);
    wake_close(&host->wake);
    CHECK(!uv_loop_close(&n->loop));
    client_budgets_destroy(n->budgets);
    mem_free(n);
}

struct client_budgets *node_client_budgets(struct node *n)
{
    return n->budgets;
}

uint64_t shard_now_ms(const struct shard *s)
{
    return s->node->w->now_ms;
}

uint32_t shard_members(const struct shard *s, uint8_t nodes[static 64])
{
    nodes[0] = s->settings->node;
    return 1;
}

void connection_close_for_memory(struct client_memory *m, uint16_t code, const char *reason)
{
    session_close(m->session, code, reason, shard_now_ms(m->shard));
}

struct broker *shard_broker(struct shard *s)
{
    return engine_broker(s->engine);
}

/* The simulator's own size would make a run unrepeatable, so the memory always counts as used up. */
uint64_t process_resident_bytes(void)
{
    return UINT64_MAX / 2;
}
