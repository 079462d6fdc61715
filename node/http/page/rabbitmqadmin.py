#!/usr/bin/env python3
"""Manages a broker through its HTTP API. It accepts the command lines of both versions of RabbitMQ's rabbitmqadmin.

Version 1:

    rabbitmqadmin [options] list queues [COLUMN ...]        also: exchanges, bindings, users, vhosts, policies, connections ...
    rabbitmqadmin [options] show overview [COLUMN ...]
    rabbitmqadmin [options] declare queue name=orders durable=true arguments='{"x-max-length": 10}'
    rabbitmqadmin [options] delete queue name=orders        for a binding: source= destination_type= destination= properties_key=
    rabbitmqadmin [options] publish exchange=amq.default routing_key=orders payload=hello
    rabbitmqadmin [options] get queue=orders count=5 ackmode=ack_requeue_false
    rabbitmqadmin [options] purge queue name=orders | close connection name=NAME
    rabbitmqadmin [options] export FILE | import FILE

Version 2:

    rabbitmqadmin [options] queues declare --name orders --type quorum
    rabbitmqadmin [options] definitions import --file FILE

'rabbitmqadmin --help' lists the options, and 'rabbitmqadmin help GROUP' the commands of version 2 in one of these groups:
"""

# Users download this script from a node, so it is one file, and needs only Python 3.7 and its standard library.

from __future__ import annotations

import argparse
import base64
import collections
import configparser
import contextlib
import hashlib
import http.client
import json
import os
import re
import socket
import ssl
import sys
import textwrap
from typing import Any, Callable, Dict, Iterable
from urllib.parse import quote, urlsplit

Options = argparse.Namespace        # The global options.
Values = Dict[str, Any]             # The options of one command, or an object of the API.
Handler = Callable[[Options, Values], None]
EXIT_SYNTAX, EXIT_USAGE, EXIT_DATA, EXIT_UNAVAILABLE = 2, 64, 65, 69

LISTS = {"users": "", "vhosts": "", "connections": "", "exchanges": "", "bindings": "", "permissions": "", "channels": "",
         "consumers": "", "queues": "", "policies": "", "operator_policies": "", "parameters": "", "nodes": "",
         "vhost_limits": ""}
OF_VHOST = {"exchanges", "bindings", "queues", "policies", "operator_policies", "parameters", "consumers"}
DEFAULT_COLUMNS = {"queues": ["name", "messages"], "exchanges": ["name", "type"], "vhosts": ["name", "messages"],
                   "bindings": ["source", "destination", "routing_key"], "connections": ["name", "user", "channels"],
                   "channels": ["name", "user"], "nodes": ["name", "type", "mem_used"], "users": ["name", "tags"],
                   "consumers": ["channel_details.name", "queue.name", "consumer_tag"],
                   "overview": ["rabbitmq_version", "cluster_name", "queue_totals.messages", "object_totals.queues"]}
# what -> path, needed, optional with defaults; names in a path are taken out of the body
DECLARE = {
    "exchange": ("/exchanges/{vhost}/{name}", {"name", "type"}, {"auto_delete": False, "durable": True, "internal": False,
                                                                "arguments": {}}),
    "queue": ("/queues/{vhost}/{name}", {"name"}, {"auto_delete": False, "durable": True, "arguments": {}, "node": None,
                                                   "queue_type": None}),
    "binding": ("/bindings/{vhost}/e/{source}/{destination_type}/{destination}", {"source", "destination"},
                {"destination_type": "queue", "routing_key": "", "arguments": {}}),
    "vhost": ("/vhosts/{name}", {"name"}, {"tracing": None, "description": None, "tags": None, "default_queue_type": None}),
    "user": ("/users/{name}", {"name", "tags"}, {"password": None, "password_hash": None, "hashing_algorithm": None}),
    "permission": ("/permissions/{vhost}/{user}", {"vhost", "user", "configure", "write", "read"}, {}),
    "parameter": ("/parameters/{component}/{vhost}/{name}", {"component", "name", "value"}, {}),
    "policy": ("/policies/{vhost}/{name}", {"name", "pattern", "definition"}, {"priority": 0, "apply-to": None}),
    "operator_policy": ("/operator-policies/{vhost}/{name}", {"name", "pattern", "definition"}, {"priority": 0, "apply-to": None}),
    "vhost_limit": ("/vhost-limits/{vhost}/{name}", {"vhost", "name", "value"}, {}),
}
DELETE = {
    "exchange": "/exchanges/{vhost}/{name}", "queue": "/queues/{vhost}/{name}", "vhost": "/vhosts/{name}",
    "binding": "/bindings/{vhost}/e/{source}/{destination_type}/{destination}/{properties_key}", "user": "/users/{name}",
    "permission": "/permissions/{vhost}/{user}", "parameter": "/parameters/{component}/{vhost}/{name}",
    "policy": "/policies/{vhost}/{name}", "operator_policy": "/operator-policies/{vhost}/{name}",
    "vhost_limit": "/vhost-limits/{vhost}/{name}",
}
JSON_WORDS = {"arguments", "definition", "value", "properties"}


class Problem(Exception):
    """`code` is the exit code of version 2, and `status` the HTTP status, if the broker replied."""

    def __init__(self, text: str, code: int = EXIT_DATA, status: int = 0) -> None:
        super().__init__(text)
        self.code, self.status = code, status


def main():
    if sys.argv[1:] == ["--version"]:   # Dockerfiles check their copy of version 1 in this way.
        print("rabbitmqadmin of Warren, with the command lines of versions 1 and 2")
        return 0
    command = None
    try:
        parser, arguments = global_options(), sys.argv[1:]
        before, words = split_arguments(arguments)
        command = find_command(words)
        if command:
            values, rest = scan(command, words[2:])
            options, rest = parser.parse_known_args(before + rest)
            if is_v2(command, options, values, rest):
                return run_v2(command, options, values, rest)
        command = None
        options, words = parser.parse_known_args(arguments)
        return run_v1(options, words)
    except Problem as error:
        problem = error
    except (OSError, http.client.HTTPException) as error:
        problem = Problem(str(error))
    except ValueError as error:
        problem = Problem(f"invalid JSON or number: {error}")
    print(f"*** {problem}", file=sys.stderr)
    if command and command.group == "health_check" and problem.code == EXIT_DATA:
        return EXIT_UNAVAILABLE
    has_v2_codes = not command.keeps_v1_results if command else problem.code == EXIT_SYNTAX
    return problem.code if has_v2_codes else 1


def run_v1(options, words):
    command, *words = words or ["help"]
    if command == "help" or command not in V1_COMMANDS:
        show_help(words if command == "help" else [])
        return 0 if command == "help" else 1
    complete_options(options, strict=False)
    V1_COMMANDS[command](options, words)
    return 0


# --- global options, variables and the configuration file ---

DEFAULT_CONFIG = "~/.rabbitmqadmin.conf"
# An option's name -> its variable, without RABBITMQADMIN_.
VARIABLES = {"config": "CONFIG_FILE_PATH", "node": "NODE_ALIAS", "host": "TARGET_HOST", "port": "TARGET_PORT", "base_uri": "BASE_URI",
             "path_prefix": "API_PATH_PREFIX", "vhost": "TARGET_VHOST", "username": "USERNAME", "password": "PASSWORD",
             "ssl": "USE_TLS", "request_timeout": "TIMEOUT", "quiet": "QUIET_MODE", "verbose": "VERBOSE",
             "non_interactive": "NON_INTERACTIVE_MODE", "table_style": "TABLE_STYLE"}
# A key of the configuration file -> the option's name, where they differ.
FILE_KEYS = {"hostname": "host", "virtual_host": "vhost", "tls": "ssl", "ca_certificate_bundle_path": "ssl_ca_cert_file",
             "client_certificate_file_path": "ssl_cert_file", "client_private_key_file_path": "ssl_key_file"}
TOML_VALUE = re.compile(r"""("(?:[^"\\]|\\.)*"|'[^']*'|true|false|[0-9]+)\s*(#.*)?""")
SECTION = re.compile(r"""\s*\[\s*["']?(.*?)["']?\s*\]""")


