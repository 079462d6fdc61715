/* The checkpoints that a replica keeps for base copies, and the reads from them. */
#include "node/sites/standby/standby_internal.h"

enum { PIN_REPLACEABLE_MS = 3 * KEEP_EVERY_MS }; /* Its reader has probably gone. */

static void close_if_idle(struct pin *pin)
{
    pin->is_closing = true;
    if (pin->source && !transfer_source_idle(pin->source)) return;
    if (pin->source) transfer_source_close(pin->source);
    buf_close(&pin->bytes);
    *pin = (struct pin){0};
}

void pins_close(struct standby_group *g)
{
    for (unsigned i = 0; i < PINS_MAX; i++) {
        close_if_idle(&g->pins[i]);
        CHECK(!g->pins[i].id.cut);
    }
}

static struct pin *free_pin(struct standby_group *g)
{
    for (unsigned i = 0; i < PINS_MAX; i++)
        if (!g->pins[i].id.cut) return &g->pins[i];
    for (unsigned i = 0; i < PINS_MAX; i++) {
        if (now_of(g->standby) < g->pins[i].used_ms + PIN_REPLACEABLE_MS) continue;
        close_if_idle(&g->pins[i]);
        if (!g->pins[i].id.cut) return &g->pins[i];
    }
    return NULL;
}

bool pin_is_possible(struct standby_group *g)
{
    return !g->standby->is_stopping && free_pin(g);
}

void pin_report(struct standby_group *g, struct base_id id, bool is_pinned)
{
    struct draft draft = message_begin(MESSAGE_PINNED, g->id, id.cut, false);
    buf_put_u8(&draft.bytes, is_pinned);
    message_send(g->standby, ADDRESS_OF_COORDINATOR, &draft);
    g->standby->has_news = true;
}

/* A base copy says nothing about the source's nodes. */
static void fill(struct standby_group *g, struct pin *pin, struct base_id id, struct manifest manifest)
{
    manifest.configuration_index = manifest.lineage = 0;
    manifest.configuration = (struct slice){0};
    manifest_encode(&manifest, &pin->bytes);
    int code = manifest_decode(buf_slice(&pin->bytes), &pin->manifest, NULL);
    CHECK(!code);
    pin->id = id;
    pin->used_ms = now_of(g->standby);
}

static void on_checkpoint(void *arg, bool durable)
{
    struct standby_group *g = arg;
    struct store_manifest stored = {0};
    if (durable) store_manifest(g->store, &stored);
    /* A follower may have installed a snapshot while it waited for its disk. */
    struct pin *pin = stored.index == g->pause.pinning_index ? free_pin(g) : NULL;
    struct manifest manifest;
    if (pin) {
        pin->source = transfer_source_open(g->store);
        transfer_source_keep_runs(pin->source);
        int code = manifest_decode(transfer_source_manifest(pin->source), &manifest, NULL);
        CHECK(!code);
        manifest.machine = site_machine_inner_state(manifest.machine);
        fill(g, pin, g->pause.pinning, manifest);
    }
    pin_report(g, g->pause.pinning, pin != NULL);
}

static bool pin_definitions(struct standby_group *g, const struct entry *marker, struct base_id id)
{
    struct pin *pin = free_pin(g);
    struct buf state = {0};
    if (!pin) return false;
    fill(g, pin, id, site_machine_manifest_of_definitions(&g->machine, marker->index, marker->term, &state));
    buf_close(&state);
    return true;
}

void pin_begin(struct standby_group *g, const struct entry *marker, struct base_id id)
{
    if (!g->id) {
        pin_report(g, id, pin_definitions(g, marker, id));
        return;
    }
    store_name_identities(g->store);
    if (!group_checkpoint_at_entry(g->group, on_checkpoint, g)) {
        pin_report(g, id, false);
        return;
    }
    g->pause.pinning = id;
    g->pause.pinning_index = marker->index;
}

/* --- reads --- */

