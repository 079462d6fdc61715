#include "node/http/api/selection.h"

#include "node/http/request/listing.h"
#include "node/http/state/caller.h"

static void add_selected(void *self, json_t *batch)
{
    struct selection *s = self;
    listing_keep(batch, s->object, s->member, s->text);
    for (size_t i = json_array_size(batch); i-- > 0 && s->owner && !caller_monitors(s->owner);)
        if (!caller_owns(s->owner, json_array_get(batch, i))) json_array_remove(batch, i);
    s->next.add(s->next.self, batch);
}

struct sink selection_sink(struct selection *s)
{
    return (struct sink){add_selected, s};
}
