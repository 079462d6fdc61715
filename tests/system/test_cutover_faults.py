"""Cut-overs under load and with faults. Each test runs a table of cases on one set of brokers."""

import concurrent.futures
import contextlib
import json
import os
import queue
import re
import signal
import subprocess
import threading
import time

import pytest

import kit
import shop
from cutover_kit import LINK_PLUGINS, add_links, assert_links_run_on, site, stored_offset
from migrate_kit import PASSWORD, QUORUM, ready, send
from places import ROOT

STEPS = ("prepare", "close", "copy", "move", "switch", "drain")
BACKLOGS = {"held.classic": {}, "held.quorum": QUORUM}
BACKLOG = 6000
ACCEPTED = ("--accept", "offsets", "--accept", "leftovers")     # The shop reads a stream over AMQP, and has busy temporary queues.
CATCH_UP_S = 120
# Starting and stopping the shovels takes about half a second for any backlog, so a rate needs one that lasts several seconds.
SPEED_QUEUES, SPEED_MESSAGES, MARKER = 4, 160_000, b"\xfe"


class StreamReader(shop.Service):
    """Uses the stream protocol, and continues after the offset that the broker has stored."""

    def __init__(self, name, front):
        super().__init__(name)
        self.front = front

    def run(self, addresses):
        while not self.is_leaving.wait(0.2):
            with contextlib.suppress(Exception), self.front.streams() as client:    # The library asserts where a broker refuses.
                client.socket.settimeout(5)
                stored = stored_offset(client, "clicks", self.name)
                first = 0 if stored is None else stored + 1
                client.subscribe(0, "clicks", first)
                while not self.is_leaving.is_set():
                    for message in (one for one in client.messages() if one.offset >= first):
                        self.numbers[int(re.search(rb"\d+$", message.body)[0])] += 1
                        if message.offset % 7 == 0:
                            client.store_offset("clicks", self.name, message.offset)


class Tracker(shop.Producer):
    """Just after its start, RabbitMQ 3.10 confirms and drops the messages for a stream. A declaration fails for that long."""

    def work(self, connection):
        connection.call(1, "queue.declare", queue=self.key, passive=True)
        super().work(connection)


def fill_backlogs(side):
    for name, arguments in BACKLOGS.items():
        with side.connected() as connection:
            kit.declare(connection, name, arguments=arguments)
            kit.publish(connection, name, kit.numbered(BACKLOG), delivery_mode=2, timeout=CATCH_UP_S)


def take_backlogs(side, is_ordered=True):
    """Every message must arrive, and for the first time in its order. Returns the number of duplicates."""
    duplicates = 0
    for name in BACKLOGS:
        with side.connected() as connection:
            count = ready(side, name)
            bodies = list(dict.fromkeys(kit.bodies_of(kit.consume(connection, name, count, timeout=CATCH_UP_S))))
            connection.call(1, "basic.qos", prefetch_count=1)
        assert sorted(bodies) == sorted(kit.numbered(BACKLOG)), f"{name} has {len(bodies)} of {BACKLOG} messages"
        assert not is_ordered or bodies == kit.numbered(BACKLOG), f"{name} is out of order"
        duplicates += count - BACKLOG
    return duplicates


def await_some_moved(side):
    kit.wait_for("a part has moved", lambda: any(ready(side, name) for name in BACKLOGS), CATCH_UP_S, 0.02)


# Each fault is a context manager. The victim is down inside it.

@contextlib.contextmanager
def kill_command(both, tool, number):
    tool.kill()
    yield


@contextlib.contextmanager
def kill_warren(both, tool, number):
    """It takes the node that runs a shovel, or else each in turn."""
    runners = {one.get("node") for one in both.warren.api.find("/api/shovels/warren-migration") or []}
    nodes = [node for node in both.cluster.nodes if node.get_json("/api/overview")["node"] in runners] or both.cluster.nodes
    victim = nodes[number % len(nodes)]
    kit.kill(victim)
    yield
    kit.start(both.cluster, victim)


@contextlib.contextmanager
def kill_rabbitmq(both, tool, number):
    """The step `move` gets the node that the shovels use."""
    victim = number % len(both.rabbits)
    both.brokers.kill(victim)
    yield
    both.brokers.start_node(victim)
    both.brokers.ready()