def global_options(with_help: bool = True) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(usage="rabbitmqadmin [options] COMMAND ...", add_help=with_help,
                                     epilog="Run 'rabbitmqadmin help' to list the commands.")
    flag = {"action": "store_true"}
    for names, more in (("-c --config", {}), ("-N --node", {"help": "section of the configuration file"}), ("-H --host", {}),
                        ("-P --port", {"type": int}), ("--path-prefix", {}), ("-V --vhost", {}), ("-u --username", {}),
                        ("-p --password", {}), ("-U --base-uri", {}), ("-q --quiet", flag), ("-s --ssl --use-tls", flag),
                        ("--ssl-key-file --tls-key-file", {}), ("--ssl-cert-file --tls-cert-file", {}),
                        ("--ssl-ca-cert-file --tls-ca-cert-file", {}), ("--ssl-disable-hostname-verification", flag),
                        ("-k --ssl-insecure --insecure", flag), ("-t --request-timeout --timeout", {"type": float}),
                        ("-f --format", {"default": "table", "choices": sorted(FORMATS)}), ("-S --sort", {}),
                        ("-R --sort-reverse", flag), ("-d --depth", {"type": int, "default": 1}),
                        ("-v --verbose", {**flag, "help": "print each request and its status"}),
                        ("--non-interactive", {**flag, "help": "print the tables of version 2 without borders and headings"}),
                        ("--table-style", {"choices": sorted(STYLES)}),
                        ("--idempotently", {**flag, "help": "let delete succeed if the object does not exist"})):
        parser.add_argument(*names.split(), **more)
    return parser


def split_arguments(arguments: list[str]) -> tuple[list[str], list[str]]:
    """Returns the options before and between the two words of the command, and these words with all that follows them."""
    parser = global_options(with_help=False)
    parser.add_argument("words", nargs=argparse.REMAINDER)
    words = parser.parse_known_args(arguments)[0].words
    second = parser.parse_known_args(words[1:])[0].words or words[1:]
    return arguments[:len(arguments) - len(words)] + words[1:len(words) - len(second)], words[:1] + second


def variable(name: str) -> str:
    return os.environ.get("RABBITMQADMIN_" + name, "")


def boolean(text: str, origin: str) -> bool:
    word = text.strip().lower()
    if word not in configparser.ConfigParser.BOOLEAN_STATES:
        raise Problem(f"{origin} must be true or false, not {text!r}", EXIT_SYNTAX)
    return configparser.ConfigParser.BOOLEAN_STATES[word]


def integer(text: str, origin: str) -> int:
    if not re.fullmatch(r"\s*[-+]?[0-9]+\s*", text):
        raise Problem(f"{origin} must be a whole number, not {text!r}", EXIT_SYNTAX)
    return int(text)


def set_default(options: Options, name: str, text: str, origin: str) -> None:
    """Sets an option that has no value yet."""
    old = getattr(options, name, None)
    if old:
        return
    if isinstance(old, bool):
        setattr(options, name, boolean(text, origin) if text else False)
    else:
        setattr(options, name, integer(text, origin) if name == "port" else text)


def read_variables(options: Options) -> None:
    has_address = options.host or options.port
    for name, key in VARIABLES.items():
        if variable(key) and not (name == "base_uri" and has_address):
            set_default(options, name, variable(key), "RABBITMQADMIN_" + key)


def complete_options(options: Options, strict: bool) -> None:
    """Adds the variables and then the file to the command line. If `strict`, a file or section that was named must exist."""
    read_variables(options)
    path, section = config_path(options), options.node or "default"
    sections = read_config(path, must_exist=strict and options.config not in (None, DEFAULT_CONFIG))[0]
    if strict and section != "default" and section not in sections:
        raise Problem(f"{path} has no section {section!r}")
    for key, text in sections.get(section, {}).items():
        name, text = ("ssl", str(text == "https")) if key == "scheme" else (FILE_KEYS.get(key, key), text)
        set_default(options, name, text, f"{key} in {path}")
    if options.base_uri:
        uri = urlsplit(options.base_uri)
        if not uri.hostname:
            raise Problem("the base URI must have the form http://HOST:PORT")
        options.host, options.port, options.ssl = uri.hostname, uri.port, uri.scheme == "https"
        options.path_prefix = uri.path.rstrip("/") or options.path_prefix
    prefix = (options.path_prefix or "").strip("/")
    options.path_prefix, options.api_root = prefix and "/" + prefix, None
    options.host, options.port = options.host or "localhost", options.port or (15671 if options.ssl else 15672)
    options.request_timeout = float(options.request_timeout or (60 if strict else 120))


def config_path(options: Options) -> str:
    return os.path.expanduser(options.config or DEFAULT_CONFIG)


def read_config(path: str, must_exist: bool) -> tuple[dict[str, dict[str, str]], bool]:
    """Returns the sections, and whether the file is TOML, as for version 2. It is INI if any value is not a TOML value."""
    file = configparser.ConfigParser(interpolation=None)
    try:
        if not file.read(path, encoding="utf-8-sig") and must_exist:
            raise Problem(f"the configuration file {path} does not exist or cannot be read")
        sections = {name: dict(file.items(name)) for name in file.sections()}
        if not all(TOML_VALUE.fullmatch(text) for keys in sections.values() for text in keys.values()):
            return sections, False
        return {name.strip().strip("\"'"): {key: toml_text(text) for key, text in keys.items()} for name, keys in sections.items()}, True
    except (configparser.Error, ValueError) as error:
        # The error's own text would quote the line, which may have a password.
        raise Problem(f"{path} is not a valid configuration file; it needs lines such as [default] and hostname = \"HOST\", "
                      "with each section and key once") from error


def toml_text(text: str) -> str:
    value = TOML_VALUE.fullmatch(text)[1]
    return json.loads(value, strict=False) if value[0] == '"' else value.strip("'")


# --- requests ---

def api_root(options: Options) -> str:
    """Version 1 adds /api to the path prefix, and version 2 does not. The broker is asked, so that both spellings work."""
    if options.api_root is None:
        options.api_root = options.path_prefix + "/api"
        if options.path_prefix:
            try:
                ask(options, "GET", "/whoami")
            except Problem as problem:
                if problem.status != 404:
                    raise
                options.api_root = options.path_prefix
    return options.api_root


def ask(options, method, path, body=None):
    timeout, host, port, root = options.request_timeout, options.host, options.port, api_root(options)
    if options.ssl:
        context = ssl.create_default_context(cafile=options.ssl_ca_cert_file)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT     # Python 3.13 would refuse a CA without keyUsage, which curl accepts.
        context.check_hostname = not (options.ssl_disable_hostname_verification or options.ssl_insecure)
        if options.ssl_insecure:
            context.verify_mode = ssl.CERT_NONE
        if options.ssl_cert_file:
            context.load_cert_chain(options.ssl_cert_file, options.ssl_key_file)
        connection = http.client.HTTPSConnection(host, port, timeout=timeout, context=context)
    else:
        connection = http.client.HTTPConnection(host, port, timeout=timeout)
    login = base64.b64encode(f"{options.username or 'guest'}:{options.password or 'guest'}".encode()).decode()
    text = None if body is None else json.dumps(body)
    try:
        connection.request(method, root + path, text,
                           {"Authorization": "Basic " + login, "Content-Type": "application/json"})
        reply = connection.getresponse()
        answer = reply.read().decode()
    except socket.timeout as error:
        raise Problem(f"no response from {host}:{port} within {timeout} s") from error
    except OSError as error:
        raise Problem(f"the request to {host}:{port} failed: {error}") from error
    finally:
        connection.close()
    if options.verbose:
        print(f"{method} {root}{path}: {reply.status} {reply.reason}", file=sys.stderr)
    if reply.status == 401:
        raise Problem(f"Access refused: {path}\n{answer}", status=401)
    if reply.status == 404 and method == "DELETE" and options.idempotently:
        return None
    if reply.status == 404:
        raise Problem(f"Not found: {path}", status=404)
    if reply.status >= 400:
        raise Problem(f"{reply.status} {reply.reason}: {answer}", EXIT_UNAVAILABLE if reply.status >= 500 else EXIT_DATA, reply.status)
    return json.loads(answer) if answer else None


def pairs(words):
    given = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals:
            raise Problem(f"invalid argument {word!r}; expected name=value")
        given[name] = json.loads(value) if name in JSON_WORDS else value
    return given


def fill(path, given, vhost):
    """The path, and what of the words is not in it."""
    given = {"vhost": vhost or "/", **given}
    kinds = {"destination_type": {"queue": "q", "exchange": "e"}}
    rest = dict(given)
    for name in [part.split("}")[0] for part in path.split("{")[1:]]:
        if name not in given:
            raise Problem(f"mandatory argument {name!r} is missing")
        value = kinds.get(name, {}).get(given[name], given[name])
        path = path.replace("{" + name + "}", quote(value, safe=""))
    return path, rest


def say(options, text):
    if not options.quiet:
        print(text)


# --- commands ---

def do_list(options, words):
    what, columns = words[0] if words else "", words[1:]
    if what not in LISTS:
        raise Problem(f"list requires one of: {', '.join(LISTS)}")
    path = "/" + what.replace("_", "-") + ("/" + quote(options.vhost, safe="") if options.vhost and what in OF_VHOST and
                                           what != "parameters" else "")
    query = [f"sort={options.sort}"] if options.sort else []
    query += ["sort_reverse=true"] if options.sort_reverse else []
    query += ["columns=" + ",".join(columns)] if columns else []
    FORMATS[options.format](ask(options, "GET", path + ("?" + "&".join(query) if query else "")),
                            columns or DEFAULT_COLUMNS.get(what))


