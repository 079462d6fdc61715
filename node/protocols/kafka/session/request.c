/* The requests of a connection, whose responses keep their order. */
#include "base/buf_to_blob.h"
#include "node/protocols/kafka/session/core.h"

struct kafka_request *kafka_request_create(struct kafka_session *s, size_t size)
{
    struct kafka_request *r = mem_zalloc(sizeof *r);
    r->size = size;
    r->began_ms = s->conn.now_ms;
    list_append(&s->core->requests, &r->link);
    s->core->request_count++;
    s->core->request_bytes += size;
    return r;
}

void kafka_requests_destroy(struct list *requests)
{
    LIST_FOR_SAFE(requests, link) {
        struct kafka_request *r = LIST_ITEM(link, struct kafka_request, link);
        list_remove(link);
        if (r->destroy_state) r->destroy_state(r->state);
        kafka_arena_close(&r->arena);
        buf_close(&r->copy);
        buf_close(&r->response);
        mem_free(r);
    }
}

static struct buf *output_of(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_is_open(s) && s->core->requests.next == &r->link ? &s->conn.output : &r->response;
}

static void count_response(struct kafka_session *s)
{
    s->conn.sent_frames++;
    conn_delivered(&s->conn);
    s->conn.output_allowance = 0; /* Nothing is sent unasked, so the next request can always wait for the client. */
}

static bool belongs_in_pool(const struct conn *c, size_t size)
{
    return size > OUTPUT_COPIED_MAX && size > 2 * conn_high_water(c);
}

/* Responses with the same records differ only at their start, in the correlation ID and the partition's offsets. */
static void share_records(struct conn *c, size_t start)
{
    enum { HEAD_BYTES = 512 };
    if (!belongs_in_pool(c, c->output.size - start)) return;
    struct buf whole = c->output;
    c->output = (struct buf){0};
    buf_put(&c->output, whole.data, start + HEAD_BYTES);
    struct part records = buf_to_blob(&whole, start + HEAD_BYTES);
    conn_put_body(c, 0, output_hold_create(&c->session.account, part_slice(records), records.blob));
    blob_unref(records.blob);
}

/* A partition's large records are sent from the blob that they were read into. But if the other partitions add up to much,
 * the whole response goes to the pool, because only the pool frees the memory of a client that does not read. */
static void put_fetch_response(struct conn *c, const struct kafka_request_header *header, const void *body)
{
    struct buf omissions = {0};
    size_t start = c->output.size;
    kafka_response_encode_around(&c->output, header, body, OUTPUT_COPIED_MAX, &omissions);
    if (omissions.size && belongs_in_pool(c, c->output.size - start)) {
        buf_close(&omissions);
        c->output.size = start;
        kafka_response_encode(&c->output, header, body);
    }
    if (!omissions.size) {
        share_records(c, start);
        return;
    }
    struct buf frame = c->output;
    c->output = (struct buf){0};
    size_t done = 0;
    for (size_t at = 0; at < omissions.size; at += sizeof(struct kafka_omission)) {
        const struct kafka_omission *omission = (const void *)(omissions.data + at);
        const struct kafka_fetch_partition_result *partition =
            LIST_ITEM(omission->bytes, const struct kafka_fetch_partition_result, records);
        buf_put(&c->output, frame.data + done, omission->at - done);
        done = omission->at;
        conn_put_body(c, 0, output_hold_create(&c->session.account, partition->records, partition->records_blob));
    }
    buf_put(&c->output, frame.data + done, frame.size - done);
    buf_close(&frame);
    buf_close(&omissions);
}

enum kafka_progress kafka_respond(struct kafka_session *s, struct kafka_request *r, const void *body)
{
    struct kafka_request_header header = {.key = r->key, .version = r->version, .correlation_id = r->correlation_id};
    struct buf *out = output_of(s, r);
    if (r->key == KAFKA_API_FETCH && out == &s->conn.output) put_fetch_response(&s->conn, &header, body);
    else kafka_response_encode(out, &header, body);
    count_response(s);
    return KAFKA_DONE;
}

void kafka_request_end(struct kafka_session *s, struct kafka_request *r)
{
    struct kafka_core *core = s->core;
    r->has_ended = true;
    LIST_FOR_SAFE(&core->requests, link) {
        struct kafka_request *first = LIST_ITEM(link, struct kafka_request, link);
        if (!first->has_ended || first == core->in_hand || !kafka_is_open(s)) return;
        buf_put_slice(&s->conn.output, buf_slice(&first->response));
        core->request_count--;
        core->request_bytes -= first->size;
        list_remove(link);
        list_append(&core->finished, link);
    }
}

void kafka_wake(struct kafka_session *s)
{
    s->core->is_woken = true;
    if (s->core->in_hand && kafka_is_open(s)) conn_wake(&s->conn);
}

enum kafka_progress kafka_wait_for_rule(struct kafka_session *s)
{
    return kafka_is_open(s) && access_wait(&s->principal) ? KAFKA_WAITS : KAFKA_AGAIN;
}

enum kafka_progress kafka_drop(struct kafka_session *s, const char *reason)
{
    conn_drop(&s->conn, reason);
    return KAFKA_DONE;
}
