/* warren-sim --swarm: runs each seed in a process of its own, so that a failed CHECK is reported with its seed. */
#include <getopt.h>
#include <inttypes.h>
#include <regex.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/hooks.h"

enum {
    CPU_LIMIT_S = 300,        /* A seed that needs more is in an endless loop. */
    CPU_LIMIT_PER_WIPE_S = 2, /* is added, because --wipes makes the run longer */
    EXIT_FINDING = 3,
};

static void run_in_child(const struct sim_options *options, bool brief)
{
    char text[1000];
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    rlim_t limit_s = CPU_LIMIT_S + (rlim_t)options->wipes * CPU_LIMIT_PER_WIPE_S;
    setrlimit(RLIMIT_CPU, &(struct rlimit){limit_s, limit_s + 1});
    FILE *result = fdopen(dup(STDOUT_FILENO), "w");
    if (!result || (brief && !freopen("/dev/null", "w", stdout))) abort();
    bool passed = swarm_run(options, text, sizeof text);
    fflush(stdout);
    fprintf(result, "seed %" PRIu64 ": %s%s", options->seed, passed ? "" : "FAILED: ", text);
    if (passed) exceptions_end_seed(result);
    fputc('\n', result);
    fclose(result);
    exit(passed ? EXIT_SUCCESS : EXIT_FINDING); /* not _exit(): gcov and the leak checker run at exit */
}

static bool run_seed(const struct sim_options *options, bool brief)
{
    int status;
    exceptions_begin_seed();
    pid_t child = fork();
    if (child == 0) run_in_child(options, brief);
    if (child < 0 || waitpid(child, &status, 0) != child) abort();
    if (WIFSIGNALED(status))
        printf("seed %" PRIu64 ": FAILED: the process died of signal %d\n", options->seed, WTERMSIG(status));
    else if (WEXITSTATUS(status) != EXIT_SUCCESS && WEXITSTATUS(status) != EXIT_FINDING)
        printf("seed %" PRIu64 ": FAILED: the process exited with code %d\n", options->seed, WEXITSTATUS(status));
    return WIFEXITED(status) && WEXITSTATUS(status) == EXIT_SUCCESS;
}

static bool plan_matches(const struct sim_options *options)
{
    regex_t expression;
    char *text;
    size_t size;
    if (!options->plan) return true;
    if (regcomp(&expression, options->plan, REG_EXTENDED | REG_NOSUB)) {
        fprintf(stderr, "--plan needs an extended regular expression\n");
        exit(2);
    }
    FILE *out = open_memstream(&text, &size);
    if (!out) abort();
    swarm_print_plan(options, out);
    fclose(out);
    bool matches = !regexec(&expression, text, 0, NULL, 0);
    regfree(&expression);
    free(text);
    return matches;
}

int swarm_command(const char *program, const struct sim_options *options, uint64_t first, uint64_t last,
                  bool keep_going)
{
    struct sim_options one = *options;
    int code = 0;
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (one.seed = first; one.seed <= last; one.seed++) {
        if (!plan_matches(&one)) continue;
        if (one.verbose) swarm_print_plan(&one, stdout);
        if (run_seed(&one, keep_going)) continue;
        code = 1;
        if (keep_going) continue;
        swarm_print_plan(&one, stdout);
        printf("repeat it with: %s --seeds %" PRIu64 "-%" PRIu64 " --run %" PRIu64 " -v", program, one.seed, one.seed,
               one.run_ms);
        if (one.stomp) printf(" --stomp");
        if (one.amqp10) printf(" --amqp10");
        if (one.mqtt) printf(" --mqtt");
        if (one.kafka) printf(one.transactions ? " --transactions" : " --kafka");
        if (one.witness) printf(" --witness");
        if (one.wipes) printf(" --wipes %u", one.wipes);
        if (one.queue_moves) printf(" --queue-moves");
        if (one.scenario) printf(" --scenario %s", one.scenario);
        printf("\n");
        return code;
    }
    exceptions_print_totals(stdout);
    return code;
}

static int usage(const char *program, const char *problem)
{
    fprintf(stderr, "%s: %s\nTry: %s --help\n", program, problem, program);
    return 2;
}

/* Reads a positive number that is followed by `end`. Returns what follows that character, or NULL. */
static const char *read_number(const char *text, char end, uint64_t *number)
{
    char *rest;
    if (!text || *text < '1' || *text > '9') return NULL;
    *number = strtoull(text, &rest, 10);
    return *rest == end ? rest + 1 : NULL;
}

int swarm_main(const char *program, const char *help, uint64_t run_ms, int argc, char **argv)
{
    static const struct option names[] = {
        {"seeds", required_argument, NULL, 's'}, {"forever", no_argument, NULL, 'f'},
        {"run", required_argument, NULL, 'r'},   {"keep-going", no_argument, NULL, 'k'},
        {"help", no_argument, NULL, 'h'},        {"amqp10", no_argument, NULL, 'a'},
        {"mqtt", no_argument, NULL, 'm'},        {"kafka", no_argument, NULL, 'K'},
        {"plan", required_argument, NULL, 'p'},
        {"transactions", no_argument, NULL, 'x'},
        {"queue-moves", no_argument, NULL, 'V'}, {0}};
    struct sim_options options = {.swarm = true, .run_ms = run_ms};
    uint64_t first = 1, last = 20;
    bool forever = false, keep_going = false;
    for (int option; (option = getopt_long(argc, argv, "vh", names, NULL)) != -1;) {
        if (option == 's' && (!read_number(read_number(optarg, '-', &first), 0, &last) || last < first))
            return usage(program, "--seeds needs a range such as 1-20");
        if (option == 'r' && !read_number(optarg, 0, &options.run_ms))
            return usage(program, "--run needs a positive number");
        if (option == '?') return usage(program, "unknown option");
        if (option == 'h') return fputs(help, stdout) < 0;
        if (option == 'p') options.plan = optarg;
        options.amqp10 |= option == 'a';
        options.queue_moves |= option == 'V';
        options.mqtt |= option == 'm';
        options.kafka |= option == 'K' || option == 'x';
        options.transactions |= option == 'x';
        forever |= option == 'f';
        keep_going |= option == 'k';
        options.verbose += option == 'v';
    }
    if (optind < argc) return usage(program, "unexpected argument");
    group_library_init();
    return swarm_command(program, &options, first, forever ? UINT64_MAX : last, keep_going);
}