def run_with_faults(both, words, fault, target):
    """Causes the fault at the beginning of each step, and in the middle of the move. Repeats the command until it succeeds."""
    untouched, output = set(STEPS), []

    def watch(tool, reached):
        for line in tool.stdout:
            output.append(line)
            if (step := line.partition(":")[0]) in untouched:
                untouched.remove(step)
                tool.send_signal(signal.SIGSTOP)
                reached.put(step)
        reached.put(None)

    for _ in range(3 * len(STEPS)):
        with both.spawn(*words) as tool:
            reached = queue.Queue()
            threading.Thread(target=watch, args=(tool, reached), daemon=True).start()
            try:
                while step := reached.get():
                    if step == "move":
                        tool.send_signal(signal.SIGCONT)
                        await_some_moved(target)
                    with fault(both, tool, STEPS.index(step)):
                        if reached.empty():
                            tool.send_signal(signal.SIGCONT)
                        time.sleep(1)
            except BaseException:
                tool.kill()
                print(*output, sep="")
                raise
        assert "Traceback" not in "".join(output), "".join(output)
        if tool.returncode == 0:
            assert not untouched
            return "".join(output)
        time.sleep(1)
        if "is being aborted" in output[-1]:    # The victim was still down when the previous command tried to abort.
            output.append(both.migrate("cutover", "--abort"))
    raise AssertionError("".join(output))


def assert_working(services, senders):
    """Everything that was confirmed until now must arrive, and every service must make progress."""
    owed = {name: set(services[sender].numbers) for name, sender in senders.items()}
    before = {name: len(service.numbers) for name, service in services.items()}
    for name, numbers in owed.items():
        deadline = time.monotonic() + CATCH_UP_S
        while missing := sorted(numbers - set(services[name].numbers)):
            assert time.monotonic() < deadline, f"{name} lacks {len(missing)} messages from {missing[0]} to {missing[-1]}"
            time.sleep(0.2)
    for name, count in before.items():
        kit.wait_for(f"{name} makes progress", lambda: len(services[name].numbers) > count, CATCH_UP_S, 0.2)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(2400)
@pytest.mark.parametrize("version, nodes", [("3.10", 1), ("4.2", 3)])
def test_shop(version, nodes, tmp_path):
    """A working shop moves to Warren and back, while the command, a Warren node or a RabbitMQ node is killed at each step"""
    with site(version, nodes, warren_nodes=3) as both, contextlib.ExitStack() as stack:
        services, senders = shop.services(tmp_path)
        services["reader"], senders["reader"] = StreamReader("reader", both.front), "tracker"
        services["tracker"] = Tracker("tracker", "", "clicks")
        with both.front.connected() as connection:
            shop.declare(connection)
        # While a node is down, the payments service reconnects again and again. At RabbitMQ 4's default limit, its orders would
        # enter the retry queue without a rejection, and RabbitMQ keeps such dead letters for ever, as a cycle.
        both.rabbit.api.put("/api/policies/%2F/patient", {"pattern": "^payments$", "definition": {"delivery-limit": 1_000_000}})
        for service in services.values():
            stack.callback(service.kill)
            service.start([("127.0.0.1", both.front.amqp_port)])
        assert_working(services, senders)
        for fault in (kill_command, kill_warren, kill_rabbitmq):
            for target, back in ((both.warren, []), (both.rabbit, ["--back"])):
                fill_backlogs(both.front)
                output = run_with_faults(both, [*both.words, *ACCEPTED, *back], fault, target)
                print(f"{fault.__name__} on the way to {target.name}:\n{output}", flush=True)
                both.await_the_end()
                assert both.product() == target.name
                print("duplicates in the backlog:", take_backlogs(target), flush=True)
                if services["task worker"].process.poll() is not None:  # Celery exits if RabbitMQ nacks its greeting to a dead node.
                    services["task worker"].start([("127.0.0.1", both.front.amqp_port)])
                assert_working(services, senders)
        services["price client"].stop()
        print({name: len(services[name].numbers) for name in senders})


def interrupted_at(both, step, *words):
    with both.held_at(step, *words) as tool:
        if step == "move":
            tool.send_signal(signal.SIGCONT)
            await_some_moved(both.rabbit if "--back" in words else both.warren)


def aborts(both, source, *words):
    for step in STEPS[:4]:
        interrupted_at(both, step, *words)
        assert both.status()["step"] in STEPS and "cut-over is in progress" in both.migrate("finish", fails=True)
        assert "has all its messages" in both.migrate("cutover", "--abort", *both.source)
        both.assert_no_migration()
        assert both.product() == source.name
    take_backlogs(source)


def abort_keeps_the_order(both):
    fill_backlogs(both.rabbit)
    both.rabbit.fill("log", [b"entry"], {"x-queue-type": "stream"})
    both.ask_haproxy("set server stream/rabbit0 state maint")
    aborts(both, both.rabbit)
    assert re.search(r"^stream,rabbit0,.*,MAINT,", both.ask_haproxy("show stat"), re.MULTILINE)
    both.rabbit.api.delete("/api/queues/%2F/log")


