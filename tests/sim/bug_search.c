#include "tests/sim/bug_search.h"

#include <inttypes.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"

enum { TEXT_SIZE = 600, EXIT_FINDING = 3 };
enum outcome { PASSED, FINDING, CRASHED };

/* Each seed has its own process, because a broken product may crash. */
static enum outcome run_seed(const struct sim_options *options, char text[TEXT_SIZE])
{
    int ends[2];
    CHECK(pipe(ends) == 0);
    fflush(stdout);
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        bool passed = world_run(options, text, TEXT_SIZE);
        fflush(stdout);
        CHECK(write(ends[1], text, strlen(text)) >= 0);
        _exit(passed ? EXIT_SUCCESS : EXIT_FINDING);
    }
    close(ends[1]);
    ssize_t size = read(ends[0], text, TEXT_SIZE - 1);
    close(ends[0]);
    text[size > 0 ? size : 0] = 0;
    int status;
    CHECK(waitpid(child, &status, 0) == child);
    if (WIFEXITED(status) && WEXITSTATUS(status) == EXIT_SUCCESS) return PASSED;
    if (WIFEXITED(status) && WEXITSTATUS(status) == EXIT_FINDING) return FINDING;
    snprintf(text, TEXT_SIZE, "the process crashed with wait status %d", status);
    return CRASHED;
}

static bool passes_without_fault(struct sim_options options)
{
    char text[TEXT_SIZE];
    options.bugs = (struct sim_bugs){0};
    if (run_seed(&options, text) == PASSED) return true;
    printf("seed %" PRIu64 ": FAILED without the planted fault too: %s\n", options.seed, text);
    return false;
}

bool bug_search(const struct sim_options *options, uint64_t first, uint64_t last, const char *expected)
{
    regex_t pattern;
    if (regcomp(&pattern, expected ? expected : ".", REG_EXTENDED | REG_NOSUB)) {
        fprintf(stderr, "warren-sim: --expect needs an extended regular expression\n");
        return false;
    }
    struct sim_options one = *options;
    bool found = false;
    for (uint64_t seed = first; seed <= last && !found; seed++) {
        char text[TEXT_SIZE];
        one.seed = seed;
        enum outcome outcome = run_seed(&one, text);
        found = outcome == FINDING && regexec(&pattern, text, 0, NULL, 0) == 0;
        if (outcome != PASSED)
            printf("seed %" PRIu64 ": %s: %s\n", seed, found ? "found" : "not the expected finding", text);
    }
    regfree(&pattern);
    if (!found) printf("FAILED: no seed from %" PRIu64 " to %" PRIu64 " has the expected finding\n", first, last);
    return found && passes_without_fault(one);
}
