/* Decides the transactions of half messages behind a gap.
 *
 * A commit may have been refused, because a lost entry or the passing of time had ended its transaction. It is therefore
 * kept only if the message was forwarded. Otherwise the transaction stays open, and its application decides again. */
#include "base/mem.h"
#include "node/formats/message/half.h"
#include "node/formats/message/properties.h"
#include "node/queue/machine/half_owner.h"
#include "node/queue/machine/half_salvage.h"
#include "node/runtime/recovery/salvage_evidence.h"

enum transaction_state { TRANSACTION_UNKNOWN, TRANSACTION_OPEN, TRANSACTION_IN_DOUBT, TRANSACTION_ENDED };

struct transaction {
    enum transaction_state state;
    uint64_t proof; /* the key of its message in `evidence.commits`, or 0 */
};

static struct transaction *find_transaction(struct salvage *s, struct slice vhost, struct half_owner owner,
                                            struct slice id)
{
    uint64_t key = fingerprint_key(fingerprint_key(fingerprint_key(1, vhost), owner.user), id);
    struct map_u64 *all = &s->evidence->transactions;
    if (!map_u64_get(all, key)) map_u64_set(all, key, mem_zalloc(sizeof(struct transaction)));
    return map_u64_get(all, key);
}

/* Users of different backends can share a name and an ID, and a proof must then not count for the other one. */
static void open_transaction(struct transaction *t, struct slice vhost, struct slice content)
{
    uint64_t proof = fingerprint_key(fingerprint_committed(content), vhost);
    if (t->state == TRANSACTION_UNKNOWN) *t = (struct transaction){TRANSACTION_OPEN, proof};
    else if (t->proof != proof) t->proof = 0;
}

void salvage_note_open_half(struct salvage *s, const struct walked_record *record, struct slice content)
{
    struct content parts;
    struct amqp_properties_brief brief;
    struct amqp_half half;
    if (!content.size || !content_decode(content, &parts) || amqp_properties_brief(parts.properties, &brief)) return;
    amqp_half_read(brief.headers, &half);
    struct half_owner owner = half_owner_read(record->user);
    open_transaction(find_transaction(s, record->vhost, owner, amqp_half_id(&half)), record->vhost, content);
}

static uint8_t choose_for_commit(struct salvage *s, struct transaction *t, const struct enqueue_marks *marks)
{
    if (t->state == TRANSACTION_OPEN && evidence_use(&s->evidence->commits, t->proof)) {
        t->state = TRANSACTION_ENDED;
        return HALF_COMMIT;
    }
    if (t->state == TRANSACTION_OPEN)
        json_array_append_new(json_object_get(s->report, "undecided"),
                              json_pack("{s:o, s:o, s:o}", "vhost", json_slice(marks->vhost), "user",
                                        json_slice(marks->half.user), "id", json_slice(marks->half.id)));
    if (t->state != TRANSACTION_ENDED) t->state = TRANSACTION_IN_DOUBT;
    return salvage_is_at_version_1_1(s) ? HALF_DOUBT : HALF_WAIT;
}

uint8_t salvage_choose_half_verb(struct salvage *s, const struct command_enqueue *c)
{
    const struct enqueue_half *half = &c->marks.half;
    struct transaction *t = find_transaction(s, c->marks.vhost, (struct half_owner){half->user}, half->id);
    if (half_verb_opens(half->verb)) {
        open_transaction(t, c->marks.vhost, c->content);
        return salvage_is_at_version_1_1(s) ? HALF_REOPEN : HALF_KEEP;
    }
    if (half->verb == HALF_COMMIT || half->verb == HALF_DOUBT) return choose_for_commit(s, t, &c->marks);
    if (half->verb != HALF_ROLLBACK) return half->verb;
    if (t->state == TRANSACTION_IN_DOUBT) return 0; /* It was refused if the commit had succeeded. */
    if (t->state == TRANSACTION_OPEN) t->state = TRANSACTION_ENDED;
    return HALF_ROLLBACK;
}
