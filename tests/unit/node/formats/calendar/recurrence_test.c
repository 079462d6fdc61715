/* Cron expressions, time zones and intervals. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "node/formats/calendar/cron.h"
#include "node/formats/calendar/recurrence.h"

static uint64_t utc_ms(const char *text)
{
    struct tm t = {0};
    assert_non_null(strptime(text, "%Y-%m-%d %H:%M", &t));
    return 1000 * (uint64_t)timegm(&t);
}

static uint64_t next(const struct recurrence *rule, uint64_t after_ms)
{
    uint64_t next_ms;
    assert_true(recurrence_next(rule, after_ms, &next_ms, NULL));
    return next_ms;
}

static void expressions_match_in_utc_and_through_clock_changes(void **state)
{
    static const struct {
        const char *cron, *zone, *times[4]; /* in UTC; the first is the start */
    } cases[] = {
        {"*/20 9-17 * * MON-fri", "", {"2027-01-08 17:20", "2027-01-08 17:40", "2027-01-11 09:00", "2027-01-11 09:20"}},
        {" @Daily\r\n", "utc", {"2027-12-31 00:00", "2028-01-01 00:00", "2028-01-02 00:00", "2028-01-03 00:00"}},
        {"0 0 29 feb *", "", {"2095-01-01 00:00", "2096-02-29 00:00", "2104-02-29 00:00", "2108-02-29 00:00"}},
        {"0 0 13 * 7", "", {"2027-01-09 00:00", "2027-01-10 00:00", "2027-01-13 00:00", "2027-01-17 00:00"}},
        {"0 30 6 ? * sat-sun", "Asia/Kolkata", {"2027-01-08 00:00", "2027-01-09 01:00", "2027-01-10 01:00", "2027-01-16 01:00"}},
        /* A skipped time comes once at the change, and a repeated time once before it. */
        {"15,45 2 * * *", "Europe/Berlin", {"2027-03-27 01:30", "2027-03-27 01:45", "2027-03-28 01:00", "2027-03-29 00:15"}},
        {"0 2,3 * * *", "Europe/Berlin", {"2027-03-27 12:00", "2027-03-28 01:00", "2027-03-29 00:00", "2027-03-29 01:00"}},
        {"30 2 * * *", "Europe/Berlin", {"2027-10-30 00:00", "2027-10-30 00:30", "2027-10-31 00:30", "2027-11-01 01:30"}},
        {"30 2 * * *", "America/New_York", {"2050-03-12 00:00", "2050-03-12 07:30", "2050-03-13 07:00", "2050-03-14 06:30"}},
        {"30 * * * *", "Europe/Berlin", {"2027-10-31 00:00", "2027-10-31 00:30", "2027-10-31 01:30", "2027-10-31 02:30"}},
        {"30 * * * *", "Europe/Berlin", {"2027-03-28 00:00", "2027-03-28 00:30", "2027-03-28 01:30", "2027-03-28 02:30"}},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct recurrence rule = {.cron = slice_str(cases[i].cron), .time_zone = slice_str(cases[i].zone)};
        for (size_t k = 1; k < 4; k++) assert_int_equal(next(&rule, utc_ms(cases[i].times[k - 1])), utc_ms(cases[i].times[k]));
    }
}

/* The files list the changes until 2037 at most, so the later years test the rule in their footers. */
static void zones_agree_with_the_c_library(void **state)
{
    static const char *const names[] = {"Europe/Berlin",  "Europe/Dublin", "America/Santiago", "America/Nuuk", "Australia/Lord_Howe",
                                        "Asia/Jerusalem", "Africa/Cairo",  "Africa/Casablanca", "Pacific/Chatham", "Etc/GMT+5"};
    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct time_zone zone;
        struct tm t;
        assert_true(time_zone_open(&zone, slice_str(names[i]), NULL));
        setenv("TZ", names[i], 1);
        tzset();
        for (time_t at = 1700000000; at < 3000000000; at += INT64_C(20) * SECONDS_PER_DAY) {
            struct zone_period period = time_zone_period(&zone, at);
            assert_int_equal(period.offset_s, localtime_r(&at, &t)->tm_gmtoff);
            if (period.start_s > 0) assert_int_equal(period.offset_s, localtime_r(&(time_t){period.start_s}, &t)->tm_gmtoff);
            if (period.end_s < INT64_C(4000000000))
                assert_int_equal(period.offset_s, localtime_r(&(time_t){period.end_s - 1}, &t)->tm_gmtoff);
        }
        time_zone_close(&zone);
    }
}

static void wrong_expressions_and_zones_are_refused(void **state)
{
    static const char *const expressions[] = {"",          "* * * *",    "* * * * * * *", "60 * * * *", "* * 0 * *", "5-1 * * * *",
                                              "*/0 * * * *", "1,,2 * * * *", "0 0 30 2 *",    "0 0 L * *",  "@reboot",   "1- * * * *"};
    static const char *const zones[] = {"Europe", "Mars/Olympus", "Europe/../UTC", "/etc/localtime", "localtime", "right/UTC"};
    struct time_zone zone;
    (void)state;
    for (size_t i = 0; i < sizeof expressions / sizeof *expressions; i++)
        assert_false(cron_parse(&(struct cron){0}, slice_str(expressions[i]), NULL));
    for (size_t i = 0; i < sizeof zones / sizeof *zones; i++) {
        assert_false(time_zone_open(&zone, slice_str(zones[i]), NULL));
        time_zone_close(&zone);
    }
}

static void an_interval_keeps_its_phase_until_the_end(void **state)
{
    struct recurrence rule = {.interval_ms = 100, .first_ms = 1030, .end_ms = 2030};
    (void)state;
    assert_int_equal(next(&rule, 1030), 1130);
    assert_int_equal(next(&rule, 1999), 2030);
    assert_int_equal(next(&rule, 2030), RECURRENCE_NEVER);
}

static void each_match_can_have_repeats(void **state)
{
    struct recurrence rule = {.cron = slice_str("* * * * *"), .interval_ms = 1000, .delay_ms = 500, .repeats = 2, .first_ms = 120500};
    static const uint64_t times[] = {61000, 120500, 121500, 122500, 180500, 181500};
    (void)state;
    for (size_t k = 1; k < sizeof times / sizeof *times; k++) assert_int_equal(next(&rule, times[k - 1]), times[k]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(expressions_match_in_utc_and_through_clock_changes),
        cmocka_unit_test(zones_agree_with_the_c_library),
        cmocka_unit_test(wrong_expressions_and_zones_are_refused),
        cmocka_unit_test(an_interval_keeps_its_phase_until_the_end),
        cmocka_unit_test(each_match_can_have_repeats),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