def do_show(options, words):
    if words[:1] != ["overview"]:
        raise Problem("usage: show overview [COLUMN ...]")
    FORMATS[options.format]([ask(options, "GET", "/overview")], words[1:] or DEFAULT_COLUMNS["overview"])


def do_declare(options, words):
    what = words[0] if words else ""
    if what not in DECLARE:
        raise Problem(f"declare requires one of: {', '.join(DECLARE)}")
    declare(options, what, pairs(words[1:]))
    say(options, f"{what} declared")


def declare(options, what, given):
    path, needed, optional = DECLARE[what]
    given = {**({"vhost": options.vhost or "/"} if what == "permission" else {}), **given}
    unknown = set(given) - needed - set(optional) - {"vhost"}
    missing = needed - set(given)
    if unknown or missing:
        raise Problem(f"declare {what}: " + "; ".join(f"{kind}: {', '.join(sorted(names))}" for kind, names in
                                                      (("unknown", unknown), ("missing", missing)) if names))
    body = {name: value for name, value in {**optional, **given}.items() if value is not None}
    queue_type = body.pop("queue_type", None)
    if queue_type:
        body["arguments"] = {**body["arguments"], "x-queue-type": queue_type}
    path, body = fill(path, body, options.vhost)
    ask(options, "POST" if what == "binding" else "PUT", path, body)


def do_delete(options, words):
    what = words[0] if words else ""
    if what not in DELETE:
        raise Problem(f"delete requires one of: {', '.join(DELETE)}")
    given = pairs(words[1:])
    if what == "binding":
        given = {"destination_type": "queue", "properties_key": "~", **given}
    ask(options, "DELETE", fill(DELETE[what], given, options.vhost)[0])
    say(options, f"{what} deleted")


def do_publish(options, words):
    given = {"exchange": "amq.default", "payload_encoding": "string", "properties": {}, **pairs(words)}
    given["exchange"] = given["exchange"] or "amq.default"
    given.setdefault("routing_key", "")
    if "payload" not in given:
        given["payload"] = sys.stdin.read()
    path, body = fill("/exchanges/{vhost}/{exchange}/publish", given, options.vhost)
    reply = ask(options, "POST", path, body)
    if not reply["routed"]:
        raise Problem(not_routed_text(reply))
    say(options, "Message published")


def write_private(path: str, content: bytes) -> None:
    """Writes a file that only its owner can read. It may also be a device or a pipe, such as /dev/stdout, whose mode stays."""
    if os.path.isfile(path) and not os.path.islink(path):
        with contextlib.suppress(OSError):      # A file that is mounted into a container can only be overwritten.
            os.unlink(path)                     # Somebody may have opened it while it was readable.
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | getattr(os, "O_BINARY", 0), 0o600), "wb") as file:
        if os.path.isfile(path):
            os.chmod(path, 0o600)
        file.write(content)


def do_get(options, words):
    given = {"count": "1", "ackmode": "ack_requeue_true", "encoding": "auto", **pairs(words)}
    file = given.pop("payload_file", None)
    given["count"] = int(given["count"])
    path, body = fill("/queues/{vhost}/{queue}/get", given, options.vhost)
    messages = ask(options, "POST", path, body)
    if not file:
        FORMATS[options.format](messages, ["routing_key", "exchange", "message_count", "payload", "payload_bytes",
                                           "payload_encoding", "redelivered"])
        return
    for message in messages[:1]:
        text = message["payload"]
        write_private(file, base64.b64decode(text) if message["payload_encoding"] == "base64" else text.encode())
    say(options, f"Message payload written to {file}" if messages else "No items")


def do_purge(options, words):
    if words[:1] != ["queue"]:
        raise Problem("usage: purge queue name=NAME")
    ask(options, "DELETE", fill("/queues/{vhost}/{name}/contents", pairs(words[1:]), options.vhost)[0])
    say(options, "queue purged")


def do_close(options, words):
    if words[:1] != ["connection"]:
        raise Problem("usage: close connection name=NAME")
    ask(options, "DELETE", fill("/connections/{name}", pairs(words[1:]), options.vhost)[0])
    say(options, "connection closed")


def definitions_path(options):
    return "/definitions" + ("/" + quote(options.vhost, safe="") if options.vhost else "")


def do_export(options, words):
    if len(words) != 1:
        raise Problem("usage: export FILE")
    write_private(words[0], json.dumps(ask(options, "GET", definitions_path(options))).encode())
    say(options, f'Exported definitions for {options.host} to "{words[0]}"')


def do_import(options, words):
    if len(words) != 1:
        raise Problem("usage: import FILE")
    with open(words[0], "rb") as file:
        ask(options, "POST", definitions_path(options), json.load(file))
    say(options, f'Uploaded definitions from "{words[0]}" to {options.host}.')


# --- formats ---

CONTROL = re.compile("[\\x00-\\x1f\\x7f-\\x9f]")    # a name must not start a new row, or act on the terminal


def field(row, column):
    value = row
    for step in column.split("."):
        value = value.get(step, "") if isinstance(value, dict) else ""
    return value


def cell(row, column):
    value = field(row, column)
    return printable(json.dumps(value) if isinstance(value, (dict, list, bool)) else "" if value is None else str(value))


def printable(text):
    return CONTROL.sub(lambda found: found[0].encode("unicode_escape").decode(), text)


def quoted(text):
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def columns_of(rows, columns):
    return columns or sorted({name for row in rows for name in row})


def as_table(rows, columns):
    if not rows:
        print("No items")
        return
    columns = columns_of(rows, columns)
    lines = [[cell(row, column) for column in columns] for row in rows]
    widths = [max(len(line[i]) for line in [columns] + lines) for i in range(len(columns))]
    edge = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    print(edge)
    print("|" + "|".join(" " + column.center(width) + " " for column, width in zip(columns, widths)) + "|")
    print(edge)
    for line in lines:
        print("|" + "|".join(" " + text.ljust(width) + " " for text, width in zip(line, widths)) + "|")
    print(edge)


def as_tsv(rows, columns):
    columns = columns_of(rows, columns)
    print("\t".join(columns))
    for row in rows:
        print("\t".join(cell(row, column) for column in columns))


def as_long(rows, columns):
    columns = columns_of(rows, columns)
    width = max([len(column) for column in columns] or [0])
    for row in rows:
        print("-" * 80)
        for column in columns:
            print(f"{column.rjust(width)}: {cell(row, column)}")
    print("-" * 80)


def as_kvp(rows, columns):
    for row in rows:
        print(" ".join(f"{column}={quoted(cell(row, column))}" for column in columns_of(rows, columns)))


FORMATS = {
    "table": as_table, "tsv": as_tsv, "long": as_long, "kvp": as_kvp,
    "raw_json": lambda rows, columns: print(json.dumps(rows)),
    "pretty_json": lambda rows, columns: print(json.dumps(rows, indent=2, sort_keys=True)),
    "bash": lambda rows, columns: print(" ".join(cell(row, columns_of(rows, columns)[0]) for row in rows)),
}
V1_COMMANDS = {"list": do_list, "show": do_show, "declare": do_declare, "delete": do_delete, "publish": do_publish, "get": do_get,
               "purge": do_purge, "close": do_close, "export": do_export, "import": do_import}


# --- version 2: the command line ---

FLAGS = {"stdin", "stdout", "approve", "dry-run", "tracing", "predeclared-source", "predeclared-destination", "use-tls",
         "create-file-if-missing", "reveal-passwords"}
BOOLEANS = {"durable", "auto-delete", "internal", "trust-user-id", "bind-using-nowait"}
INTEGERS = {"priority", "page", "page-size", "count", "port", "max-length-bytes", "stream-max-segment-size-bytes", "reconnect-delay",
            "prefetch-count", "max-hops", "ttl", "message-ttl"}
JSON_OBJECTS = {"arguments", "definition", "properties", "publish-properties"}
# The commands that version 1 has too.
SHARED = {"show overview", "purge queue", "close connection", "export definitions", "import definitions", "declare permissions",
          "delete permissions", *(f"{verb} {what}" for verb, table in (("list", LISTS), ("declare", DECLARE), ("delete", DELETE))
                                  for what in table)}
UNSUPPORTED = {"tanzu": "the tanzu commands need Tanzu RabbitMQ; for a standby cluster, see 'warrenctl standby'",
               "shell": "Warren's rabbitmqadmin has no shell completions"}