/* A repair does not reach a file that only the pin still needs. A standby would ask for it for ever, so it must take a new
 * base copy. A backup decides that for itself. */
static void suspect(struct pin *pin, const struct message *request, uint32_t file)
{
    transfer_source_verify(pin->source, file);
    if (request->from.gateway) pin->is_closing = true;
}

struct pin_read {
    struct standby *standby;
    struct pin *pin;
    struct message request;
    struct read_reply reply;
};

static void on_read(void *arg, struct transfer_range range, struct blob *bytes, const struct err *err)
{
    struct pin_read *read = arg;
    if (err) {
        broker_note(read->standby->broker, LOG_ERROR, "standby read_failed group=%u error=\"%s\"", read->request.group,
                    err->text);
        read->reply.status = READ_FAILED;
        suspect(read->pin, &read->request, range.segment);
    }
    read_reply_send(read->standby, &read->request, read->reply,
                    bytes ? slice_of(bytes->data, bytes->size) : slice_of("", 0));
    blob_unref(bytes);
    mem_free(read);
}

static void read_bytes(struct standby_group *g, struct pin *pin, const struct message *m,
                       const struct read_request *request)
{
    struct read_reply reply = {.file = request->file, .offset = request->offset, .file_size = pin->bytes.size};
    uint32_t place;
    bool exists = !request->file || base_file_place(&pin->manifest, request->file, &place);
    if (exists && request->file) reply.file_size = base_file_at(&pin->manifest, place).size;
    if (!exists || request->offset > reply.file_size) {
        read_reply_send(g->standby, m, (struct read_reply){.status = READ_FAILED}, (struct slice){0});
        return;
    }
    uint64_t left = reply.file_size - request->offset;
    uint32_t size = request->size < left ? request->size : (uint32_t)left;
    if (!request->file) {
        read_reply_send(g->standby, m, reply, slice_of(pin->bytes.data + request->offset, size));
        return;
    }
    struct pin_read *read = mem_alloc(sizeof *read);
    *read = (struct pin_read){g->standby, pin, *m, reply};
    transfer_source_read(pin->source, (struct transfer_range){request->file, (uint32_t)request->offset, size}, on_read,
                         read);
}

bool pin_serve(struct standby_group *g, const struct message *m, const struct read_request *request)
{
    for (unsigned i = 0; i < PINS_MAX; i++) {
        struct pin *pin = &g->pins[i];
        if (!base_id_equal(pin->id, request->id) || pin->is_closing) continue;
        pin->used_ms = now_of(g->standby);
        if (request->operation == READ_BYTES) read_bytes(g, pin, m, request);
        else if (request->operation == READ_END) close_if_idle(pin);
        else if (request->operation == READ_SUSPECT && pin->source) suspect(pin, m, request->file);
        return true;
    }
    return false;
}

/* A pin takes space of its own only after the replica's next checkpoint. */
static bool wastes_space(const struct standby_group *g, const struct pin *pin)
{
    struct store_manifest current;
    if (!*g->standby->params.saves_space || !pin->source) return false;
    store_manifest(g->store, &current);
    return current.index != pin->manifest.index;
}

bool pins_turn(struct standby_group *g)
{
    struct standby *s = g->standby;
    struct group_status status = {0};
    bool has_pins = false;
    for (unsigned i = 0; i < PINS_MAX; i++) {
        struct pin *pin = &g->pins[i];
        if (!pin->id.cut) continue;
        standby_leads(g, &status);
        if (!pin->is_closing && wastes_space(g, pin)) {
            broker_note(s->broker, LOG_WARN,
                        "standby base_copy_dropped group=%u action=\"a backup or a standby's base copy has to begin "
                        "again; free disk space\"",
                        g->id);
            pin->is_closing = true;
        }
        if (pin->is_closing || s->is_stopping || status.dropped || now_of(s) >= pin->used_ms + STANDBY_PIN_MS)
            close_if_idle(pin);
        has_pins |= pin->id.cut != 0;
    }
    return has_pins;
}
