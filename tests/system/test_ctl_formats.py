"""warrenctl without a node: the table of commands, the command line, the formats, and what is computed locally."""

import json
import os
import pathlib
import resource
import subprocess
import sys
import tempfile
import time

import kit

HA = pathlib.Path(kit.places.ROOT) / "ha"
sys.path.insert(0, str(HA))
from ctl import commands, help  # noqa: E402
from ctl.access import users  # noqa: E402
from ctl.cli import formatters, options, values  # noqa: E402
from ctl.node import service  # noqa: E402
from ctl.server import crypto  # noqa: E402
from ctl.client.api import path_of, split_url  # noqa: E402
from ctl.cli.call import Call  # noqa: E402
from ctl.cli.outcome import BadUsage, Failure, Refused  # noqa: E402

START_BUDGET = 0.100     # seconds of processor time
STARTS = 5               # as many starts of the interpreter alone, where the machine is a slow one
NO_NODE = "http://127.0.0.1:1"


def tool(*words, name="rabbitmqctl", code=0, text=None):
    """Runs one of the tools; gives its output and what it complained of."""
    environment = {key: value for key, value in os.environ.items() if not key.startswith("WARREN_")}
    done = subprocess.run([str(HA / "bin" / name), *words], input=text, capture_output=True, text=True, cwd="/",
                          env={**environment, "WARREN_URL": NO_NODE, "PYTHONIOENCODING": "utf-8"}, check=False)
    assert done.returncode == code, f"exit code of {name} {' '.join(words)} ({done.stdout}{done.stderr})"
    return done.stdout, done.stderr


def test_table():
    """the table of contents names every command, and each has a place in the help"""
    table = commands.table()
    named = [name for names in commands.FAMILIES.values() for name in names.split()]
    assert sorted(named) == sorted(table), "the table of contents"
    for name, command in table.items():
        assert command.section in commands.SECTIONS, f"{name} is in the section {command.section}, which the help does not show"
        assert set(command.tools) <= {*commands.TOOLS, commands.OWN_NAME}, f"{name} belongs to {command.tools}"
        assert command.about, f"{name} does not say what it does"
        home = next(family for family, names in commands.FAMILIES.items() if name in names.split())
        assert command.run.__module__ == f"ctl.{home}", f"module of {name}"


def test_help():
    """every command has help; a word that is nearly a command gets a suggestion"""
    for name, command in commands.table().items():
        text = help.of_command(command.tools[0], command)
        assert f" {name} " in f"{text.splitlines()[3]} ", f"usage of {name}: {text}"
    out, _ = tool("list_queues", "--help")
    assert "rabbitmqctl list_queues name messages consumers" in out, f"no example in {out}"
    _, complaint = tool("list_quues", code=64)
    assert "Command 'list_quues' not found" in complaint and "Did you mean 'list_queues'?" in complaint, complaint
    _, complaint = tool("drain", code=64)   # a command of another tool
    assert "Command 'drain' not found" in complaint, complaint
    assert "drain" in tool("help", name="rabbitmq-upgrade")[0], "rabbitmq-upgrade help"
    assert tool("autocomplete", "list_user")[0].split() == \
        ["list_user_limits", "list_user_permissions", "list_user_topic_permissions", "list_users"], "autocomplete"


def test_usage():
    """wrong command lines end with 64 or 65 and say what is wrong before a node is asked"""
    for words, code, wanted in (
            (("add_user",), 64, "not enough arguments"), (("delete_user", "a", "b"), 64, "too many arguments"),
            (("list_users", "--nonsense"), 64, "Invalid options for this command:\n--nonsense : "),
            (("set_policy", "a", "b", "{}", "--priority", "high"), 64, "--priority : high"),
            (("list_queues", "name", "nonsense"), 64, "Info key(s) nonsense are not supported"),
            (("list_users", "--formatter", "yaml"), 64, "unknown formatter 'yaml'"),
            (("set_disk_free_limit", "lots"), 65, "Bad argument"),
            (("import_definitions", "/nonexistent"), 65, "File /nonexistent does not exist")):
        _, complaint = tool(*words, code=code)
        assert f"Error (argument validation): {wanted}" in complaint or wanted in complaint, f"{words}: {complaint}"
        assert "Usage\n\nrabbitmqctl [--node <node>]" in complaint, f"{words}: no usage in {complaint}"


def test_unreachable():
    """a node that does not answer: 69, with what to look at; a configuration that is not there: 78"""
    _, complaint = tool("list_users", code=69)
    assert "unable to perform an operation" in complaint and NO_NODE in complaint and "Connection refused" in complaint, complaint
    _, complaint = tool("ping", code=69)
    assert "Failed to connect" in complaint, complaint
    tool("list_users", "--dir", "/nonexistent", code=78)
    tool("list_users", "--config", "/nonexistent", code=78)
    tool("await_startup", "-t", "0.3", code=75)