class Command:
    """A command of version 2. `usage` has a word for each option: NAME, NAME! (required) or NAME=DEFAULT, after X/ if -X is short."""

    def __init__(self, name: str, usage: str, handler: Handler) -> None:
        self.name, self.group, self.handler = name, name.split()[0], handler
        self.spellings, self.required, self.defaults = {}, [], {}
        for word in usage.split():
            short, option, required, default = re.fullmatch(r"(?:(.)/)?([^!=]+)(!?)(?:=(.*))?", word).groups()
            self.spellings.update({"--" + option: option, **({"-" + short: option} if short else {})})
            self.required += [option] if required else []
            self.defaults.update({} if default is None else {option: default})
        # These have the messages and exit codes of version 1, also with the options of version 2.
        self.keeps_v1_results = name in SHARED and self.group in ("declare", "delete", "purge")

    def usage(self) -> str:
        words = {option: f"--{option}" + ("" if option in FLAGS else " " + (self.defaults.get(option) or option.upper()))
                 for option in self.spellings.values()}
        return " ".join(["rabbitmqadmin", self.name, *(word if option in self.required else f"[{word}]" for option, word in words.items())])


def complete(word: str, names: Iterable[str]) -> str:
    """Returns the only name that begins with `word`, or else `word`."""
    matches = {name for name in names if name.startswith(word)}
    return matches.pop() if len(matches) == 1 else word


def find_command(words: list[str]) -> Command | None:
    """Returns None if the words are left to version 1."""
    group, what = [*words, "", ""][:2]
    if group and variable("INFER_SUBCOMMANDS") == "true":
        group = complete(group, GROUPS)
        what = what and complete(what, GROUPS.get(group, ()))
    if group in UNSUPPORTED:
        raise Problem(UNSUPPORTED[group], EXIT_SYNTAX)
    if what in GROUPS.get(group, ()):
        return GROUPS[group][what]
    if group in GROUPS and what in ("-h", "--help", "help"):
        show_help([group, *words[2:]])
        sys.exit(0)
    if group in GROUPS and group not in V1_COMMANDS:
        raise Problem(f"{group} requires one of: {', '.join(GROUPS[group])}", EXIT_SYNTAX)
    return None


def show_help(words: list[str]) -> None:
    commands = GROUPS.get(words[0], {}) if words else {}
    if commands:
        print("\n".join(command.usage() for what, command in commands.items() if words[1:2] in ([], [what])))
    else:
        print(__doc__.strip(), textwrap.fill(", ".join(sorted(GROUPS)), 110, initial_indent="    ", subsequent_indent="    "), sep="\n\n")


def scan(command: Command, words: list[str]) -> tuple[Values, list[str]]:
    """Returns the texts of the command's own options, and the other words."""
    values, rest, words = {}, [], list(words)
    while words:
        word = words.pop(0)
        if word in ("-h", "--help"):
            print(command.usage())
            sys.exit(0)
        spelling, has_value, text = word.partition("=")
        if word.startswith("--"):
            spelling = complete(spelling.replace("_", "-") if command.keeps_v1_results else spelling, command.spellings)
        elif word[:2] in command.spellings and len(spelling) > 2:
            spelling, has_value, text = word[:2], "=", word[2:]
        name = command.spellings.get(spelling)
        if not name:
            rest.append(word)
        elif has_value:
            values[name] = text
        elif name in FLAGS:
            values[name] = words.pop(0) if words and words[0].lower() in ("true", "false") else "true"
        elif words:
            values[name] = words.pop(0)
        else:
            raise Problem(f"--{name} needs a value", EXIT_SYNTAX)
    return values, rest


def is_v2(command: Command, options: Options, values: Values, rest: list[str]) -> bool:
    """A command that both versions have is run as version 1, unless it has an option that only version 2 knows."""
    if command.name not in SHARED or values.keys() & {"name", "source"}:
        return True
    if rest:
        return "configure" in values and not any(word.startswith("configure=") for word in rest)
    wants_table = options.non_interactive or options.table_style or variable("TABLE_STYLE") or variable("NON_INTERACTIVE_MODE") == "true"
    return bool(values or (wants_table and command.group in ("list", "show") and options.format == "table" and not options.sort))


def run_v2(command: Command, options: Options, texts: Values, rest: list[str]) -> int:
    values = checked_values(command, texts, rest)
    options.command = command
    if command.group == "config_file":
        read_variables(options)
    else:
        complete_options(options, strict=not command.keeps_v1_results)
    command.handler(options, values)
    if command.keeps_v1_results:
        say(options, command.name.split()[1].replace("permissions", "permission") + f" {command.group}d")
    return 0


def option_of_pair(command: Command, word: str) -> str:
    """Returns the command's option that a word NAME=VALUE of version 1 stands for, or an empty text."""
    name, equals, _ = word.partition("=")
    name = {"user": "username"}.get(name, name.replace("_", "-"))
    return name if command.keeps_v1_results and equals and (name == "vhost" or "--" + name in command.spellings) else ""


def checked_values(command: Command, texts: Values, rest: list[str]) -> Values:
    """Adds the defaults, and converts each text to the type of its option."""
    texts = {**command.defaults, **texts}
    for word in rest:
        name = option_of_pair(command, word)
        if name:
            texts[name] = word.partition("=")[2]
        elif command.group == "passwords" and "password" not in texts:
            texts["password"] = word
        else:
            raise Problem(f"unexpected argument {word.partition('=')[0]!r}; usage: {command.usage()}", EXIT_SYNTAX)
    missing = [f"--{name}" for name in command.required if name not in texts]
    if missing:
        raise Problem(f"{', '.join(missing)} missing; usage: {command.usage()}", EXIT_SYNTAX)
    return {name: converted(name, text) for name, text in texts.items()}


def converted(name: str, text: str) -> Any:
    if name in FLAGS | BOOLEANS:
        return boolean(text, "--" + name)
    if name in INTEGERS:
        return integer(text, "--" + name)
    if name not in JSON_OBJECTS | {"value", "new-value"}:
        return text
    try:
        value = json.loads(text)
    except ValueError as error:
        raise Problem(f"--{name} is not valid JSON: {error}") from error
    if name in JSON_OBJECTS and not isinstance(value, dict):
        raise Problem(f"--{name} must be a JSON object")
    return value


# --- version 2: tables ---

# The characters of the top border, the rule under a row and the bottom border (left, line, crossing, right), and of a vertical line.
STYLES = {"modern": ("╭─┬╮", "├─┼┤", "╰─┴╯", "│"), "sharp": ("┌─┬┐", "├─┼┤", "└─┴┘", "│"), "ascii": ("+-++", "+-++", "+-++", "|"),
          "dots": ("....", ":.::", ":.::", ":"), "markdown": ("", "|-||", "", "|"), "psql": ("", " -+ ", "", "|"),
          "borderless": ("", "", "", "")}
