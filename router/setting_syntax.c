#include "router/setting_syntax.h"

#include <stdio.h>

enum { BILLION = 1000000000, NUMBER_TEXT_SIZE = 48 };
#define WHOLE_MAX INT64_C(100000000000) /* It is above every range, and its product with any unit fits. */

struct parser {
    struct slice text;
    size_t at;
    size_t item; /* of an array, counted from 1; otherwise 0 */
    struct parsed_setting *out;
};

struct decimal {
    int64_t whole, billionths;
};

static bool fail(struct parser *p, size_t at, const char *expected)
{
    snprintf(p->out->error, sizeof p->out->error, "expected %s %s %zu", expected, p->item ? "in item" : "at position",
             p->item ? p->item : at + 1);
    return false;
}

static bool skip(struct parser *p, const char *word)
{
    size_t size = strlen(word);
    if (p->text.size - p->at < size || memcmp(p->text.data + p->at, word, size) != 0) return false;
    p->at += size;
    return true;
}

static void skip_spaces(struct parser *p)
{
    while (p->at < p->text.size && p->text.data[p->at] == ' ') p->at++;
}

static bool is_at_digit(const struct parser *p)
{
    return p->at < p->text.size && p->text.data[p->at] >= '0' && p->text.data[p->at] <= '9';
}

static bool read_decimal(struct parser *p, struct decimal *d)
{
    *d = (struct decimal){0};
    if (!is_at_digit(p)) return fail(p, p->at, "a positive number");
    while (is_at_digit(p)) {
        d->whole = d->whole * 10 + (p->text.data[p->at++] - '0');
        if (d->whole > WHOLE_MAX) d->whole = WHOLE_MAX;
    }
    if (skip(p, ".") && !is_at_digit(p)) return fail(p, p->at, "a digit");
    for (int64_t weight = BILLION / 10; is_at_digit(p); weight /= 10)
        d->billionths += weight * (p->text.data[p->at++] - '0');
    skip_spaces(p);
    return true;
}

static int64_t scale(struct decimal d, int64_t factor)
{
    return d.whole * factor + (d.billionths * factor + BILLION / 2) / BILLION;
}

/* Returns the milliseconds of the unit, or 0 if there is none. */
static int64_t read_unit(struct parser *p)
{
    static const struct {
        const char *name;
        int64_t ms;
    } units[] = {{"ms", 1},      {"s", 1000},           {"min", 60000},       {"m", 60000},
                 {"h", 3600000}, {"d", RATE_PERIOD_MS}, {"D", RATE_PERIOD_MS}};
    skip_spaces(p);
    for (size_t i = 0; i < sizeof units / sizeof *units; i++)
        if (skip(p, units[i].name)) return units[i].ms;
    return 0;
}

static bool read_rate(struct parser *p)
{
    struct decimal d;
    if (!read_decimal(p, &d)) return false;
    if (p->at < p->text.size && p->text.data[p->at] != '/') return fail(p, p->at, "/s, /m, /h or /d");
    int64_t unit_ms = skip(p, "/") ? read_unit(p) : 1000;
    if (!unit_ms) return fail(p, p->at, "s, m, h or d");
    p->out->number = scale(d, RATE_PERIOD_MS / unit_ms);
    return (p->out->number > 0 && p->out->number <= DELIVERY_RATE_MAX) || fail(p, 0, "a rate from 1/d to 1000000/s");
}

static bool read_factor(struct parser *p)
{
    struct decimal d;
    if (!read_decimal(p, &d)) return false;
    p->out->number = scale(d, FACTOR_ONE);
    return (p->out->number >= FACTOR_ONE && p->out->number <= FACTOR_MAX) || fail(p, 0, "a number from 1 to 1000");
}

static bool read_delays(struct parser *p)
{
    struct retry_delays *delays = &p->out->delays;
    do {
        struct decimal d;
        skip_spaces(p);
        size_t start = p->at;
        if (!read_decimal(p, &d)) return false;
        int64_t unit_ms = read_unit(p);
        int64_t ms = scale(d, unit_ms ? unit_ms : 1);
        if (ms > RETRY_LISTED_MS_MAX) return fail(p, start, "a delay of at most 30 days");
        if (delays->count == RETRY_DELAYS_MAX) return fail(p, start, "at most 20 delays, but found another");
        delays->ms[delays->count++] = (uint32_t)ms;
        skip_spaces(p);
    } while (skip(p, ","));
    return p->at == p->text.size || fail(p, p->at, "a comma or one of the units ms, s, m, h and d");
}

/* A number is parsed as its text, and a value of any other type as an empty text. */
static bool parse_scalar(const struct setting_row *row, const struct table_value *v, size_t item,
                         struct parsed_setting *out)
{
    char number[NUMBER_TEXT_SIZE] = "";
    if (table_value_is_integer(v)) snprintf(number, sizeof number, "%lld", (long long)v->integer);
    else if (v->type == 'f' || v->type == 'd') snprintf(number, sizeof number, "%.9f", v->real);
    struct parser p = {.text = v->type == 'S' ? v->bytes : slice_str(number), .item = item, .out = out};
    if (row->type == VALUE_DELAYS) return read_delays(&p);
    skip_spaces(&p);
    if (!(row->type == VALUE_RATE ? read_rate(&p) : read_factor(&p))) return false;
    skip_spaces(&p);
    return p.at == p.text.size || fail(&p, p.at, "the end of the value");
}

bool setting_parse_argument(const struct setting_row *row, const struct table_value *value, struct parsed_setting *out)
{
    CHECK(setting_has_syntax(row));
    *out = (struct parsed_setting){0};
    if (row->type != VALUE_DELAYS || value->type != 'A' || !value->bytes.size) return parse_scalar(row, value, 0, out);
    struct reader r = reader_of(value->bytes);
    for (size_t i = 1; reader_left(&r); i++) {
        struct table_value item;
        if (!table_item(&r, &item)) item = (struct table_value){.type = 'V'};
        if (!parse_scalar(row, &item, i, out)) return false;
    }
    return true;
}

static bool parse_json_scalar(const struct setting_row *row, const json_t *value, size_t item,
                              struct parsed_setting *out)
{
    struct table_value v = {.type = json_is_number(value) ? 'd' : 'S',
                            .real = json_number_value(value),
                            .bytes = slice_of(json_string_value(value), json_string_length(value))};
    return parse_scalar(row, &v, item, out);
}

bool setting_parse_json(const struct setting_row *row, const json_t *value, struct parsed_setting *out)
{
    CHECK(setting_has_syntax(row));
    *out = (struct parsed_setting){0};
    if (row->type != VALUE_DELAYS || !json_array_size(value)) return parse_json_scalar(row, value, 0, out);
    for (size_t i = 0; i < json_array_size(value); i++)
        if (!parse_json_scalar(row, json_array_get(value, i), i + 1, out)) return false;
    return true;
}

void setting_set_parsed(const struct setting_row *row, struct queue_settings *settings,
                        const struct parsed_setting *parsed)
{
    if (row->type == VALUE_DELAYS) settings->retry_delays = parsed->delays;
    else setting_set(row, settings, parsed->number, (struct slice){0});
}
