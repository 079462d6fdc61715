#include "node/runtime/start/options.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/version.h"
#include "node/runtime/recovery/aside_catalogue.h"
#include "node/runtime/start/export_replica.h"
#include "node/runtime/start/owner.h"
#include "node/runtime/start/object_tool.h"
#include "node/runtime/start/openssl_check.h"
#include "node/sites/backup/tool.h"
#include "node/sites/backup/work_fs.h"
#include "router/members.h"

static const char help[] =
    "usage: warrend --config FILE|DIRECTORY [--set KEY=VALUE ...]\n"
    "\n"
    "Runs one node of a Warren cluster: a RabbitMQ-compatible message broker that replicates\n"
    "its queues with Raft.\n"
    "\n"
    "Configuration:\n"
    "  --config FILE       read FILE (one `key = value` per line), then conf.d/*.conf next to it\n"
    "  --config DIRECTORY  read the *.conf files in DIRECTORY in alphabetical order\n"
    "                      --config can be repeated. Without it, the environment variables\n"
    "                      RABBITMQ_CONFIG_FILE and RABBITMQ_CONFIG_FILES name the files.\n"
    "  --set KEY=VALUE     set one key, overriding the files; can be repeated\n"
    "  --check-config      validate the configuration and exit\n"
    "  --print-keys        print every key with its description, range and default, and exit\n"
    "\n"
    "Recovery (stop the node first, and read docs/operate/recovery.md):\n"
    "  --examine           check the node's files without changing them, print the result as JSON,\n"
    "                      and exit. warrenctl recover explains that result.\n"
    "  --salvage plan|apply\n"
    "                      save all that is intact in a single node's damaged data, print the result\n"
    "                      as JSON, and exit. Use it through warrenctl recover salvage.\n"
    "  --salvage NAME      the same for a node's data that was set aside, such as damaged-1, so that\n"
    "                      --export-replica can read it. The node may be running.\n"
    "  --reset             move the data in data_dir to a backup directory (*aside-N), then start\n"
    "                      as a new, empty node. It then joins its cluster as a new member.\n"
    "  --reset-only        move the data as --reset does, and exit\n"
    "  --force-lost-majority \"confirmed messages may be lost\"\n"
    "                      after the permanent loss of a majority of the nodes, make this node\n"
    "                      the only member of each Raft group that it has a replica of, and exit.\n"
    "                      Data that only the other replicas had is lost.\n"
    "  --groups 3,7        limit --force-lost-majority to these Raft groups\n"
    "  --export-replica DATA_DIR/retired/GROUP-TERM | DATA_DIR/groups/GROUP\n"
    "                      print the replica's messages for warrenctl import_messages, and exit.\n"
    "                      It needs no configuration, and accepts --skip-damaged and --definitions.\n"
    "  --names-from FOLDER take the names of its queues from this replica of Raft group 0\n"
    "\n"
    "Backups (these need no configuration; read docs/reference/backup-tools.md):\n"
    "  --verify-backup FOLDER\n"
    "                      check that the backup is complete and undamaged, print the result as\n"
    "                      JSON, and exit\n"
    "  --repair-backup FOLDER --to NEW\n"
    "                      write a valid backup with all that is intact, print what it lacks, and exit\n"
    "  --add-user          give that backup the user on standard input, with all permissions\n"
    "  --export-backup FOLDER\n"
    "                      print the backup's messages as JSON lines, and exit\n"
    "  --queue NAME        export only this queue\n"
    "  --vhost NAME        the vhost of that queue (default: /), or the only vhost to export\n"
    "  --replay-copies     export the copies that this queue keeps for replay, instead of its messages\n"
    "  --after-fork FILE   export only what came after the marks from GET /api/standby/fork\n"
    "  --skip-damaged      leave unreadable messages out of the export, and list them in its last line\n"
    "  --definitions       put the definitions, with their passwords, into the first line of the export\n"
    "  --index FILE        read the backup's index from FILE instead of FOLDER/backup.json\n"
    "\n"
    "Other options:\n"
    "  --object-store      read and write backups and archives on behalf of warrenctl\n"
    "  --list-manifest FILE\n"
    "                      print the segments that a manifest names, on behalf of warrenctl\n"
    "  --examine-set-aside FOLDER\n"
    "                      print the replicas in data that was set aside, on behalf of warrenctl\n"
    "  --work-cipher       encrypt temporary files on behalf of warrenctl\n"
    "  --version           print the version, commit and feature level, and exit\n"
    "  --help              print this help and exit\n"
    "\n"
    "Signals:\n"
    "  SIGTERM, SIGINT     stop gracefully: transfer leadership to other nodes, close client\n"
    "                      connections with reply code 320, and sync all data to disk\n"
    "  SIGHUP              reopen the log file and reload TLS certificates\n"
    "\n"
    "To try a single node:\n"
    "  warrend --set data_dir=./data --set listeners.tcp.default=127.0.0.1:5672 \\\n"
    "          --set management.tcp=127.0.0.1:15672\n"
    "To start a three-node cluster on this machine, run ha/cluster up in the source tree.\n";