# A word is HEADING, or HEADING=FIELD if the API has another name for it.
COLUMNS = {
    "queues": "name vhost queue_type=type durable auto_delete exclusive arguments node state leader members online memory "
              "consumer_count=consumers consumer_utilisation policy operator_policy message_bytes message_count=messages "
              "unacknowledged_message_count=messages_unacknowledged",
    "exchanges": "name vhost exchange_type=type durable auto_delete arguments",
    "bindings": "vhost source destination destination_type routing_key arguments properties_key",
    "users": "name tags password_hash",
    "permissions": "user vhost configure read write",
    "vhosts": "name tags description default_queue_type",
    "vhost-limits": "vhost limits=value",
    "user-limits": "username=user limits=value",
    "policies": "name vhost pattern apply_to=apply-to priority definition",
    "parameters": "name vhost component value",
    "global-parameters": "name value",
    "nodes": "name uptime run_queue processors os_pid fd_total total_erlang_processes=proc_total memory_high_watermark=mem_limit "
             "has_memory_alarm_in_effect=mem_alarm free_disk_space_low_watermark=disk_free_limit "
             "has_free_disk_space_alarm_in_effect=disk_free_alarm rates_mode enabled_plugins being_drained rabbitmq_version "
             "erlang_version erlang_full_version crypto_lib_version",
    "connections": "name node state protocol username=user connected_at server_hostname=host server_port=port "
                   "client_hostname=peer_host client_port=peer_port channel_max channel_count=channels",
    "user connections": "name node username=user vhost",
    "channels": "id=number name vhost state consumer_count has_publisher_confirms_enabled=confirm prefetch_count "
                "messages_unacknowledged messages_unconfirmed",
    "consumers": "vhost=queue.vhost queue=queue.name consumer_tag manual_ack=ack_required prefetch_count active exclusive arguments "
                 "delivery_ack_timeout=consumer_timeout",
    "messages": "payload_bytes redelivered exchange routing_key message_count properties payload payload_encoding",
    "upstreams": "name vhost uri=value.uri ack_mode=value.ack-mode prefetch_count=value.prefetch-count trust_user_id=value.trust-user-id "
                 "reconnect_delay=value.reconnect-delay queue=value.queue consumer_tag=value.consumer-tag exchange=value.exchange "
                 "max_hops=value.max-hops queue_type=value.queue-type expires=value.expires message_ttl=value.message-ttl "
                 "resource_cleanup_mode=value.resource-cleanup-mode bind_using_nowait=value.bind-nowait "
                 "channel_use_mode=value.channel-use-mode",
    "federation-links": "node vhost id uri status type upstream consumer_tag",
    "shovels": "node name vhost type state source_uri=src_uri destination_uri=dest_uri source=src_queue destination=dest_queue "
               "source_address=src_address destination_address=dest_address source_protocol=src_protocol "
               "destination_protocol=dest_protocol",
    "feature-flags": "name state description=desc doc_url stability provided_by",
    "deprecated-features": "name description=desc deprecation_phase doc_url provided_by state",
    "auth": "protocol attempts=auth_attempts failed=auth_attempts_failed successful=auth_attempts_succeeded",
    "plugins": "node name state",
    "config": "name hostname port scheme base_uri username password vhost=virtual_host path_prefix",
}
OVERVIEW = {"Product name": "product_name", "Product version": "product_version", "RabbitMQ version": "rabbitmq_version",
            "Erlang version": "erlang_version", "Erlang details": "erlang_full_version",
            "Connections (total)": "object_totals.connections", "AMQP 0-9-1 channels (total)": "object_totals.channels",
            "Queues and streams (total)": "object_totals.queues", "Consumers (total)": "object_totals.consumers",
            "Messages (total)": "queue_totals.messages", "Messages ready for delivery (total)": "queue_totals.messages_ready",
            "Messages delivered but unacknowledged by consumers (total)": "queue_totals.messages_unacknowledged",
            **{f"{heading} rate (global)": f"message_stats.{name}_details.rate" for heading, name in (
                ("Publishing (ingress)", "publish"), ("Publishing confirm", "confirm"), ("Consumer delivery (egress)", "deliver_get"),
                ("Consumer delivery in automatic acknowledgement mode", "deliver_no_ack"), ("Consumer acknowledgement", "ack"),
                ("Unroutable messages: returned-to-publisher", "return_unroutable"), ("Unroutable messages: dropped", "drop_unroutable"))},
            "Cluster tags": "cluster_tags", "Node tags": "node_tags"}
CHURN = {heading: "churn_rates." + name for heading, name in (
    ("Client connections opened", "connection_created"), ("Client connections closed", "connection_closed"),
    ("Client channels opened", "channel_created"), ("Client channels closed", "channel_closed"),
    ("Queues and streams (re)declarations", "queue_declared"), ("Queues and streams created", "queue_created"),
    ("Queues and streams deleted", "queue_deleted"))}


def show_rows(options: Options, rows: list[Values], kind: str, chosen: str = "") -> None:
    """Prints the columns of `kind`, or those of them that the comma-separated list `chosen` names."""
    columns = {word.partition("=")[0]: word.rpartition("=")[2] for word in COLUMNS[kind].split()}
    headings = [name for name in split_list(chosen.lower()) if name in columns] if chosen else list(columns)
    if not headings:
        raise Problem(f"--columns requires some of: {', '.join(columns)}", EXIT_USAGE)
    if options.format != "table":
        FORMATS[options.format]([{name: field(row, columns[name]) for name in headings} for row in rows], headings)
    else:
        draw(options, [headings, *([text_of(field(row, columns[name])) for name in headings] for row in rows)])


def show_pairs(options: Options, values: Values, title: str = "") -> None:
    if options.format != "table":
        FORMATS[options.format]([values], list(values))
    else:
        draw(options, [*([[title, ""]] if title else []), ["key", "value"], *([key, text_of(value)] for key, value in values.items())])


def text_of(value: Any) -> str:
    if isinstance(value, dict):
        return ",".join(f"{printable(key)}: {printable(json.dumps(one, ensure_ascii=False))}" for key, one in sorted(value.items()))
    return ", ".join(map(text_of, value)) if isinstance(value, list) else cell({"value": value}, "value")


def draw(options: Options, lines: list[list[str]]) -> None:
    """Prints a table whose first line is the heading."""
    style = "borderless" if options.non_interactive else (options.table_style or "modern").lower()
    if style not in STYLES:
        raise Problem(f"the table style must be one of: {', '.join(STYLES)}", EXIT_SYNTAX)
    top, rule, bottom, bar = STYLES[style]
    lines = lines if bar else lines[1:]
    widths = [max(map(len, column)) for column in zip(*lines)]

    def border(characters: str) -> list[str]:
        if not characters:
            return []
        left, line, crossing, right = characters
        return [(left + crossing.join(line * (width + 2) for width in widths) + right).strip()]

    edge, gap = "" if style == "psql" else bar, " " if bar else ""
    rows = [edge + (bar or " ").join(f"{gap}{text.ljust(width)} " for text, width in zip(line, widths)) + edge for line in lines]
    for row in [*border(top), *rows[:1], *border(rule), *rows[1:], *border(bottom)]:
        print(row)


def split_list(text: str) -> list[str]:
    return [word.strip() for word in text.split(",") if word.strip()]


# --- version 2: commands ---

def call(options: Options, method: str, path: str, values: Values, body: Any = None) -> Any:
    """Sends a request to `path`, whose placeholders are names of `values`."""
    return ask(options, method, fill(path, values, options.vhost)[0], body)


def sends(method: str, path: str, with_body: bool = False) -> Handler:
    return lambda options, values: call(options, method, path, values, values if with_body else None)


def lists(path: str, kind: str = "", filtered: str = "", keep: Callable[[Values], bool] = lambda row: True) -> Handler:
    """Lists `path`, or `filtered` if the option that it needs is given. The columns are those of `kind`, or of the path's first part."""
    def handler(options: Options, values: Values) -> None:
        is_paged = bool(values.keys() & {"page", "page-size"})
        query = f"?page={values.get('page', 1)}&page_size={values.get('page-size', 100)}" if is_paged else ""
        reply = call(options, "GET", (filtered if filtered and values else path) + query, values)
        rows = reply if isinstance(reply, list) else reply.get("items", [reply])
        show_rows(options, list(filter(keep, rows)), kind or path.split("/")[1], values.get("columns", ""))
    return handler


def v1_names(values: Values, **renamed: str) -> Values:
    return {renamed.get(name, name if name == "apply-to" else name.replace("-", "_")): value for name, value in values.items()}


def declares(what: str, **renamed: str) -> Handler:
    return lambda options, values: declare(options, what, v1_names(values, **renamed))


def deletes(what: str, **renamed: str) -> Handler:
    return lambda options, values: call(options, "DELETE", DELETE[what], v1_names(values, **renamed))


def declare_classic_queue(options: Options, values: Values) -> None:
    queue_type = values.get("arguments", {}).get("x-queue-type", "classic")
    declare(options, "queue", {"queue_type": queue_type, **v1_names(values, type="queue_type")})


def declare_stream(options: Options, values: Values) -> None:
    keys = {"expiration": "x-max-age", "max-length-bytes": "x-max-length-bytes",
            "stream-max-segment-size-bytes": "x-stream-max-segment-size-bytes"}
    arguments = {**values.get("arguments", {}), **{key: values[name] for name, key in keys.items() if name in values}}
    declare(options, "queue", {"name": values["name"], "queue_type": "stream", "arguments": arguments})


def unbind(options: Options, values: Values) -> None:
    given = v1_names(values)
    if "properties_key" not in given:
        wanted = given.get("routing_key", ""), given.get("arguments", {})
        try:
            bindings = call(options, "GET", DECLARE["binding"][0], given)
        except Problem as problem:
            if problem.status != 404:
                raise
            bindings = []
        keys = [one["properties_key"] for one in bindings if (one["routing_key"], one["arguments"] or {}) == wanted]
        if not keys and options.idempotently:
            return
        if not keys:
            raise Problem(f"Not found: no binding from {given['source']!r} to {given['destination']!r} has this routing key and arguments")
        given["properties_key"] = keys[0]
    call(options, "DELETE", DELETE["binding"], given)


def hash_function(name: str) -> str:
    function = name.lower().replace("-", "").replace("rabbit_password_hashing_", "")
    if function not in ("sha256", "sha512", "md5"):
        raise Problem(f"--hashing-algorithm must be SHA256 or SHA512, not {name!r}", EXIT_SYNTAX)
    return function


def salted_hash(password: str, function: str = "sha256") -> str:
    salt = os.urandom(4)
    return base64.b64encode(salt + hashlib.new(function, salt + os.fsencode(password)).digest()).decode()


def show_hash(options: Options, values: Values) -> None:
    if "password" not in values:
        raise Problem("usage: rabbitmqadmin passwords salt_and_hash PASSWORD", EXIT_SYNTAX)
    show_pairs(options, {"password hash": salted_hash(values["password"], hash_function(values["hashing-algorithm"]))}, "Result")