def a_full_target_stops_the_move(both):
    both.rabbit.fill("odd", [b"before"])
    both.warren.api.put("/api/operator-policies/%2F/full", {"pattern": "^odd$", "definition": {"max-length": 0}})
    assert "max-length of 'odd'" in both.migrate(*both.words, fails=True)
    assert "the clients use RabbitMQ again" in both.migrate(*both.words, "--accept", "limits", "--timeout", "5", fails=True)
    both.warren.api.delete("/api/operator-policies/%2F/full")
    assert kit.bodies_of(both.front.take("odd", 1)) == [b"before"]


def a_shortfall_stops_the_switch(both):
    def lose_a_queue():
        fill_backlogs(both.rabbit)
        interrupted_at(both, "move")
        assert both.is_paused()
        kit.wait_for("the queue has moved", lambda: ready(both.warren, "held.classic") == BACKLOG, CATCH_UP_S)
        both.warren.api.delete("/api/queues/%2F/held.classic/contents")

    lose_a_queue()
    assert f"(0 of {BACKLOG})" in both.migrate("cutover", fails=True) and both.product() == "RabbitMQ" and not both.is_paused()
    assert kit.bodies_of(both.rabbit.take("held.quorum", BACKLOG)) == kit.numbered(BACKLOG)
    lose_a_queue()
    assert f"{BACKLOG} fewer" in both.migrate("cutover", "--accept", "shortfall", fails=True) and both.product() == "Warren"
    assert "rabbitmq-permissions-" in both.migrate("cutover", "--abort")
    both.warren.take("held.quorum", BACKLOG)
    both.cut_over("--back")


def a_command_switches_and_messages_overtake(both):
    fill_backlogs(both.rabbit)
    words = [*both.words, "--max-pause", "0", "--overtake", "--switch-command"]
    assert re.search("exited with 1.*cutover --switch-command COMMAND", both.migrate(*words, "false", fails=True), re.DOTALL)
    assert not ready(both.warren, "held.classic") and "--back" in both.migrate("cutover", "--abort", fails=True)
    assert "give it again" in both.migrate("cutover", fails=True)
    assert "can be stopped" in both.migrate(*words, f"echo $WARREN_SWITCH_TO > {both.folder}/switched")
    assert (both.folder / "switched").read_text() == "warren\n"
    take_backlogs(both.warren, is_ordered=False)


def abort_of_a_reversal(both):
    fill_backlogs(both.warren)
    aborts(both, both.warren, "--back")


def schedule(side, seconds, suffix=""):
    """Returns when two messages are due: one with its queue's TTL, and one with its own."""
    onward = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work"}
    side.fill("work", [])
    side.fill(f"reminders{suffix}", [], onward)
    side.fill(f"retry{suffix}", [b"retry"], {**onward, **QUORUM, "x-message-ttl": seconds * 1000})
    send(side, f"reminders{suffix}", [b"reminder"], expiration=str(seconds * 1000))
    return time.monotonic() + seconds


def assert_punctual(side, due):
    with side.connected() as connection:
        assert sorted(kit.bodies_of(kit.consume(connection, "work", 2, timeout=CATCH_UP_S))) == [b"reminder", b"retry"]
    print(f"late by {time.monotonic() - due:.1f} s")
    assert -1 < time.monotonic() - due < 5


def scheduled_messages_are_punctual(both):
    for source, target, back in ((both.warren, both.rabbit, ["--back"]), (both.rabbit, both.warren, [])):
        due = schedule(source, 40)
        time.sleep(8)
        assert not both.cut_over(*back)["can_stop_source"] and "Keep" in both.migrate("finish", fails=True)
        assert_punctual(target, due)
        both.await_the_end()


def reversal_during_the_drain(both):
    due = schedule(both.warren, 40)
    assert not both.cut_over("--back")["can_stop_source"]
    both.cut_over("--no-back")
    assert both.product() == "Warren"
    assert_punctual(both.warren, due)
    both.assert_no_migration()