static int usage(const char *word)
{
    fprintf(stderr, "warrend: %s\nTry: warrend --help\n", word);
    return EXIT_USAGE;
}

static int wrong_option(const char *option, bool known)
{
    fprintf(stderr, "warrend: %.*s: %s\nTry: warrend --help\n", (int)strcspn(option, "="), option, /* A secret may follow. */
            known ? "this option requires a value" : "unknown option");
    return EXIT_USAGE;
}

enum { WORDS_MAX = 256 };

/* What is given by words of the command line, in their order. */
struct words {
    const char *words[WORDS_MAX];
    int count;
};

static bool add_word(struct words *w, const char *word)
{
    if (w->count == WORDS_MAX) return false;
    w->words[w->count++] = word;
    return true;
}

/* The environment, files over it, --set over both. All that is wrong is told at once. */
static int read_config(struct config *c, const struct words *files, const struct words *sets)
{
    struct err err;
    if (openssl_check(&err)) {
        fprintf(stderr, "warrend: configuration: %s\n", err.text);
        return EXIT_CONFIG;
    }
    bool found = files->count > 0;
    const char *named = getenv("RABBITMQ_CONFIG_FILE");
    for (int i = 0; i < files->count; i++) config_environment_beside(c, files->words[i], NULL);
    if (!found && named) config_environment_beside(c, named, NULL);
    config_environment(c, NULL);
    for (int i = 0; i < files->count; i++) config_load_path(c, files->words[i], NULL);
    if (!found) config_load_environment_files(c, &found, NULL);
    for (int i = 0; i < sets->count; i++) config_set(c, sets->words[i], NULL);
    if (!found && !sets->count) return usage("no configuration was specified; use --config FILE or --set KEY=VALUE");
    if (!c->error_count && config_check(c, &err)) config_keep_error(c, err.text);
    for (size_t i = 0; i < c->warning_count; i++) fprintf(stderr, "warrend: warning: %s\n", c->warnings[i]);
    for (size_t i = 0; i < c->error_count; i++) fprintf(stderr, "warrend: configuration: %s\n", c->errors[i]);
    return c->error_count ? EXIT_CONFIG : -1;
}

static int export_replica(struct export_replica_options *replica, struct backup_options backup)
{
    if (!replica->folder) return usage("--names-from requires --export-replica");
    if (backup.verify || backup.export || backup.repair)
        return usage("--export-replica cannot be combined with a backup's folder");
    replica->skips_damage = backup.skips_damage;
    replica->with_definitions = backup.with_definitions;
    backup.skips_damage = backup.with_definitions = false;
    return backup_options_check(&backup) ? usage(backup_options_check(&backup)) : export_replica_run(replica);
}

static int examine_set_aside(const char *folder)
{
    struct err err;
    if (owner_become(folder, &err)) {
        fprintf(stderr, "warrend: %s\n", err.text);
        return EXIT_SOFTWARE;
    }
    json_t *found = aside_examine(folder);
    int failed = json_dumpf(found, stdout, JSON_COMPACT) || fflush(stdout);
    json_decref(found);
    return failed ? EXIT_SOFTWARE : 0;
}

