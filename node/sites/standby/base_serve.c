/* A standby's leader passes the files of a base copy on to the other replicas of its group, as each becomes complete. */
#include "node/sites/standby/standby_internal.h"

struct folder_read {
    struct job job;
    struct standby_group *group;
    struct message request;
    struct read_reply reply;
    uint32_t place;
    struct blob *bytes;
    struct err err;
};

static void run_read(struct job *job)
{
    struct folder_read *read = LIST_ITEM(job, struct folder_read, job);
    const struct base_fetch *f = &read->group->base;
    base_folder_read(&f->folder, f->id.timeline, &f->manifest, read->place, (uint32_t)read->reply.offset, read->bytes,
                     &read->err);
}

static void on_read(struct job *job)
{
    struct folder_read *read = LIST_ITEM(job, struct folder_read, job);
    struct standby_group *g = read->group;
    g->base.reads--;
    g->base.has_failed |= read->err.code != ERR_OK;
    if (read->err.code) read->reply.status = READ_FAILED;
    read_reply_send(g->standby, &read->request, read->reply,
                    slice_of(read->bytes->data, read->err.code ? 0 : read->bytes->size));
    blob_unref(read->bytes);
    mem_free(read);
}

/* The index of a stream segment gets its final name together with the data, which is the next file. */
static bool is_complete(const struct base_fetch *f, uint32_t place)
{
    uint32_t number = base_file_at(&f->manifest, place).number;
    return place + ((number & STANDBY_STREAM_FILE) && !(number & 1)) < f->place;
}

void base_serve(struct standby_group *g, const struct message *m, const struct read_request *request)
{
    struct standby *s = g->standby;
    struct base_fetch *f = &g->base;
    struct read_reply reply = {.file = request->file, .offset = request->offset, .file_size = f->bytes.size};
    uint32_t place = 0;
    if (request->operation != READ_BYTES) return;
    bool is_from_replica = !m->from.gateway && !m->from.first_shard;
    bool has_file = is_from_replica && base_id_equal(f->id, request->id) && f->stage >= BASE_FILES && !f->has_failed &&
                    !s->is_stopping && !g->adoption.index &&
                    (!request->file || (base_file_place(&f->manifest, request->file, &place) && is_complete(f, place)));
    if (has_file && request->file) reply.file_size = base_file_at(&f->manifest, place).size;
    if (!has_file || request->offset > reply.file_size) {
        read_reply_send(s, m, (struct read_reply){.status = is_from_replica ? READ_LATER : READ_GONE},
                        (struct slice){0});
        return;
    }
    uint64_t left = reply.file_size - request->offset;
    uint32_t size = request->size < left ? request->size : (uint32_t)left;
    if (!request->file) {
        read_reply_send(s, m, reply, slice_of(f->bytes.data + request->offset, size));
        return;
    }
    struct folder_read *read = mem_alloc(sizeof *read);
    *read = (struct folder_read){{.run = run_read, .done = on_read}, g, *m, reply, place, blob_create(size)};
    f->reads++;
    executor_submit(s->params.read_executor, &read->job);
}
