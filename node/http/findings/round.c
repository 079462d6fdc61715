/* Turns the conditions that rules report into findings (round.h). */
#include "node/http/findings/round.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

#include "node/formats/json/json_amqp.h"

enum { CAUSE_MAX = 4096 };

/* Appends one word for a shell. Control characters are escaped, so that a terminal does not act on them. */
static void put_quoted(struct buf *b, struct slice word)
{
    bool is_plain = word.size > 0, has_controls = false;
    for (size_t i = 0; i < word.size; i++) {
        is_plain &= isalnum(word.data[i]) || (word.data[i] && strchr("@_-+:,./", word.data[i]));
        has_controls |= iscntrl(word.data[i]) != 0;
    }
    if (!is_plain) buf_printf(b, has_controls ? "$'" : "'");
    for (size_t i = 0; i < word.size; i++) {
        uint8_t c = word.data[i];
        if (has_controls && (iscntrl(c) || c == '\'' || c == '\\')) buf_printf(b, "\\%03o", c);
        else if (c == '\'') buf_printf(b, "'\\''");
        else buf_put_u8(b, c);
    }
    if (!is_plain) buf_put_u8(b, '\'');
}

static json_t *command_json(const char *pattern, const struct condition *c)
{
    struct buf b = {0};
    for (const char *at = pattern; at && *at; at++) {
        if (*at != '%') buf_put_u8(&b, (uint8_t)*at);
        else if (*++at != '-') put_quoted(&b, *at == 'v' ? c->vhost : *at == 'n' ? c->name : c->argument);
        else if (c->name.size && c->name.data[0] == '-') buf_printf(&b, "-- ");
    }
    json_t *command = b.size ? json_slice(buf_slice(&b)) : NULL;
    buf_close(&b);
    return command;
}

static uint64_t remembered_duration_ms(struct round *r, const struct condition *c)
{
    struct buf key = {0};
    buf_put_u8(&key, (uint8_t)c->kind);
    buf_put_counted(&key, c->vhost);
    buf_put_counted(&key, c->name);
    buf_put_slice(&key, c->detail);
    json_int_t since_ms, progress;
    json_t *before = json_object_getn(r->before.conditions, (const char *)key.data, key.size);
    if (json_unpack(before, "[I, I]", &since_ms, &progress) || progress != (json_int_t)c->progress) since_ms = (json_int_t)r->now_ms;
    json_object_setn_new_nocheck(r->after.conditions, (const char *)key.data, key.size,
                                 json_pack("[I, I]", since_ms, (json_int_t)c->progress));
    buf_close(&key);
    return r->now_ms - (uint64_t)since_ms;
}

void round_report(struct round *r, struct condition c, const char *format, ...)
{
    const struct finding_description *kind = &finding_kinds[c.kind];
    uint64_t duration_ms = c.duration_ms ? c.duration_ms : remembered_duration_ms(r, &c);
    if (c.is_momentary && !duration_ms) return;
    uint64_t grace_period_ms = c.is_certain ? GRACE_NONE : c.is_harmless ? GRACE_PLANNED_MS : kind->grace_period_ms;
    if (++(duration_ms < grace_period_ms ? r->pending_counts : r->counts)[c.kind] > FINDINGS_LISTED_MAX) return;

    char cause[CAUSE_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(cause, sizeof cause, format, arguments);
    va_end(arguments);
    json_t *object = json_pack("{s:s, s:o, s:o*}", "type", c.object ? c.object : kind->object, "name", json_slice(c.name), "vhost",
                               c.vhost.size ? json_slice(c.vhost) : NULL);
    json_array_append_new(r->findings, json_pack("{s:s, s:s, s:o, s:o, s:s, s:o*, s:s, s:o, s:o, s:o, s:o*, s:o}", "kind", kind->name,
        "severity", finding_severity_name(c.kind), "object", object, "cause", json_slice(slice_str(cause)),
        "remedy", c.remedy ? c.remedy : kind->remedy, "command", command_json(c.command ? c.command : kind->command, &c),
        "manual", c.manual ? c.manual : kind->manual, "node", json_slice(slice_str(r->node)),
        "duration_ms", json_number(duration_ms), "grace_period_ms", json_number(grace_period_ms),
        "connection", c.kind == FINDING_HUNG_CONSUMER ? json_slice(c.argument) : NULL, "detail", json_slice(c.detail)));
}