int options_read(int argc, char **argv, struct options *o)
{
    static const struct option names[] = {{"config", required_argument, NULL, 'c'},
                                          {"set", required_argument, NULL, 's'},
                                          {"check-config", no_argument, NULL, 'k'},
                                          {"print-keys", no_argument, NULL, 'p'},
                                          {"examine", no_argument, NULL, 'x'},
                                          {"salvage", required_argument, NULL, 'S'},
                                          {"reset", no_argument, NULL, 'r'},
                                          {"reset-only", no_argument, NULL, 'o'},
                                          {"force-lost-majority", required_argument, NULL, 'f'},
                                          {"groups", required_argument, NULL, 'g'},
                                          {"export-replica", required_argument, NULL, 'e'},
                                          {"names-from", required_argument, NULL, 'n'},
                                          {"version", no_argument, NULL, 'v'},
                                          {"verify-backup", required_argument, NULL, 'V'},
                                          {"repair-backup", required_argument, NULL, 'P'},
                                          {"to", required_argument, NULL, 'T'},
                                          {"add-user", no_argument, NULL, 'U'},
                                          {"index", required_argument, NULL, 'I'},
                                          {"export-backup", required_argument, NULL, 'E'},
                                          {"queue", required_argument, NULL, 'Q'},
                                          {"vhost", required_argument, NULL, 'H'},
                                          {"replay-copies", no_argument, NULL, 'R'},
                                          {"after-fork", required_argument, NULL, 'A'},
                                          {"skip-damaged", no_argument, NULL, 'K'},
                                          {"definitions", no_argument, NULL, 'D'},
                                          {"object-store", no_argument, NULL, 'O'},
                                          {"work-cipher", no_argument, NULL, 'W'},
                                          {"list-manifest", required_argument, NULL, 'L'},
                                          {"examine-set-aside", required_argument, NULL, 'X'},
                                          {"help", no_argument, NULL, 'h'},
                                          {0}};
    struct backup_options backup = {0};
    struct export_replica_options replica = {0};
    struct words files = {0}, sets = {0};
    int option;
    config_defaults(&o->config);
    opterr = 0; /* we say it ourselves */
    while ((option = getopt_long(argc, argv, ":h", names, NULL)) != -1) {
        switch (option) {
        case 'c':
            if (!add_word(&files, optarg)) return usage("too many --config options");
            break;
        case 's':
            if (!add_word(&sets, optarg))
                return usage("too many --set options; move the settings into a configuration file");
            break;
        case 'k':
            o->check_only = true;
            break;
        case 'p':
            config_print_keys(stdout);
            return 0;
        case 'f':
            o->force = optarg;
            break;
        case 'g':
            o->force_groups = optarg;
            break;
        case 'e':
            replica.folder = optarg;
            break;
        case 'n':
            replica.names_from = optarg;
            break;
        case 'x':
            o->examine = true;
            break;
        case 'S':
            if (strcmp(optarg, "plan") != 0 && strcmp(optarg, "apply") != 0 &&
                !strstr(optarg, "aside-") && (strstr(optarg, "damaged-") != optarg || strchr(optarg, '/')))
                return usage("--salvage takes plan, apply, or a name that warrenctl set_aside lists");
            o->salvage = optarg;
            break;
        case 'r':
            o->reset = true;
            break;
        case 'o':
            o->reset = o->reset_only = true;
            break;
        case 'V':
            backup.verify = optarg;
            break;
        case 'P':
            backup.repair = optarg;
            break;
        case 'T':
            backup.to = optarg;
            break;
        case 'U':
            backup.adds_user = true;
            break;
        case 'I':
            backup.index = optarg;
            break;
        case 'E':
            backup.export = optarg;
            break;
        case 'Q':
            backup.queue = optarg;
            break;
        case 'H':
            backup.vhost = optarg;
            break;
        case 'A':
            backup.after_fork = optarg;
            break;
        case 'R':
            backup.of_replay_copies = true;
            break;
        case 'K':
            backup.skips_damage = true;
            break;
        case 'D':
            backup.with_definitions = true;
            break;
        case 'O':
            return object_tool_run();
        case 'L':
            return backup_tool_list_manifest(optarg);
        case 'X':
            return examine_set_aside(optarg);
        case 'W':
            return work_cipher_run();
        case 'v':
            printf("warrend %s (commit %s, level %d)\n", warren_version, warren_commit, LEVEL_NOW);
            return 0;
        case 'h':
            fputs(help, stdout);
            return 0;
        default:
            return wrong_option(argv[optind - 1], option == ':');
        }
    }
    if (optind < argc) return usage("unexpected argument; warrend accepts only options");
    if (replica.folder || replica.names_from) return export_replica(&replica, backup);
    if (backup_options_check(&backup)) return usage(backup_options_check(&backup));
    if (backup.verify || backup.export || backup.repair) return backup_tool_run(&backup);
    return read_config(&o->config, &files, &sets);
}