def test_options():
    """switches may stand anywhere, abbreviated, with =, and negated"""
    words, found, wrong = options.parse(["-p", "/a", "list_queues", "--no-table-headers", "name", "-q", "--timeout=5",
                                         "--if-empty"],
                                        {"if-empty": bool})
    assert (words, wrong) == (["list_queues", "name"], []), "words"
    assert found == {"vhost": "/a", "table-headers": False, "quiet": True, "timeout": 5.0, "if-empty": True}, "switches"
    assert options.parse(["a", "--", "-b"], {})[0] == ["a", "-b"], "words behind --"
    assert options.parse(["-5"], {})[0] == ["-5"], "a negative number"


ROWS = formatters.Rows(("name", "arguments", "members", "state"), [
    {"name": "a\tb", "arguments": values.Arguments({"x-max-length": 5, "x-s": "q\"", "x-t": {"n": True}}),
     "members": [values.Atom("n@a"), values.Atom("n@b")], "state": values.Atom("running")},
    {"name": "ü", "arguments": values.Arguments(), "members": None, "state": None}])


def rendered(formatter, headers=True, rows=ROWS):
    return formatters.render(rows, formatter, headers, lambda: "n@a")


def test_table_formats():
    """tables as RabbitMQ's tools print them: tabs, csv, borders"""
    first = 'a\\tb\t[{"x-max-length",5},{"x-s","q\\""},{"x-t",[{"n",true}]}]\t[n@a, n@b]\trunning'
    assert rendered(None) == f"name\targuments\tmembers\tstate\n{first}\nü\t[]\t\t", "table"
    assert rendered("table", headers=False) == f"{first}\nü\t[]\t\t", "table without heads"
    assert rendered("csv").splitlines()[0] == '"name","arguments","members","state"', "csv's heads"
    assert rendered("csv").splitlines()[2] == '"ü","[]","",""', "csv"
    lines = rendered("pretty_table").splitlines()
    assert {len(line) for line in lines} == {len(lines[0])}, "borders are of one length"
    assert rendered(None, rows=formatters.Rows(("a",), [])) == "", "an empty table"
    assert rendered(None, rows=formatters.Rows(("a",), [], listing=True)) is None, "an empty listing"


def hash_of_file(content):
    """What a password's file hashes to; (exit code, hash, complaint)."""
    done = subprocess.run([str(HA / "bin" / "rabbitmqctl"), "-q", "hash_password"], input=content, capture_output=True, check=False)
    return done.returncode, done.stdout.decode().strip(), done.stderr.decode()


def test_passwords_of_any_editor():
    """a password's file may have a byte-order mark, be in UTF-16, and end its lines as Windows does; one in Latin-1 is refused"""
    for encoding, line_end in (("utf-8", "\n"), ("utf-8", ""), ("utf-8", "\r\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"),
                               ("utf-16", "")):
        code, hashed, _ = hash_of_file(f"schlüssel 1{line_end}".encode(encoding))
        assert code == 0 and users.is_password_of({"password_hash": hashed}, "schlüssel 1"), f"{encoding} {line_end!r}: {hashed}"
    code, _, complaint = hash_of_file("schlüssel\n".encode("latin-1"))
    assert code == 65 and "UTF-8" in complaint, f"{code} {complaint}"


def test_machine_formats():
    """json and Erlang terms keep types"""
    decoded = json.loads(rendered("json"))
    assert decoded[0] == {"name": "a\tb", "arguments": [["x-max-length", "signedint", 5], ["x-s", "longstr", 'q"'],
                                                        ["x-t", "table", [["n", "bool", True]]]],
                          "members": ["n@a", "n@b"], "state": "running"}, "json"
    assert decoded[1]["members"] == "", "what has no value, in json"
    assert values.term({"a": [1, 2.5, "x", values.Atom("Up"), None, False, ("n", 1)]}) == \
        "#{a => [1,2.5,<<\"x\">>,'Up','',false,{n,1}]}".replace("{n,1}", '{<<"n">>,1}'), "a term"
    assert rendered("erlang", rows=formatters.Rows(("a", "b"), [{"a": 1, "b": "x"}])) == '[[{a,1},{b,<<"x">>}]]', "a short row"
    assert "\n  {arguments," in rendered("erlang"), "a long row stands on several lines"


def test_names_in_paths():
    """names reach the API as they are, whatever is in them; URLs of all kinds are understood"""
    assert path_of("queues", "/", "a b/ü%") == "/api/queues/%2F/a%20b%2F%C3%BC%25", "a path"
    assert split_url("https://u:p@[::1]:15671/api") == ("https", "::1", 15671), "a URL"
    assert split_url("host") == ("http", "host", 15672), "a host"


