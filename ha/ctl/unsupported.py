"""Commands that have no meaning here, and what to do instead."""

import re

from .access.users import is_password_of, tags_of
from .cli.call import Call
from .cli.formatters import Message
from .cli.outcome import Failure
from .cli.values import term
from .client.api import path_of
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
           "rabbit_nodes:cluster_name().": lambda call: f"<<\"{call.api.get('/api/cluster-name')['name']}\">>",
           "rabbit_nodes:reached_target_cluster_size().":
               lambda call: term(call.api.exchange("GET", "/api/health/checks/reached-target-cluster-size")[0] == 200)}

# Puppet checks a user's password with this call, at every run.
BINARY = r'\s*(?:list_to_binary\(|<<)\s*"((?:[^"\\]|\\.)*)"\s*(?:\)|>>)\s*'
LOGIN = re.compile(rf"\s*rabbit_access_control:check_user_pass_login\({BINARY},{BINARY}\)\s*\.\s*", re.DOTALL)
ESCAPE = re.compile(r"\\(?:([0-7]{1,3})|x([0-9a-fA-F]{2})|\^(.)|(.))", re.DOTALL)
LETTERS = dict(zip("bdefnrstv", "\b\x7f\x1b\f\n\r \t\v"))


def unescape(found: re.Match[str]) -> str:
    """Returns the character that an escape sequence in an Erlang string stands for."""
    octal, hexadecimal, control, letter = found.groups()
    if letter:
        return LETTERS.get(letter, letter)
    return chr(int(octal, 8) if octal else int(hexadecimal, 16) if hexadecimal else ord(control) % 32)


def check_login(call: Call, name: str, password: str) -> str:
    """Like authenticate_user, this knows only the internal users. A refusal is a result, and not a failure."""
    user = call.api.find(path_of("users", name))
    if user is None or not is_password_of(user, password):
        return f"{{refused,{term(name)},\"user '~ts' - invalid credentials\",[{term(name)}]}}"
    return f"{{ok,{{user,{term(name)},{term(tags_of(user))},[{{rabbit_auth_backend_internal,none}}]}}}}"


@command("eval", "<expression>", "Evaluates only these Erlang expressions, which scripts often use: " + ", ".join(ANSWERS) +
         ", rabbit_access_control:check_user_pass_login(USER, PASSWORD).", "Operations", words=(1, 1))
def evaluate(call):
    if login := LOGIN.fullmatch(call.words[0]):
        return Message(check_login(call, *(ESCAPE.sub(unescape, text) for text in login.groups())))
    known = ANSWERS.get("".join(call.words[0].split()))
    if not known:
        raise Failure(CODE)
    return Message(known(call))


@command("hipe_compile", "<directory>", "DEPRECATED. This command is a no-op", "Deprecated", words=(0, 1), local=True)
def hipe_compile(call):
    return Message("This command is a no-op. HiPE is no longer supported by modern Erlang versions", "message")
