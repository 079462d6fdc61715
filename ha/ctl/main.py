"""Runs one command: finds it, checks its words, says what it does, does it, prints the result, gives the exit code."""

import os
import sys

from . import commands, dry_run
from .cli import escape, formatters, options, redact, values
from .cli.call import Call
from .cli.outcome import OK, SOFTWARE, TEMPORARY, USAGE, BadUsage, Failure, Refused, TimedOut, Unreachable
from .client import local_nodes, target

INTERRUPTED = 130

NOBODY_ANSWERS = """\
Error: unable to perform an operation on node '{node}'. Please see diagnostics information and suggestions below.

Most common reasons for this are:

 * Target node is not running
 * Its management API is at another address (pass it with --url, or use --dir for a cluster started by ha/cluster)
 * Target node is unreachable (hostname resolution, TCP connection, firewall)

DIAGNOSTICS
===========

attempted to contact: {url}
  * {why}"""


def main(argv):
    tool = os.path.basename(argv[0])
    if tool == "rabbitmq-server":
        from .server import server
        return server.main(argv[1:])
    if tool not in commands.TOOLS:
        tool = commands.OWN_NAME
    sys.stderr = redact.RedactedStream(sys.stderr)
    try:
        code = run(tool, argv[1:])
        sys.stdout.flush()
        return code
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())  # the reader has seen enough
        return OK


def run(tool, words):
    rest, found, _ = options.parse(words)
    if found.get("version") and not rest:
        rest = ["version"]
    if not rest:
        if found.get("help"):
            print(helping().of_tool(tool))
            return OK
        complain(helping().of_tool(tool))
        return USAGE
    command = commands.find(rest[0], tool)
    if not command:
        complain(helping().unknown(tool, rest[0]))
        return USAGE
    if command.raw and not found.get("dry-run"):
        return run_raw(tool, command, words[words.index(rest[0]) + 1:])
    if found.get("help"):
        print(helping().of_command(tool, command))
        return OK
    return run_command(tool, command, words)


def run_raw(tool, command, words):
    """A command that hands its words on to another program."""
    try:
        command.run(Call(command, tool, words, {}))
        return OK
    except Failure as error:
        complain(f"Error:\n{error.text}")
        return error.code


def run_command(tool, command, words):
    call = None
    try:
        rest, found, wrong = options.parse(words, command.switches, command.letters)
        call = Call(command, tool, rest[1:], found)
        dry_run.check(call)
        options.check(wrong)
        validate(call)
        code = carry_out(call)
        if call.option("dry-run") and command.name not in commands.DRY_RUN_ON_NODE:
            complain(dry_run.UNCHANGED)     # Scripts read the result on standard output.
        if call.omitted_nodes:
            raise Failure(f"the result is incomplete, because these nodes did not respond: {call.omitted_nodes}. Try again", TEMPORARY)
        if call.silent_nodes:
            complain(escape.line(f"Warning: the figures of these nodes are missing, because they did not respond: {call.silent_nodes}"))
        return code
    except BadUsage as error:
        given = redact.shown_arguments(words, command.name, command.usage)
        complain(f"Error (argument validation): {error.text}\nArguments given:\n\t{given}\n\n"
                 f"{formatters.bright('Usage')}\n\n{helping().usage_line(tool, command)}")
        return error.code
    except Unreachable as error:
        complain(NOBODY_ANSWERS.format(node=call.option("node") or error.url, url=error.url, why=error.why))
        others = [] if target.is_named(call.options) else [escape.line(node.name) for node in local_nodes.running()]
        if others:
            complain(f"\nnodes that run on this machine (select one with -n): {', '.join(sorted(others))}")
        return error.code
    except TimedOut as error:
        complain(f"Error: operation {command.name} on node {call.option('node') or call.url} timed out. "
                 f"Timeout value used: {call.timeout:g}")
        return error.code
    except Failure as error:
        if error.data is not None and call.formatter == "json":
            complain(values.to_json(error.data))
        else:
            complain(error.text if error.bare else f"Error:\n{error.text}")
            explain_not_found(call, error)
        return error.code
    except (KeyError, TypeError, ValueError) as error:
        if os.environ.get("WARREN_DEBUG"):
            raise
        complain(f"Error:\nunexpected response from the node ({error!r}); set WARREN_DEBUG=1 to see the traceback")
        return SOFTWARE


def explain_not_found(call: Call | None, error: Failure) -> None:
    """A node answers an unknown path like a missing object, which is all that a new command gets from an old node."""
    if call and isinstance(error, Refused) and error.status == 404 and error.text == "Not Found":
        from .client.facts import older_version
        if version := older_version(call.api):
            complain(escape.line(f"The node runs Warren {version}, and may be too old for this command. Use an upgraded node."))


def validate(call):
    command, words = call.command, call.words
    if len(words) < command.words_min:
        raise BadUsage("not enough arguments.")
    if command.words_max is not None and len(words) > command.words_max:
        raise BadUsage("too many arguments.")
    if call.formatter is not None and call.formatter not in formatters.NAMES:
        raise BadUsage(f"unknown formatter '{call.formatter}'; use one of {', '.join(formatters.NAMES)}")
    if command.check:
        command.check(call)


def carry_out(call):
    """The banner, the work and the result."""
    if call.command.banner and not call.quiet and call.formatter not in formatters.FOR_MACHINES:
        banner = call.command.banner(call)
        if banner:
            print(escape.output(redact.hide_secrets(banner)), flush=True)
    if call.command.name in commands.NODE_ARGUMENT:
        at = commands.NODE_ARGUMENT[call.command.name]
        call.words[at] = call.member_name(call.words[at])
    result = dry_run.run(call) if call.option("dry-run") else call.command.run(call)
    headers = not call.option("silent") and call.option("table-headers", True)
    if result is None and call.formatter != "json":
        return OK
    if result is None and call.command.local:
        return OK
    text = formatters.render(result, call.formatter, headers, lambda: call.node)
    if text is not None:
        print(escape.output(text))
    return result.code if isinstance(result, formatters.Report) else OK


def helping():
    """Loaded when it is needed."""
    from . import help as module
    return module


def complain(text):
    sys.stdout.flush()
    print(escape.output(text), file=sys.stderr)
