"""The command line: switches anywhere between the words, as RabbitMQ's tools take them."""

from .outcome import BadUsage

# Long name -> kind. A flag takes no value; `--no-NAME` switches it off. A list collects the values of a repeated option.
GLOBAL = {
    "node": str, "vhost": str, "timeout": float, "quiet": bool, "silent": bool, "longnames": bool, "formatter": str,
    "table-headers": bool, "dry-run": bool, "help": bool, "version": bool, "erlang-cookie": str, "printer": str,
"file": str,
    "script-name": str, "offline": bool,
    "url": str, "dir": str, "config": str, "username": str, "password": str, "token": str, "ca-file": str, "insecure": bool,
}
LETTERS = {"n": "node", "p": "vhost", "t": "timeout", "q": "quiet", "s": "silent", "l": "longnames", "?": "help",
           "h": "help"}
# What the global switches mean, for the help: (switch, text).
DESCRIPTIONS = [
    ("-n, --node <node>", "target node: a node name, a node number of ha/cluster, or host:port"),
    ("    --url <url>", "management API, such as http://127.0.0.1:15672 or unix:/run/warren/warren.sock (WARREN_URL)"),
    ("    --dir <directory>", "directory of a cluster started by ha/cluster (WARREN_DIR; default: .cluster)"),
    ("    --config <file>", "configuration file of a node on this machine (WARREN_CONFIG; default: /etc/warren/warren.conf)"),
    ("    --username, --password", "credentials (WARREN_USERNAME, WARREN_PASSWORD; default: guest)"),
    ("    --token <token>", "an OAuth 2 access token in place of the credentials (WARREN_TOKEN)"),
    ("    --ca-file <file>, --insecure", "for HTTPS: verify the node's certificate with this CA file, or skip verification"),
    ("-p, --vhost <vhost>", "virtual host (default: /)"),
    ("-t, --timeout <seconds>", "exit with code 75 if the command takes longer"),
    ("-q, --quiet", "suppress informational messages"),
    ("-s, --silent", "suppress informational messages and table headers"),
    ("    --formatter <name>", "output format: json, csv, table, pretty_table or erlang"),
    ("    --no-table-headers", "omit table headers"),
    ("    --dry-run", "make the command's checks, and change nothing; a command that cannot do so refuses the option"),
    ("-?, --help", "show a command's options and examples"),
]


def parse(words, switches=None, letters=None):
    """Gives (words that are no switches, {name: value}, [(switch, value) that are wrong]).

    `switches` and `letters` are those of the command, beside the global ones; None while the command is not known yet:
    then a switch that is not known is let pass, with the word after it when that could be its value."""
    known = {**GLOBAL, **(switches or {})}
    short = {**LETTERS, **(letters or {})}
    rest, found, wrong = [], {}, []
    at = 0
    while at < len(words):
        word = words[at]
        at += 1
        if word == "--":
            rest += words[at:]
            break
        if len(word) < 2 or word[0] != "-" or _is_number(word):
            rest.append(word)
            continue
        given, equals, value = word.partition("=")
        name = given[2:].replace("_", "-") if given.startswith("--") else short.get(given[1:])
        if name not in known and name and name.startswith("no-") and known.get(name[3:]) is bool:
            found[name[3:]] = False
        elif name not in known:
            if switches is not None:
                wrong.append((given, value))
        elif known[name] is bool:
            found[name] = value.lower() not in ("false", "no", "0") if equals else True
        else:
            if not equals:
                if at == len(words):
                    wrong.append((given, ""))
                    continue
                value = words[at]
                at += 1
            _take(known[name], name, given, value, found, wrong)
    return rest, found, wrong


def _take(kind, name, given, value, found, wrong):
    try:
        found[name] = [*found.get(name, []), value] if kind is list else kind(value)
    except ValueError:
        wrong.append((given, value))


def _is_number(word):
    return word[1:].replace(".", "", 1).isdigit()


def check(wrong):
    if wrong:
        lines = "\n".join(f"{switch} : {value}" for switch, value in wrong)
        raise BadUsage(f"Invalid options for this command:\n{lines}")
