"""Help, made from the command table."""

from . import commands
from .cli import options
from .cli.formatters import Message, bright
from .cli.outcome import USAGE, Failure

# RabbitMQ's names print what RabbitMQ's tools print; ours may begin with a word to those who come for the first time.
FIRST_STEPS = """\
warrenctl manages a Warren cluster through the management API of any one node. Without -n or --url, it connects to the
cluster that ha/cluster started in ./.cluster, or else to the node on this machine, or else to http://127.0.0.1:15672.

First steps:

   warrenctl cluster_status                            show the nodes, their state and any alarms
   warrenctl list_queues name messages leader members  show the backlog, leader and replicas of each queue
   warrenctl explain queue orders                      find out why a queue's messages are not being delivered
   warrenctl explain message EXCHANGE KEY              show how a message would be routed, without publishing it
   warrenctl explain node                              check whether the node is safe to stop
   warrenctl help add_user                             show the options and examples of a command"""

DOCS = "For more information, see docs/reference/command-line.md in the Warren manual."


def usage_line(call_tool, command):
    return f"{call_tool} [--node <node>] [--longnames] [--quiet] {command.name} {command.usage}".rstrip()


def of_command(tool, command):
    lines = ["", bright("Usage"), "", usage_line(tool, command), "", f"{command.about}."]
    if command.details:
        lines += ["", bright("Arguments and Options")]
        for word, text in command.details:
            lines += ["", word, f"\t{text}"]
    if command.examples:
        lines += ["", bright("Examples")]
        for example, text in command.examples:
            lines += ["", f"  {tool} {example}", f"\t{text}"]
    lines += ["", bright("General Options"), ""]
    lines += [f"{switch:<34}{text}" for switch, text in options.DESCRIPTIONS]
    return "\n".join(lines + ["", DOCS])


def of_tool(tool):
    offered = commands.of_tool(tool)
    width = max(map(len, offered))
    lines = ["", bright("Usage"), "",
             f"{tool} [--node <node>] [--timeout <timeout>] [--quiet] <command> [<command options>]", ""]
    lines += [FIRST_STEPS, ""] if tool == "warrenctl" else []
    lines += ["Available commands:"]
    for section in commands.SECTIONS:
        names = sorted(name for name, command in offered.items() if command.section == section)
        if names:
            lines += ["", f"{bright(section)}:", ""]
            lines += [f"   {name:<{width}}  {offered[name].about}" for name in names]
    return "\n".join(lines + ["", f"Use '{tool} help <command>' to learn more about a specific command"])


def unknown(tool, name):
    text = f"\nCommand '{name}' not found. \n"
    close = commands.suggestions(name, tool)
    if close:
        return text + f"Did you mean '{close[0]}'? \n"
    return text + of_tool(tool)


@commands.command("help", "[<command>] [--list-commands]", "Displays usage information for a command", "Help",
                  commands.TOOLS,
                  words=(0, 1), switches={"list-commands": bool}, local=True,
                  examples=[("help add_user",
                             "show the options and examples of add_user"), ("help --list-commands",
                                                                            "list all command names, one per line")])
def help_command(call):
    if call.option("list-commands"):
        return Message("\n".join(sorted(commands.of_tool(call.tool))))
    if not call.words:
        return Message(of_tool(call.tool))
    found = commands.of_tool(call.tool).get(call.words[0]) or commands.table().get(call.words[0])
    if not found:
        raise Failure(f"\nCommand '{call.words[0]}' not found.", USAGE)
    return Message(of_command(call.tool, found))


@commands.command("version", "", "Displays CLI tools version", "Help", commands.TOOLS, local=True,
                  switches={"nodes": bool},
                  details=[("--nodes", "show the Warren version of each node, and the version that it reports to clients")])
def version_command(call):
    from .client import facts
    from .version import RABBITMQ_VERSION, tool_version
    if not call.option("nodes"):
        return Message(RABBITMQ_VERSION if call.tool.startswith("rabbitmq") else tool_version())
    told = call.api.get("/api/overview")
    return Message("\n".join(f"{node['name']}: {facts.program_of(node)}; reported to clients as {told['product_name']} "
                             f"{told['product_version']}"
                             for node in call.api.get("/api/nodes") if node.get("running")))


@commands.command("autocomplete", "<prefix>", "Provides command name autocomplete variants", "Help", commands.TOOLS,
                  words=(0, 1), local=True,
                  examples=[("autocomplete list_", "list the commands that begin with list_, for shell completion")])
def autocomplete_command(call):
    prefix = call.words[0] if call.words else ""
    names = sorted(name for name in commands.of_tool(call.tool) if name.startswith(prefix))
    return Message("\n".join(names)) if names else None