def abort_of_a_reversal_during_the_drain(both):
    schedule(both.warren, 40)
    assert not both.cut_over("--back")["can_stop_source"]
    both.warren.api.post("/api/definitions", {"exchanges": [{"vhost": "/", "name": "later", "type": "x-delayed-message", "durable": True,
                                                             "arguments": {"x-delayed-type": "direct"}}]})
    interrupted_at(both, "prepare", "--no-back")
    assert "would no longer move" in both.migrate("cutover", "--abort", fails=True)
    both.migrate("cutover", "--abort", "--accept", "schedule")
    assert "RabbitMQ lacks the types" in both.migrate(*both.words, "--back", "--dry-run", fails=True)
    assert both.product() == "RabbitMQ"
    assert [kit.bodies_of(both.rabbit.take(name, 1)) for name in ("retry", "reminders")] == [[b"retry"], [b"reminder"]]


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(1200)
@pytest.mark.parametrize("version", ["3.10", "4.2"])
def test_other_courses(version):
    """Aborts, a full target, overtaking, the operator's command, and scheduled messages in both directions"""
    with site(version) as both:
        for case in (abort_keeps_the_order, a_full_target_stops_the_move, a_shortfall_stops_the_switch,
                     a_command_switches_and_messages_overtake, abort_of_a_reversal, scheduled_messages_are_punctual,
                     reversal_during_the_drain, abort_of_a_reversal_during_the_drain):
            print(case.__name__, flush=True)
            case(both)
            kit.wait_for("RabbitMQ's statistics are current", lambda: not any(
                one.get("messages") for one in both.rabbit.api.get("/api/queues") if one["type"] != "stream"), CATCH_UP_S, 0.5)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(300)
def test_terminal_closes():
    """The abort is completed although nothing can be printed, and although both the kernel and the shell send SIGHUP"""
    with site() as both:
        fill_backlogs(both.rabbit)
        window, terminal = os.openpty()
        with subprocess.Popen([ROOT / "ha" / "warrenctl", "--url", both.warren.url, "migrate", *both.words], stdin=subprocess.DEVNULL,
                              stdout=terminal, stderr=terminal, env={**os.environ, "WARREN_SOURCE_PASSWORD": PASSWORD}) as tool:
            os.close(terminal)
            shown = b""
            while b"move:" not in shown:
                shown += os.read(window, 4096)
            await_some_moved(both.warren)
            os.close(window)
            while tool.poll() is None:
                tool.send_signal(signal.SIGHUP)
                time.sleep(0.2)
        assert tool.returncode and not both.is_paused() and both.product() == "RabbitMQ"
        both.assert_no_migration()
        take_backlogs(both.front)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(300)
def test_warren_fails_before_the_move():
    """RabbitMQ is reopened without the journal, and a later command closes it again and copies what has changed since"""
    with site(plugins=LINK_PLUGINS) as both, add_links(both):
        both.rabbit.fill("work", [b"before"])
        with both.held_at("copy", "--timeout", "10") as tool:
            kit.kill(both.cluster.nodes[0])
            tool.send_signal(signal.SIGCONT)
            output = tool.communicate()[0]
        assert tool.returncode and "The clients use RabbitMQ again" in output, output
        both.front.fill("work", [b"after"])
        both.front.fill("new", [b"new"])
        kit.start(both.cluster, both.cluster.nodes[0])
        assert_links_run_on(both, both.rabbit)
        assert both.cut_over()["can_stop_source"] and both.product() == "Warren"
        assert [kit.bodies_of(both.front.take(*one)) for one in (("work", 2), ("new", 1))] == [[b"before", b"after"], [b"new"]]
        assert_links_run_on(both, both.warren)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(300)
@pytest.mark.parametrize("is_draining", [False, True])
def test_rabbitmq_freezes_on_the_way_back(is_draining):
    """--abort --overtake reopens Warren without RabbitMQ, and the messages that have moved return when RabbitMQ does"""
    with site() as both:
        if is_draining:
            schedule(both.rabbit, 600)
        assert both.cut_over()["can_stop_source"] != is_draining
        fill_backlogs(both.warren)
        interrupted_at(both, "move", "--back")
        with frozen_rabbitmq(both):
            output = both.migrate("cutover", "--abort", "--overtake", "--timeout", "10", fails=True)
            assert "The clients use Warren" in output and not both.is_paused() and both.product() == "Warren", output
        assert "has all its messages" in both.migrate("cutover", "--abort")
        both.assert_no_migration()
        take_backlogs(both.front, is_ordered=False)