def test_encryption():
    """what is encrypted here is decrypted here and by RabbitMQ, and a wrong passphrase is told"""
    secret = tool("-q", "encode", "a secret", "pass phrase")[0].strip()
    assert tool("-q", "decode", secret, "pass phrase")[0].strip() == '<<"a secret">>', "decoded"
    _, complaint = tool("decode", secret, "another", code=69)
    assert "Failed to decrypt" in complaint, complaint
    # This one was made by RabbitMQ 3.10.
    foreign = '{encrypted,<<"CX5Og1c2dKWV5ASCnCW2JGYR64Fjh7YNgJp6OH3L/qqFvEp965vnKHLs1w8iXLn9">>}'
    assert tool("-q", "decrypt_conf_value", foreign, text="pass\n")[0].strip() == '<<"secret">>', "RabbitMQ's value"
    for cipher in crypto.CIPHERS:
        made = tool("-q", "encode", "x", "y", "--cipher", cipher, "--hash", "sha512", "--iterations", "7")[0].strip()
        assert tool("-q", "decode", made, "y", "--cipher", cipher, "--hash", "sha512", "--iterations",
                    "7")[0].strip() == '<<"x">>', cipher


class Answers:
    """Stands for the API: nodes 1 to 5, of which 5 is down; three queues; node 4 takes nothing."""

    def __init__(self):
        self.added = []

    def get(self, path):
        assert path == "/api/nodes"
        return [{"name": f"n{i}", "running": i < 5} for i in range(1, 6)]

    def get_in_parts(self, _):
        queues = (("few", ["n2"]), ("enough", ["n1", "n2", "n3"]), ("more", ["n1", "n2", "n3", "n5"]))
        return {}, [json.dumps([{"vhost": "/", "name": name, "members": members} for name, members in queues]).encode()]

    def post(self, path, body):
        if body["node"] == "n4":
            raise Failure("no room")
        self.added.append((path.split("/")[5], body["node"]))


class Nodes:
    """Stands for the API of a cluster with these nodes; a group of each would lose its majority."""

    def __init__(self, *running):
        self.running = running

    def find(self, _):
        return {"members": self.get("/api/nodes")}

    def get(self, path):
        if path == "/api/nodes":
            return [{"name": f"n{at}", "running": runs} for at, runs in enumerate(self.running, 1)]
        raise Refused(503, "There are 1 groups that would lose their quorum", "GET", path)


def drain_refused(*running):
    call = Call(commands.table()["drain"], "rabbitmq-upgrade", [], {})
    call._api = Nodes(*running)
    service.SETTLE = 0.0    # nobody is about to come
    try:
        call.command.run(call)
    except Failure as failure:
        return failure.text
    raise AssertionError("the node was drained")


def test_drain_says_why_not():
    """drain that would cost a majority says which node is missing, or that of two neither can be spared, and that --force is the way"""
    for running, words in (((True, True), "A two-node cluster always loses its quorum"), ((True, False), "Start n2 first"),
                           ((True, True, True), "fewer than three replicas")):
        said = drain_refused(*running)
        assert said.startswith("Warning: There are 1 groups") and words in said and "--force" in said, f"with {running}: {said}"


def grow_to(count, **more):
    call = Call(commands.table()["grow_to_count"], "rabbitmq-queues", [count], more)
    call._api = Answers()
    rows = call.command.run(call).rows
    return call._api.added, [(row["name"], row["size"], row["result"]) for row in rows]


def test_grow_to_count():
    """grow_to_count gives each queue what it lacks, on nodes that run, never takes a replica away, and tells what failed"""
    added, rows = grow_to("3")
    assert added == [("few", "n1"), ("few", "n3")], "replicas that were added"
    assert rows == [("few", 2, "ok"), ("few", 3, "ok")], "the answer"
    added, rows = grow_to("4")
    assert added == [("few", "n1"), ("few", "n3")], "replicas that were added"
    assert rows == [("few", 2, "ok"), ("few", 3, "ok"), ("few", 3, "error: no room"), ("enough", 3, "error: no room")], \
        "the answer with a node that refuses"
    assert grow_to("4", **{"errors-only": True})[1] == [("few", 3, "error: no room"), ("enough", 3, "error: no room")], "errors only"
    assert grow_to("9", **{"queue-pattern": "^more$"}) == ([], [("more", 4, "error: no room")]), "more than there are nodes"
    for wrong in ("0", "-1", "many"):
        try:
            grow_to(wrong)
        except BadUsage:
            continue
        raise AssertionError(f"the count {wrong} was taken")


def test_start_time():
    """a command starts in less than a tenth of a second"""
    best = bare = 9.0
    with tempfile.TemporaryDirectory() as cache:
        for _ in range(20):
            best = min(best, processor_time(cache, str(HA / "warrenctl"), "list_hashes"))
            bare = min(bare, processor_time(cache, "-c", "pass"))
            if best < max(START_BUDGET, STARTS * bare):
                print(f"{best * 1000:.0f} ms; the interpreter alone takes {bare * 1000:.0f}")
                return
            time.sleep(0.1)
    raise AssertionError(f"at best {best * 1000:.0f} ms of processor time; the interpreter alone takes {bare * 1000:.0f}")


def processor_time(cache, *words):
    """Runs Python with its bytecode cached, as it is for users. The test machine's environment may forbid that."""
    environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": cache}
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([sys.executable, *words], check=True, stdout=subprocess.DEVNULL, env=environment)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