def declare_user(options: Options, values: Values) -> None:
    given = v1_names(values)
    if not options.command.keeps_v1_results:
        given = {name: value for name, value in given.items() if value or name in ("name", "tags")}
        if ("password" in given) == ("password_hash" in given):
            raise Problem("specify either --password or --password-hash", EXIT_USAGE)
    if "hashing_algorithm" in given:
        function = hash_function(given["hashing_algorithm"])
        given["hashing_algorithm"] = "rabbit_password_hashing_" + function
        if "password" in given:
            given["password_hash"] = salted_hash(given.pop("password"), function)
    declare(options, "user", given)


def matches(pattern: str, name: str) -> bool:
    try:
        return bool(re.search(pattern, name))
    except re.error as error:
        raise Problem(f"cannot evaluate the pattern {pattern!r}: {error}") from error


def delete_vhosts(options: Options, values: Values) -> None:
    """Deletes the matching vhosts, except the default one."""
    vhosts = [one for one in ask(options, "GET", "/vhosts") if matches(values["name-pattern"], one["name"]) and one["name"] != "/"]
    if values.get("dry-run"):
        show_rows(options, vhosts, "vhosts")
        return
    if not values.get("approve") and not options.non_interactive:
        raise Problem("this deletes the vhosts with all their messages; list them with --dry-run, and confirm with --approve")
    failures = []
    for vhost in vhosts:
        try:
            call(options, "DELETE", DELETE["vhost"], vhost)
        except Problem as problem:
            failures.append(str(problem))
    if failures:
        raise Problem("\n".join([f"{len(failures)} of {len(vhosts)} vhosts were not deleted:", *failures]))


def publish_message(options: Options, values: Values) -> None:
    body = {**v1_names(values), "payload_encoding": "string", "exchange": values["exchange"] or "amq.default"}
    reply = call(options, "POST", "/exchanges/{vhost}/{exchange}/publish", body, body)
    print("Message published and routed successfully" if reply["routed"] else not_routed_text(reply))


def not_routed_text(reply: Values) -> str:
    return "Message refused by a queue that is full or paused" if reply.get("refused") else "Message published but NOT routed"


def get_messages(options: Options, values: Values) -> None:
    body = {"count": values["count"], "ackmode": values["ack-mode"], "encoding": "auto"}
    show_rows(options, call(options, "POST", "/queues/{vhost}/{queue}/get", values, body), "messages")


def checks(path: str) -> Handler:
    def handler(options: Options, values: Values) -> None:
        call(options, "GET", "/health/checks/" + path, {name: str(value) for name, value in values.items()})
        say(options, "health check passed")
    return handler


def check_deprecated_features(options: Options, values: Values) -> None:
    used = ask(options, "GET", "/deprecated-features/used")
    if used:
        raise Problem("deprecated features are in use: " + ", ".join(one["name"] for one in used))
    say(options, "health check passed")


def shows_overview(title: str, fields: dict[str, str]) -> Handler:
    def handler(options: Options, values: Values) -> None:
        overview = ask(options, "GET", "/overview")
        show_pairs(options, {key: field(overview, name) or ("" if "tags" in name else 0) for key, name in fields.items()}, title)
    return handler


def show_endpoint(options: Options, values: Values) -> None:
    host = f"[{options.host}]" if ":" in options.host else options.host
    root = options.path_prefix + ("" if options.path_prefix.endswith("/api") else "/api")
    print(f"Using endpoint: {'https' if options.ssl else 'http'}://{host}:{options.port}{root}")


def shows_memory(in_percent: bool) -> Handler:
    def handler(options: Options, values: Values) -> None:
        memory = call(options, "GET", "/nodes/{node}/memory", values)["memory"]
        total = max(memory["total"].values())
        parts = sorted(((name, size) for name, size in memory.items() if isinstance(size, int)), key=lambda part: -part[1])
        show_pairs(options, {name: f"{100 * size / total:.2f}%" if in_percent else size for name, size in [("total", total), *parts]})
    return handler


def list_plugins(options: Options, values: Values) -> None:
    nodes = [call(options, "GET", "/nodes/{node}", values)] if values else ask(options, "GET", "/nodes")
    show_rows(options, [{"node": node["name"], "name": name, "state": "Enabled"}
                        for node in nodes for name in sorted(node.get("enabled_plugins", []))], "plugins")


def enable_feature_flags(options: Options, values: Values) -> None:
    for flag in ask(options, "GET", "/feature-flags"):
        if flag["state"] != "enabled" and flag["stability"] == "stable":
            call(options, "PUT", "/feature-flags/{name}/enable", flag, {})


# --- version 2: policies ---

BLANKET_PRIORITY = -20
OVERRIDE_PRIORITY_STEP = 100


def edits_policies(path: str, edit: Callable[[Values, Values], Values]) -> Handler:
    """Replaces the definition of the policy or policies at `path` by what `edit` makes of it and of the options."""
    def handler(options: Options, values: Values) -> None:
        reply = call(options, "GET", path, values)
        for policy in reply if isinstance(reply, list) else [reply]:
            definition = edit(policy["definition"], values)
            if definition != policy["definition"]:
                call(options, "PUT", "/" + path.split("/")[1] + "/{vhost}/{name}", policy, {**policy, "definition": definition})
    return handler


def with_keys(definition: Values, values: Values) -> Values:
    return {**definition, **(values["definition"] if "definition" in values else {values["definition-key"]: values["new-value"]})}


def without_keys(definition: Values, values: Values) -> Values:
    return {key: value for key, value in definition.items() if key not in split_list(values["definition-keys"])}


def declare_override(options: Options, values: Values) -> None:
    policy = call(options, "GET", DELETE["policy"], values)
    declare(options, "policy", {**policy, "name": values.get("override-name", "overrides." + policy["name"]),
                                "priority": policy["priority"] + OVERRIDE_PRIORITY_STEP,
                                "definition": with_keys(policy["definition"], values)})


def declare_blanket(options: Options, values: Values) -> None:
    below_others = [one["priority"] - 1 for one in call(options, "GET", "/policies/{vhost}", {}) if one["name"] != values["name"]]
    declare(options, "policy", {**values, "pattern": ".*", "priority": min([BLANKET_PRIORITY, *below_others])})


def lists_applicable(path: str) -> Handler:
    """Lists the policies for a type of object, and for its name if one is given."""
    def handler(options: Options, values: Values) -> None:
        target = values.get("type", values.get("apply-to", "all"))
        targets = ("all", "queues", "classic_queues", "quorum_queues", "streams", "exchanges")
        target = complete(target, targets)
        if target not in targets:
            raise Problem(f"the type of object must be one of: {', '.join(targets)}", EXIT_SYNTAX)

        def applies(policy: Values) -> bool:
            both = {target, policy["apply-to"]}
            is_of_type = len(both) == 1 or "all" in both or "queues" in both and "exchanges" not in both
            return is_of_type and ("name" not in values or matches(policy["pattern"], values["name"]))

        show_rows(options, list(filter(applies, call(options, "GET", path, {}))), "policies")
    return handler


def lists_conflicts(path: str) -> Handler:
    def handler(options: Options, values: Values) -> None:
        policies = call(options, "GET", path, {})
        counts = collections.Counter((one["vhost"], one["priority"]) for one in policies)
        show_rows(options, [one for one in policies if counts[one["vhost"], one["priority"]] > 1], "policies")
    return handler


def policy_commands(group: str, what: str) -> list[tuple[str, str, Handler]]:
    """The commands that policies and operator policies both have."""
    path = "/" + group.replace("_", "-")
    of_vhost, named = path + "/{vhost}", path + "/{vhost}/{name}"
    return [(f"{group} declare, {group} update, {group} set, declare {what}", "name! pattern! definition! apply-to priority",
             declares(what)),
            (f"{group} delete, delete {what}", "name!", deletes(what)),
            (f"{group} list, list {group}", "", lists(path, "policies")),
            (f"{group} list_in", "apply-to", lists_applicable(of_vhost)),
            (f"{group} list_matching_object", "name! type!", lists_applicable(of_vhost)),
            (f"{group} patch", "name! definition!", edits_policies(named, with_keys)),
            (f"{group} update_definition", "name! definition-key! new-value!", edits_policies(named, with_keys)),
            (f"{group} update_definitions_of_all_in", "definition-key! new-value!", edits_policies(of_vhost, with_keys)),
            (f"{group} delete_definition_keys", "name! definition-keys!", edits_policies(named, without_keys)),
            (f"{group} delete_definition_keys_from_all_in", "definition-keys!", edits_policies(of_vhost, without_keys))]


# --- version 2: shovels and federation ---