@contextlib.contextmanager
def frozen_rabbitmq(both):
    pids = both.brokers.pids()
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(500)
def test_freeze_outlasts_the_abort():
    """The command reopens RabbitMQ when that thaws, with its messages in their order"""
    with site() as both:
        fill_backlogs(both.rabbit)
        with both.held_at("move") as tool:
            tool.send_signal(signal.SIGCONT)
            await_some_moved(both.warren)
            with frozen_rabbitmq(both):
                assert any(line.startswith("waiting: RabbitMQ") for line in tool.stdout) and both.is_paused()
            output = tool.stdout.read()
        assert "the clients use RabbitMQ again" in output and not both.is_paused() and not both.permission_files(), output
        both.assert_no_migration()
        take_backlogs(both.front)


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(400)
def test_reversal_without_rabbitmq():
    """Warren reopens by itself if no message has left it, and RabbitMQ's delayed exchanges keep only the abort from ending"""
    with site() as both:
        schedule(both.rabbit, 600)
        assert not both.cut_over()["can_stop_source"]
        both.warren.fill("kept", [b"kept"])
        with both.held_at("prepare", "--back"):
            pass
        path = "/api/parameters/migration/warren-migration/cutover"     # The tests' RabbitMQ lacks the plugin.
        journal = both.warren.api.get(path)
        both.warren.api.post("/api/definitions", {"parameters": [{**journal, "value": {
            **journal["value"], "target_delays": True}}]})
        with both.held_at("copy", "--back", "--timeout", "10") as tool, frozen_rabbitmq(both):
            tool.send_signal(signal.SIGCONT)
            output = tool.stdout.read()
        assert "The clients use Warren" in output and not both.is_paused(), output
        assert kit.bodies_of(both.front.take("kept", 1)) == [b"kept"]
        assert "add --accept schedule" in both.migrate("cutover", "--abort", fails=True)
        assert kit.bodies_of(both.front.take("retry", 1)) == [b"retry"]
        assert "has all its messages" in both.migrate("cutover", "--abort", "--accept", "schedule")
        both.assert_no_migration()


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(300)
def test_finish_without_rabbitmq():
    """--accept unverified ends a drain whose RabbitMQ is gone, and does not call that empty"""
    with site() as both:
        schedule(both.rabbit, 600)
        assert not both.cut_over()["can_stop_source"]
        both.brokers.kill(0)
        assert "add --accept unverified" in both.migrate("finish", "--timeout", "3", fails=True)
        output = both.migrate("finish", "--accept", "unverified")
        assert "without a proof" in output and "can be stopped" not in output, output
        assert both.warren.api.find("/api/vhosts/warren-migration") is None


def consume_plainly(side, name):
    """Counts the bodies without decoding a frame, so that only RabbitMQ limits the rate."""
    with side.connected() as connection:
        connection.call(1, "basic.qos", prefetch_count=2000)
        connection.send(1, "basic.consume", queue=name)
        raw, count, tail = connection._socket, 0, b""
        raw.setblocking(True)
        while count < SPEED_MESSAGES:
            raw.sendall(connection._out)
            connection._out.clear()
            data = tail + raw.recv(1 << 20)
            new, tail = data.count(MARKER * 3 + b"\xce"), data[-3:]
            count += new
            if new:
                connection.ack(1, count, multiple=True)
        raw.sendall(connection._out)
        connection.abort()


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(900)
@pytest.mark.parametrize("version", ["3.10", "4.2"])
def test_speed(version):
    """The backlog moves at four fifths of the rate at which RabbitMQ delivers it to plain consumers, or faster, on shared cores"""
    names = [f"speed-{number}" for number in range(SPEED_QUEUES)]
    with site(version) as both, concurrent.futures.ThreadPoolExecutor(SPEED_QUEUES) as pool:
        def fill():
            for number, name in enumerate(names):
                both.rabbit.fill(name, [], QUORUM if number % 2 else {})
                send_all(name)

        def send_all(name):
            with both.rabbit.connected() as connection:
                kit.publish(connection, name, [MARKER * 1000] * SPEED_MESSAGES, delivery_mode=2, timeout=CATCH_UP_S)

        fill()
        began = time.monotonic()
        list(pool.map(lambda name: consume_plainly(both.rabbit, name), names))
        plain_s = time.monotonic() - began
        for name in names:
            both.rabbit.api.delete(f"/api/queues/%2F/{name}")
        fill()
        with both.spawn(*both.words, "--max-pause", "600") as tool:
            seen = {line.strip(): time.monotonic() for line in tool.stdout}
        steps = {line.partition(":")[0]: moment for line, moment in seen.items()}
        assert tool.returncode == 0, json.dumps(list(seen), indent=1)
        total, moved_s = SPEED_QUEUES * SPEED_MESSAGES, steps["switch"] - steps["move"]
        print(*seen, f"plain consumers: {total / plain_s:.0f} messages/s; the move: {total / moved_s:.0f} messages/s", sep="\n")
        assert moved_s * 0.8 <= plain_s
