/* Prints router/setting_table.c as the Markdown tables of docs/reference/arguments.md. arguments.py compiles it. */
#include <stdio.h>

#include "router/setting_table.h"

enum section { QUEUES, STREAMS, EXCHANGES, WITHOUT_EFFECT };

/* Whether a setting works alike for queues and streams, so that one row is enough. */
static bool is_shared(const struct setting_row *row)
{
    bool merges_differently = row->field && row->merge == MERGE_LOWEST;
    return row->meaning && (row->flags & FOR_QUEUES) && (row->flags & FOR_STREAMS) && !merges_differently;
}

static bool is_in(const struct setting_row *row, enum section section)
{
    if (!row->meaning) return section == WITHOUT_EFFECT;
    if (row->flags & FOR_EXCHANGES) return section == EXCHANGES;
    if (section == QUEUES) return row->flags & FOR_QUEUES;
    return section == STREAMS && (row->flags & FOR_STREAMS) && !is_shared(row);
}

static void print_number(int64_t number)
{
    int64_t scale = 1;
    while (number / scale >= 1000) scale *= 1000;
    printf("%lld", (long long)(number / scale));
    for (scale /= 1000; scale; scale /= 1000) printf(",%03lld", (long long)(number / scale % 1000));
}

static void print_range(const char *type, const struct setting_row *row)
{
    printf("%s, %lld %s", type, (long long)row->min, row->max == INT64_MAX ? "or more" : "to ");
    if (row->max != INT64_MAX) print_number(row->max);
}

static void print_choices(const struct setting_row *row)
{
    bool has_default = row->field && row != setting_of_key("dead-letter-strategy"); /* No value selects parking. */
    printf("`%s`%s", row->choices[0], has_default ? " (default)" : "");
    for (size_t i = 1; row->choices[i]; i++) printf("%s`%s`", row->choices[i + 1] ? ", " : " or ", row->choices[i]);
}

static void print_values(const struct setting_row *row)
{
    static const char *const names[VALUE_TRIMMED + 1] = {[VALUE_ANY] = "Any type",
                                                         [VALUE_DURATION] = "Duration",
                                                         [VALUE_AGE] = "Age",
                                                         [VALUE_BOOLEAN] = "Boolean",
                                                         [VALUE_RATE] = "Number per second, or a string such as `5/m`",
                                                         [VALUE_FACTOR] = "Number, 1 to 1,000",
                                                         [VALUE_DELAYS] = "Up to 20 delays of at most 30 days"};
    if (names[row->type]) printf("%s", names[row->type]);
    else if (row->type == VALUE_CHOICE) print_choices(row);
    else print_range(setting_is_number(row) ? "Integer" : "String", row);
    if (setting_is_string(row)) printf(" bytes");
    if (row->type == VALUE_DURATION && row->min) printf(", at least %lld ms", (long long)row->min);
    if (row->key && row->policy_min < row->min && !setting_is_for_streams_only(row)) printf("; a policy also takes 0");
}

static const char *merge_text(const struct setting_row *row, enum section section)
{
    static const char *const texts[] = {[MERGE_NONE] = "The key is ignored",
                                        [MERGE_LOWEST] = "Lower",
                                        [MERGE_ARGUMENT_FIRST] = "Argument",
                                        [MERGE_POLICY_FIRST] = "Policy",
                                        [MERGE_MOST_REPLICAS] = "Higher"};
    if (!row->argument || !row->key) return "";
    return texts[section == STREAMS && row->field && row->merge == MERGE_LOWEST ? MERGE_POLICY_FIRST : row->merge];
}

static void print_name(const char *name, bool has_star)
{
    if (name) printf("| `%s`%s ", name, has_star ? " \\*" : "");
    else printf("| ");
}

static void print_row(const struct setting_row *row, enum section section)
{
    static const char *const compared[] = {[COMPARE_NEVER] = "No",
                                           [COMPARE_ALWAYS] = "Yes",
                                           [COMPARE_IF_STRICT] = "If strict",
                                           [COMPARE_IF_GIVEN] = "If given"};
    if (section != EXCHANGES) print_name(row->argument, false);
    print_name(row->key, row->flags & IN_OPERATOR_POLICY);
    printf("| ");
    print_values(row);
    if (section <= STREAMS)
        printf(" | %s | %s", merge_text(row, section), row->argument ? compared[row->equivalence] : "");
    printf(" | %s", row->meaning);
    if (row->switch_name) printf(" It applies only with `%s`.", row->switch_name);
    printf(" |\n");
}

static void print_section(enum section section, const char *title, const char *columns)
{
    printf("%s### %s\n\n| %s |\n| --- |", section ? "\n" : "", title, columns);
    for (const char *bar = columns; (bar = strchr(bar, '|')); bar++) printf(" --- |");
    printf("\n");
    FOR_SETTINGS(row)
        if (is_in(row, section)) print_row(row, section);
}

/* Lists the settings without effect that have an argument, or those that have none. */
static void print_names(const char *introduction, bool has_argument)
{
    printf("%s\n\n", introduction);
    FOR_SETTINGS(row)
        if (is_in(row, WITHOUT_EFFECT) && (row->argument != NULL) == has_argument)
            printf("* `%s`%s\n", has_argument ? row->argument : row->key, row->flags & IN_OPERATOR_POLICY ? " \\*" : "");
    if (has_argument) printf("\n");
}

int main(void)
{
    static const char all[] = "Argument | Policy key | Type and range | If both are set | Compared | Meaning";
    print_section(QUEUES, "Queue arguments", all);
    print_section(STREAMS, "Stream arguments", all);
    printf("\nStreams also have these settings of queues:\n\n");
    FOR_SETTINGS(row)
        if (is_shared(row)) printf("* `%s`\n", row->argument ? row->argument : row->key);
    print_section(EXCHANGES, "Policies for exchanges and federation", "Policy key | Type and range | Meaning");
    printf("\n### Settings without effect\n\n");
    print_names("These arguments and their policy keys are validated, but have no effect:", true);
    print_names("The same applies to these policy keys:", false);
    return 0;
}
