// room: node_sites_archive
/* The index and the batches of an archive. */
#include "node/sites/archive/catalogue.h"

/* Takes over `s`. */
static void describe(struct series *s)
{
    struct catalogue c = {0};
    json_t *description = json_object();
    catalogue_add(&c, s);
    catalogue_link(&c);
    catalogue_describe(&c, SIZE_MAX, description);
    CHECK(json_array_size(json_object_get(description, "periods")) == (s->base.id != 0));
    json_decref(catalogue_moments(&c));
    json_decref(description);
    catalogue_close(&c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct series *s;
    struct slice sections;
    if (!series_decode(slice_of(data, size), &s, NULL)) describe(s);
    json_decref(batch_decode(slice_of(data, size), BATCH_CUTS, &sections));
    json_t *head = batch_decode(slice_of(data, size), BATCH_WHOLE_HEAD, &sections);
    if (!head) return 0;
    CHECK(sections.size < size);
    s = series_create(1, 1);
    s->base.id = 1;
    series_add_batch(s, head, size);
    describe(s);
    json_decref(head);
    return 0;
}