# An option -> its key in the parameter, where they differ.
LINK_KEYS = {"queue-name": "queue", "exchange-name": "exchange", "ttl": "expires", "bind-using-nowait": "bind-nowait",
             "source-uri": "src-uri", "source-queue": "src-queue", "source-exchange": "src-exchange", "source-address": "src-address",
             "source-exchange-routing-key": "src-exchange-key", "predeclared-source": "src-predeclared", "destination-uri": "dest-uri",
             "destination-queue": "dest-queue", "destination-exchange": "dest-exchange", "destination-address": "dest-address",
             "destination-exchange-routing-key": "dest-exchange-key", "predeclared-destination": "dest-predeclared",
             "publish-properties": "dest-publish-properties"}
TLS_KEYS = {"node-local-ca-certificate-bundle-path": "cacertfile", "node-local-client-certificate-file-path": "certfile",
            "node-local-client-private-key-file-path": "keyfile"}


def declares_link(component: str, protocol: str = "") -> Handler:
    def handler(options: Options, values: Values) -> None:
        value = {LINK_KEYS.get(name, name): one for name, one in values.items() if name != "name"}
        value.update({"src-protocol": protocol, "dest-protocol": protocol} if protocol else {})
        declare(options, "parameter", {"component": component, "name": values["name"], "value": value})
    return handler


def verification_commands(group: str, ending: str, component: str, key: str) -> list[tuple[str, str, Handler]]:
    """The two commands that turn TLS peer verification on and off in the URIs at `key` of all parameters of `component`."""
    def handler(options: Options, values: Values) -> None:
        settings = {"verify": "verify_peer" if values else "verify_none", **{TLS_KEYS[name]: path for name, path in values.items()}}
        # A listing of parameters hides the passwords in URIs. The export has them.
        for parameter in (one for one in ask(options, "GET", "/definitions")["parameters"] if one["component"] == component):
            old = parameter["value"][key]
            new = [with_query(uri, settings) for uri in old] if isinstance(old, list) else with_query(old, settings)
            if new != old:
                call(options, "PUT", DELETE["parameter"], parameter, {"value": {**parameter["value"], key: new}})
    return [(f"{group} disable_tls_peer_verification_for_all_{ending}", "", handler),
            (f"{group} enable_tls_peer_verification_for_all_{ending}", " ".join(name + "!" for name in TLS_KEYS), handler)]


def with_query(uri: str, settings: dict[str, str]) -> str:
    address, _, query = uri.partition("?")
    kept = [part for part in query.split("&") if part and part.partition("=")[0] not in settings]
    return address + "?" + "&".join([*kept, *(f"{name}={quote(value)}" for name, value in settings.items())])


# --- version 2: definitions ---

def transform(definitions: Values, name: str) -> None:
    excluded = {"exclude_users": ["users"], "exclude_permissions": ["permissions", "topic_permissions"],
                "exclude_runtime_parameters": ["parameters"], "exclude_policies": ["policies"], "no_op": []}
    if name in excluded:
        definitions.update({key: [] for key in excluded[name] if key in definitions})
    elif name == "drop_empty_policies":
        definitions["policies"] = [policy for policy in definitions["policies"] if policy["definition"]]
    elif name == "strip_cmq_keys_from_policies":
        for policy in definitions["policies"]:
            policy["definition"] = {key: value for key, value in policy["definition"].items() if not key.startswith("ha-")}
    elif name == "obfuscate_usernames":
        aliases: dict[str, str] = {}
        for section, key in (("users", "name"), ("permissions", "user"), ("topic_permissions", "user")):
            for entry in definitions.get(section, []):
                entry[key] = aliases.setdefault(entry[key], f"obfuscated-user-{len(aliases) + 1}")
        for user in definitions.get("users", []):
            user.update(password_hash=salted_hash(os.urandom(16).hex()), hashing_algorithm="rabbit_password_hashing_sha256")
    elif name == "prepare_for_quorum_queue_migration":
        raise Problem(f"{name} is not supported, because Warren replicates classic queues too", EXIT_USAGE)
    else:
        raise Problem(f"unknown transformation {name!r}", EXIT_USAGE)


def exports(path: str) -> Handler:
    def handler(options: Options, values: Values) -> None:
        definitions = call(options, "GET", path, {})
        for name in split_list(values.get("transformations", "")):
            transform(definitions, name)
        if values.get("stdout") or values["file"] == "-":
            print(json.dumps(definitions))
            return
        write_private(values["file"], json.dumps(definitions).encode())
    return handler


def imports(path: str) -> Handler:
    def handler(options: Options, values: Values) -> None:
        if ("file" in values) == bool(values.get("stdin")):
            raise Problem("specify either --file or --stdin", EXIT_SYNTAX)
        if values.get("file", "-") == "-":
            definitions = json.load(sys.stdin.buffer)
        else:
            with open(values["file"], "rb") as file:
                definitions = json.load(file)
        call(options, "POST", path, {}, definitions)
    return handler


# --- version 2: editing the configuration file ---

NODE_KEYS = {"host": "hostname", "vhost": "virtual_host", "use-tls": "tls", "tls-ca-cert-file": "ca_certificate_bundle_path",
             "tls-cert-file": "client_certificate_file_path", "tls-key-file": "client_private_key_file_path"}


def show_config_path(options: Options, values: Values) -> None:
    read_config(config_path(options), must_exist=True)
    show_pairs(options, {"Configuration file path": os.path.abspath(config_path(options))})


def show_config(options: Options, values: Values) -> None:
    rows = [{**keys, "name": name} for name, keys in read_config(config_path(options), must_exist=True)[0].items()]
    if not values.get("reveal-passwords"):
        rows = [{**row, "password": row.get("password") and "********", "base_uri": re.sub("//.*@", "//", row.get("base_uri", ""))}
                for row in rows]
    show_rows(options, rows, "config")


def edit_config(options: Options, values: Values) -> None:
    """Adds, updates or deletes one section. The other lines stay as they are."""
    path, action, name = config_path(options), options.command.name.split()[1], values.pop("node", options.node or "default")
    sections, is_toml = read_config(path, must_exist=not values.pop("create-file-if-missing", False))
    if not is_toml:
        raise Problem(f"{path} has the format of version 1; edit it by hand, or put its texts in double quotes")
    if action == "add_node" and name in sections:
        raise Problem(f"{path} already has the section {name!r}; change it with update_node")
    settings = {NODE_KEYS.get(option, option.replace("-", "_")): value for option, value in values.items()}
    added = [f"{key} = {json.dumps(value, ensure_ascii=False)}" for key, value in settings.items()]
    lines, is_inside = [], False
    with open(os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "r+", encoding="utf-8") as file:
        for line in file.read().lstrip("\ufeff").split("\n"):
            header = SECTION.match(line)
            is_inside = header[1] == name if header else is_inside
            if not is_inside or line.lstrip().startswith("#") or action != "delete_node" and line.partition("=")[0].strip() not in settings:
                lines += [line, *(added if is_inside and header else [])]
        if action != "delete_node" and name not in sections:
            lines += [f"[{name if re.fullmatch('[A-Za-z0-9_-]+', name) else json.dumps(name, ensure_ascii=False)}]", *added]
        # Indented keys after an added line would be read as its continuation.
        content = ("\n".join(line.strip() for line in lines).strip() + "\n").encode()
        file.seek(0)
        file.buffer.write(content)
        file.truncate()


# --- version 2: the table of commands ---

PAGES = "page page-size"
QUEUE = "name! type durable auto-delete arguments"
BINDING = "source! destination! destination-type=queue routing-key arguments"
UPSTREAM = ("name! uri! reconnect-delay=5 trust-user-id=true prefetch-count=1000 ack-mode=on-confirm bind-using-nowait=false "
            "channel-use-mode=multiple")
OF_QUEUES = "queue-name consumer-tag"
OF_EXCHANGES = "exchange-name queue-type max-hops=1 resource-cleanup-mode=default ttl message-ttl"
SHOVEL = "n/name! source-uri! destination-uri! ack-mode=on-confirm reconnect-delay=5"
EXPORT = "file=- stdout t/transformations"
NODE = ("N/node H/host P/port U/base-uri path-prefix u/username p/password s/scheme V/vhost use-tls tls-ca-cert-file tls-cert-file "
        "tls-key-file create-file-if-missing")
