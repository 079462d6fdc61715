/* warren-nats-load: the load of warren-bench for NATS JetStream. Each queue is a work-queue stream with three replicas, one
 * publisher and one push consumer. Prints the messages that were confirmed and consumed per second after the warm-up, and
 * fails unless every confirmed message arrives. */
#include <nats/nats.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

enum { REPLICAS = 3, FIRST_URL = 6, PREFETCH = 1000, RECEIVE_MS = 200, TIMEOUT_MS = 60000, POLL_MS = 10 };

struct queue {
    char name[32];
    jsCtx *publisher;
    natsSubscription *consumer;
    pthread_t publishing, consuming;
};

static int body_size, window;
static atomic_bool is_publishing = true, is_consuming = true;
static atomic_long confirmed, consumed;

static void require(natsStatus status, const char *action)
{
    if (status == NATS_OK) return;
    const char *detail = nats_GetLastError(NULL);
    fprintf(stderr, "cannot %s: %s\n", action, detail && *detail ? detail : natsStatus_GetText(status));
    exit(1);
}

static void on_confirm(jsCtx *js, natsMsg *message, jsPubAck *ack, jsPubAckErr *error, void *arg)
{
    (void)js, (void)ack, (void)arg;
    if (error) require(error->Err, "store a message");
    confirmed++;
    natsMsg_Destroy(message);
}

static jsCtx *open_connection(const char *url)
{
    natsConnection *connection;
    jsCtx *js;
    jsOptions options = {.Wait = TIMEOUT_MS,
                         .PublishAsync = {.MaxPending = window, .AckHandler = on_confirm, .StallWait = TIMEOUT_MS}};
    require(natsConnection_ConnectTo(&connection, url), "connect");
    require(natsConnection_JetStream(&js, connection, &options), "use JetStream");
    return js;
}

/* A new cluster reports that it is healthy before its leader knows that all servers can take a replica. */
static void create_stream(jsCtx *js, jsStreamConfig *stream)
{
    natsStatus status;
    for (int64_t end_ms = nats_Now() + TIMEOUT_MS;; nats_Sleep(POLL_MS)) {
        jsErrCode code = 0;
        status = js_AddStream(NULL, js, stream, NULL, &code);
        if (code != JSClusterNoPeersErr || nats_Now() >= end_ms) break;
    }
    require(status, "create a stream");
}

static void open_queue(struct queue *q, const char *publisher_url, const char *consumer_url)
{
    jsStreamConfig stream;
    jsSubOptions consumer = {0};
    jsStreamConfig_Init(&stream);
    stream.Name = q->name;
    stream.Replicas = REPLICAS;
    stream.Retention = js_WorkQueuePolicy;
    stream.Storage = js_FileStorage;
    jsSubOptions_Init(&consumer);
    consumer.Stream = q->name;
    consumer.Config.Durable = "worker";
    consumer.Config.MaxAckPending = PREFETCH;
    q->publisher = open_connection(publisher_url);
    create_stream(q->publisher, &stream);
    /* This resembles basic.consume. A pull consumer is no faster, and overflows a buffer in libnats 3.4. */
    require(js_SubscribeSync(&q->consumer, open_connection(consumer_url), q->name, NULL, &consumer, NULL), "subscribe");
}

static void *publish(void *arg)
{
    const struct queue *q = arg;
    char *body = mem_zalloc((size_t)body_size);
    for (long sequence = 0; is_publishing; sequence++) {
        memcpy(body, &sequence, sizeof sequence);
        require(js_PublishAsync(q->publisher, q->name, body, body_size, NULL), "publish");
    }
    require(js_PublishAsyncComplete(q->publisher, &(jsPubOptions){.MaxWait = TIMEOUT_MS}), "get all confirms");
    mem_free(body);
    return NULL;
}

/* Only the next message in order counts, so a duplicate cannot hide a loss. */
static void *consume(void *arg)
{
    const struct queue *q = arg;
    for (long next = 0; is_consuming;) {
        natsMsg *message;
        natsStatus status = natsSubscription_NextMsg(&message, q->consumer, RECEIVE_MS);
        if (status == NATS_TIMEOUT) continue;
        require(status, "receive");
        bool is_next = memcmp(natsMsg_GetData(message), &next, sizeof next) == 0;
        next += is_next;
        consumed += is_next;
        require(natsMsg_Ack(message, NULL), "acknowledge");
        natsMsg_Destroy(message);
    }
    return NULL;
}

static void measure(int warm_up_ms, int duration_ms)
{
    nats_Sleep(warm_up_ms);
    int64_t confirmed_before = confirmed, consumed_before = consumed, began_ms = nats_Now();
    nats_Sleep(duration_ms);
    double seconds = (double)(nats_Now() - began_ms) / 1000;
    printf("%.0f %.0f\n", (double)(confirmed - confirmed_before) / seconds,
           (double)(consumed - consumed_before) / seconds);
}

static int number(const char *text)
{
    return (int)strtol(text, NULL, 10);
}

int main(int argc, char **argv)
{
    if (argc != FIRST_URL + REPLICAS || number(argv[1]) < 1 || number(argv[2]) < (int)sizeof(long)) {
        fputs("usage: warren-nats-load QUEUES BYTES WINDOW WARM_UP_MS DURATION_MS URL URL URL\n", stderr);
        return 2;
    }
    int count = number(argv[1]);
    body_size = number(argv[2]);
    window = number(argv[3]);
    struct queue *queues = mem_zalloc((size_t)count * sizeof *queues);
    for (int i = 0; i < count; i++) {
        snprintf(queues[i].name, sizeof queues[i].name, "q%d-%d-%d", count, body_size, i);
        open_queue(&queues[i], argv[FIRST_URL + i % REPLICAS], argv[FIRST_URL + (count + i) % REPLICAS]);
    }
    for (int i = 0; i < count; i++) {
        CHECK(pthread_create(&queues[i].consuming, NULL, consume, &queues[i]) == 0);
        CHECK(pthread_create(&queues[i].publishing, NULL, publish, &queues[i]) == 0);
    }
    measure(number(argv[4]), number(argv[5]));
    is_publishing = false;
    for (int i = 0; i < count; i++) pthread_join(queues[i].publishing, NULL);
    for (int64_t end_ms = nats_Now() + TIMEOUT_MS; consumed < confirmed && nats_Now() < end_ms;) nats_Sleep(POLL_MS);
    require(consumed < confirmed ? NATS_TIMEOUT : NATS_OK, "receive all confirmed messages");
    is_consuming = false;
    for (int i = 0; i < count; i++) pthread_join(queues[i].consuming, NULL);
    for (int i = 0; i < count; i++) js_DeleteStream(queues[i].publisher, queues[i].name, NULL, NULL);
    mem_free(queues);
    return 0;
}
