"""Commands that have no meaning here, and what to do instead."""

from .cli.formatters import Message
from .cli.outcome import Failure
from .commands import CTL, DIAGNOSTICS, command


def instead(name, usage, about, text, tools=(CTL,), section="Operations"):
    @command(name, usage, about, section, tools, words=(0, None))
    def run(call):
        raise Failure(text)
    return run


CODE = "cannot evaluate this code, because Warren does not run on Erlang; use this tool's other commands or the HTTP API"
instead("eval_file", "<file path>", "Not supported. Warren cannot evaluate Erlang code", CODE)
instead("exec", "<expr>", "Not supported. Warren cannot evaluate Elixir code", CODE)

for _verb in ("enable", "disable"):
    instead(f"{_verb}_auth_attempt_source_tracking", "",
            "Not supported. Warren always tracks the sources of authentication attempts",
            "source tracking cannot be switched on or off, because Warren always tracks the sources of authentication "
            "attempts; list them with list_node_auth_attempt_stats --by-source",
            (DIAGNOSTICS,))


def running_node(call):
    """Scripts use node() to see whether the node is up, so it is asked even if -n has named it."""
    call.api.get("/api/whoami")
    return call.node


# What scripts evaluate most, answered without Erlang.
ANSWERS = {"node().": running_node, "rabbit:is_running().": lambda call: str(call.is_ready()[0]).lower(),
           "rabbit_nodes:cluster_name().": lambda call: f"<<\"{call.api.get('/api/cluster-name')['name']}\">>"}


@command("eval", "<expression>", "Evaluates only these Erlang expressions, which scripts often use: " + ", ".join(ANSWERS),
         "Operations", words=(1, 1))
def evaluate(call):
    known = ANSWERS.get("".join(call.words[0].split()))
    if not known:
        raise Failure(CODE)
    return Message(known(call))


@command("hipe_compile", "<directory>", "DEPRECATED. This command is a no-op", "Deprecated", words=(0, 1), local=True)
def hipe_compile(call):
    return Message("This command is a no-op. HiPE is no longer supported by modern Erlang versions", "message")