# Each row has the names of a command, its options as Command describes them, and its handler.
COMMANDS = [
    ("queues declare", QUEUE, declare_classic_queue),
    ("declare queue", QUEUE + " queue-type node", declares("queue", type="queue_type")),
    ("queues delete, delete queue, streams delete, delete stream", "name!", deletes("queue")),
    ("queues list, list queues", PAGES + " columns", lists("/queues/{vhost}")),
    ("queues show, streams show", "name! columns", lists("/queues/{vhost}/{name}")),
    ("queues purge, purge queue", "name!", sends("DELETE", "/queues/{vhost}/{name}/contents")),
    ("queues rebalance, rebalance queues", "", sends("POST", "/rebalance/queues", with_body=True)),
    ("streams declare, declare stream", "name! expiration! max-length-bytes stream-max-segment-size-bytes arguments", declare_stream),
    ("streams list", PAGES + " columns", lists("/queues/{vhost}", keep=lambda queue: queue["type"] == "stream")),
    ("exchanges declare, declare exchange", "name! type=direct durable auto-delete internal arguments", declares("exchange")),
    ("exchanges delete, delete exchange", "name!", deletes("exchange")),
    ("exchanges list, list exchanges", PAGES, lists("/exchanges/{vhost}")),
    ("bindings declare, exchanges bind, declare binding", BINDING, declares("binding")),
    ("bindings delete, exchanges unbind, delete binding", BINDING + " properties-key", unbind),
    ("bindings list, list bindings", "", lists("/bindings")),
    ("publish message", "k/routing-key= e/exchange= m/payload=test p/properties={}", publish_message),
    ("get messages", "q/queue! c/count=1 a/ack-mode=ack_requeue_false", get_messages),

    ("vhosts declare, declare vhost", "name! default-queue-type description tags tracing", declares("vhost")),
    ("vhosts delete, delete vhost", "name!", deletes("vhost")),
    ("vhosts delete_multiple", "name-pattern! approve dry-run", delete_vhosts),
    ("vhosts list, list vhosts", "", lists("/vhosts")),
    ("vhosts enable_deletion_protection", "name!", sends("POST", "/vhosts/{name}/deletion/protection")),
    ("vhosts disable_deletion_protection", "name!", sends("DELETE", "/vhosts/{name}/deletion/protection")),
    ("vhost_limits declare, declare vhost_limit", "name! value!", sends("PUT", DELETE["vhost_limit"], with_body=True)),
    ("vhost_limits delete, delete vhost_limit", "name!", deletes("vhost_limit")),
    ("vhost_limits list, list vhost_limits", "", lists("/vhost-limits/{vhost}")),
    ("users declare, declare user", "name! password password-hash hashing-algorithm tags=", declare_user),
    ("users delete, delete user", "name!", deletes("user")),
    ("users list, list users", PAGES, lists("/users")),
    ("user_limits declare, declare user_limit", "username! name! value!", sends("PUT", "/user-limits/{username}/{name}", with_body=True)),
    ("user_limits delete, delete user_limit", "username! name!", sends("DELETE", "/user-limits/{username}/{name}")),
    ("user_limits list, users limits, list user_limits", "username", lists("/user-limits", filtered="/user-limits/{username}")),
    ("permissions declare, declare permissions, declare permission", "username! configure! read! write!",
     declares("permission", username="user")),
    ("permissions delete, delete permissions", "username!", deletes("permission", username="user")),
    ("permissions list, users permissions, list permissions", "", lists("/permissions")),
    ("passwords salt_and_hash", "hashing-algorithm=SHA256", show_hash),

    *policy_commands("policies", "policy"),
    *policy_commands("operator_policies", "operator_policy"),
    ("policies declare_override", "name! definition! override-name", declare_override),
    ("policies declare_blanket", "name! definition! apply-to", declare_blanket),
    ("policies update_definitions_of_all", "definition-key! new-value!", edits_policies("/policies", with_keys)),
    ("policies delete_definition_keys_from_all", "definition-keys!", edits_policies("/policies", without_keys)),
    ("policies list_conflicting", "", lists_conflicts("/policies")),
    ("policies list_conflicting_in", "", lists_conflicts("/policies/{vhost}")),
    ("parameters set, declare parameter", "name! component! value!", declares("parameter")),
    ("parameters clear, delete parameter", "name! component!", deletes("parameter")),
    ("parameters list, list parameters", "component", lists("/parameters", filtered="/parameters/{component}/{vhost}")),
    ("parameters list_all", "", lists("/parameters")),
    ("parameters list_in", "component!", lists("/parameters/{component}/{vhost}")),
    ("global_parameters set", "name! value!", sends("PUT", "/global-parameters/{name}", with_body=True)),
    ("global_parameters clear", "name!", sends("DELETE", "/global-parameters/{name}")),
    ("global_parameters list", "", lists("/global-parameters")),
    ("definitions export, export definitions", EXPORT, exports("/definitions")),
    ("definitions export_from_vhost", EXPORT, exports("/definitions/{vhost}")),
    ("definitions import, import definitions", "file stdin", imports("/definitions")),
    ("definitions import_into_vhost", "file stdin", imports("/definitions/{vhost}")),

    ("federation declare_upstream", f"{UPSTREAM} {OF_QUEUES} {OF_EXCHANGES}", declares_link("federation-upstream")),
    ("federation declare_upstream_for_queues", f"{UPSTREAM} {OF_QUEUES}", declares_link("federation-upstream")),
    ("federation declare_upstream_for_exchanges", f"{UPSTREAM} {OF_EXCHANGES}", declares_link("federation-upstream")),
    ("federation delete_upstream", "name!", sends("DELETE", "/parameters/federation-upstream/{vhost}/{name}")),
    ("federation list_all_upstreams", "", lists("/parameters/federation-upstream", "upstreams")),
    ("federation list_all_links", "", lists("/federation-links")),
    *verification_commands("federation", "upstreams", "federation-upstream", "uri"),
    ("shovels declare_amqp091", SHOVEL + " source-queue source-exchange source-exchange-routing-key destination-queue destination-exchange "
     "destination-exchange-routing-key predeclared-source predeclared-destination publish-properties", declares_link("shovel", "amqp091")),
    ("shovels declare_amqp10", SHOVEL + " source-address! destination-address!", declares_link("shovel", "amqp10")),
    ("shovels delete, delete shovel", "name!", sends("DELETE", "/parameters/shovel/{vhost}/{name}")),
    ("shovels list", "", lists("/shovels/{vhost}")),
    ("shovels list_all", "", lists("/shovels")),
    *verification_commands("shovels", "source_uris", "shovel", "src-uri"),
    *verification_commands("shovels", "destination_uris", "shovel", "dest-uri"),

    ("connections list, list connections", PAGES, lists("/connections")),
    ("connections list_of_user, users connections, list user_connections", "u/username!",
     lists("/connections/username/{username}", "user connections")),
    ("connections close, close connection", "name!", sends("DELETE", "/connections/{name}")),
    ("connections close_of_user, close user_connections", "u/username!", sends("DELETE", "/connections/username/{username}")),
    ("channels list, list channels", PAGES, lists("/channels")),
    ("list consumers", "", lists("/consumers")),
    ("nodes list, list nodes", "", lists("/nodes")),
    ("nodes memory_breakdown_in_bytes, show memory_breakdown_in_bytes", "node!", shows_memory(in_percent=False)),
    ("nodes memory_breakdown_in_percent, show memory_breakdown_in_percent", "node!", shows_memory(in_percent=True)),
    ("show overview", "", shows_overview("Overview", OVERVIEW)),
    ("show churn", "", shows_overview("Churn", CHURN)),
    ("show endpoint", "", show_endpoint),
    ("auth_attempts stats", "node!", lists("/auth/attempts/{node}")),
    ("plugins list_all", "", list_plugins),
    ("plugins list_on_node", "node!", list_plugins),
    ("feature_flags list, list feature_flags", "", lists("/feature-flags")),
    ("feature_flags enable", "name!", sends("PUT", "/feature-flags/{name}/enable", with_body=True)),
    ("feature_flags enable_all", "", enable_feature_flags),
    ("deprecated_features list, list deprecated_features", "", lists("/deprecated-features")),
    ("deprecated_features list_used, list deprecated_features_in_use", "", lists("/deprecated-features/used")),
    ("health_check local_alarms", "", checks("local-alarms")),
    ("health_check cluster_wide_alarms", "", checks("alarms")),
    ("health_check node_is_quorum_critical", "", checks("node-is-quorum-critical")),
    ("health_check port_listener", "port!", checks("port-listener/{port}")),
    ("health_check protocol_listener", "protocol!", checks("protocol-listener/{protocol}")),
    ("health_check deprecated_features_in_use", "", check_deprecated_features),

    ("config_file show", "reveal-passwords", show_config),
    ("config_file show_path", "", show_config_path),
    ("config_file add_node, config_file update_node", NODE, edit_config),
    ("config_file delete_node", "N/node! create-file-if-missing", edit_config),
]


def by_group(rows: list[tuple[str, str, Handler]]) -> dict[str, dict[str, Command]]:
    groups: dict[str, dict[str, Command]] = {}
    for names, usage, handler in rows:
        for name in split_list(names):
            group, what = name.split()
            groups.setdefault(group, {})[what] = Command(name, usage, handler)
    return groups


GROUPS = by_group(COMMANDS)

if __name__ == "__main__":
    sys.exit(main())
