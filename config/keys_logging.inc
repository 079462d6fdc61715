/* The keys of logging. */
#define LOG_LEVELS "debug|info|notice|warn|warning|error|critical|alert|emergency|none"
/* The number is that of enum log_category. */
#define LOG_CATEGORY(name, number)                                                                         \
    {                                                                                                      \
        "log." name ".level", KEY_TEXT, AT(log.category_levels[number]), "", 0, 0,                         \
            "The minimum log level for the category `" name "`.", .choices = LOG_LEVELS, .example = "info" \
    }
{"log.file", KEY_TEXT, AT(log.file), "", 0, 0,
 "The log file: an absolute path, or a name in log.dir. `false` disables file logging. If neither log.file nor "
 "log.dir is set, the node writes no log file.",
 .section = "Logging"},
{"log.dir", KEY_TEXT, AT(log.dir), "", 0, 0,
 "The directory of the log file. If log.file is not set, the file is named after the node: `NODENAME.log`.",
 .example = "/var/log/warren"},
{"log.level", KEY_TEXT, AT(log.level), "info", 0, 0,
 "The minimum log level for outputs and categories that have no level of their own.", .choices = LOG_LEVELS},
LOG_CATEGORY("default", 0),
LOG_CATEGORY("connection", 1),
LOG_CATEGORY("channel", 2),
LOG_CATEGORY("queue", 3),
LOG_CATEGORY("mirroring", 4),
LOG_CATEGORY("federation", 5),
LOG_CATEGORY("shovel", 6),
LOG_CATEGORY("upgrade", 7),
LOG_CATEGORY("ra", 8),
{"log.file.level", KEY_TEXT, AT(log.file_level), "", 0, 0, "The minimum log level for the log file.",
 .choices = LOG_LEVELS, .example = "info"},
{"log.file.formatter", KEY_TEXT, AT(log.file_formatter), "plaintext", 0, 0,
 "The format of the log file. `json` writes one object per line, with the members `time`, `level`, `msg`, "
 "`domain`, `node`, `shard` and `fields` (the key=value pairs of the event).",
 .choices = "plaintext|json"},
{"log.file.rotation.size", KEY_INTEGER, AT(log.rotation_size), "0", 0, INT64_C(1) << 40,
 "Rotate the log file when it reaches this size, in bytes. The old file is renamed to `FILE.0`. 0 disables "
 "rotation by size."},
{"log.file.rotation.date", KEY_TEXT, AT(log.rotation_date), "", 0, 0,
 "Rotate the log file on a schedule, in UTC. $D0 is daily at midnight, $W1D6 is Mondays at 06:00, and $M1D0 is "
 "midnight on the first day of each month.",
 .example = "$D0"},
{"log.file.rotation.count", KEY_INTEGER, AT(log.rotation_count), "10", 0, 1000,
 "The number of rotated log files to keep. `FILE.0` is the newest. 0 keeps none."},
{"log.console", KEY_BOOLEAN, AT(log.console), "false", 0, 0,
 "Log to the console in addition to other outputs. If no other output is configured, the node always logs to the "
 "console."},
{"log.console.stdio", KEY_TEXT, AT(log.console_stdio), "stderr", 0, 0, "The output stream for console logging.",
 .choices = "stderr|stdout"},
{"log.console.level", KEY_TEXT, AT(log.console_level), "", 0, 0, "The minimum log level for the console.",
 .choices = LOG_LEVELS, .example = "info"},
{"log.console.formatter", KEY_TEXT, AT(log.console_formatter), "plaintext", 0, 0,
 "The format of console log lines.", .choices = "plaintext|json"},
{"log.syslog", KEY_BOOLEAN, AT(log.syslog), "false", 0, 0, "Log to a syslog server."},
{"log.syslog.host", KEY_TEXT, AT(log.syslog_host), "localhost", 0, 0,
 "The host name or address of the syslog server, or the path of a local socket such as `/dev/log`. log.syslog.ip "
 "is an alias."},
{"log.syslog.port", KEY_INTEGER, AT(log.syslog_port), "514", 1, 65535, "The port of the syslog server."},
{"log.syslog.transport", KEY_TEXT, AT(log.syslog_transport), "udp", 0, 0,
 "The transport for syslog messages. `tcp` prefixes each message with its length (RFC 6587) and buffers up to 256 "
 "KiB while the server is unreachable. TLS is not supported.",
 .choices = "udp|tcp"},
{"log.syslog.protocol", KEY_TEXT, AT(log.syslog_protocol), "rfc3164", 0, 0, "The syslog protocol format.",
 .choices = "rfc3164|rfc5424"},
{"log.syslog.facility", KEY_TEXT, AT(log.syslog_facility), "daemon", 0, 0, "The syslog facility.",
 .choices = "kern|kernel|user|mail|daemon|auth|syslog|lpr|news|uucp|cron|authpriv|ftp|ntp|audit|alert|clock|local0|"
            "local1|local2|local3|local4|local5|local6|local7"},
{"log.syslog.identity", KEY_TEXT, AT(log.syslog_identity), "warren", 0, 0, "The program name in syslog messages."},
{"log.syslog.level", KEY_TEXT, AT(log.syslog_level), "", 0, 0, "The minimum log level for syslog.",
 .choices = LOG_LEVELS, .example = "warning"},
{"log.syslog.formatter", KEY_TEXT, AT(log.syslog_formatter), "plaintext", 0, 0,
 "The format of the text in syslog messages.", .choices = "plaintext|json"},
{"log.journald", KEY_BOOLEAN, AT(log.journald), "false", 0, 0,
 "Log to the systemd journal, with the fields `WARREN_CATEGORY`, `WARREN_NODE` and `WARREN_SHARD`."},
{"log.journald.level", KEY_TEXT, AT(log.journald_level), "", 0, 0, "The minimum log level for the systemd journal.",
 .choices = LOG_LEVELS, .example = "info"},
