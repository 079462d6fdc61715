"""What is measured on a running cluster. Each measure returns {figure name: value}; the load tool checks for loss meanwhile."""

import json
import os
import pathlib
import re
import statistics
import subprocess
import tempfile
import time

import brokers
import ratios
import streams

WARM_UP_S = 1.0       # at the front of each throughput run, not counted
PREFETCH = 1000
ACK_EVERY = 10
LATENCY_RATE = 2000   # messages a second
SCATTERED = 20        # queues that share them
BACKLOG = 200_000     # messages of 128 bytes
SETTLE_S = 5.0        # before memory is read
REST_S = 60.0         # until what a load has left should be given back
READER_TURNS = 7      # short ones, with and without readers: the difference is less than a machine changes in a minute
KILL_RATE = 1000
KILL_AFTER_S, KILL_WATCH_S = 1.0, 3.0
CATCH_UP_TIMEOUT = 90.0
SIZES = (128, 1024, 16384)
THROUGHPUTS = [(queues, size) for queues in (1, 8) for size in SIZES]
LARGE_WINDOWS = {16384: 200, 131072: 64, 1048576: 16}   # unconfirmed messages of one publisher, by their size
WRITE_BYTES, WRITES = 1 << 20, 256                      # for the disk's speed
PREFIX = "warren-bench-"    # of all queues: another broker may have queues of other people


class Failed(Exception):
    """The load tool says that a promise was broken, or could not run."""


def queue_name(pattern):
    """Each message stores its routing key, so the deep queue and its short rivals have four letters. Only Warren gets them."""
    return pattern if re.fullmatch(r"deep|s\d{3}", pattern) else PREFIX + pattern


class Bench:
    """The load tool, run against one cluster."""

    def __init__(self, binary, system, directory, say):
        self.binary, self.system, self.dir, self.say = binary, system, pathlib.Path(directory), say
        self.patterns = getattr(system, "patterns", set())  # of queues that must not be left there

    def command(self, uris, pattern, size, words):
        argv = [str(self.binary), "--queue-pattern", queue_name(pattern), "--size", str(size), "--queue-args", brokers.QUEUE_ARGUMENTS,
                "--flag", "persistent", "--prefetch", str(PREFETCH), "--multi-ack-every", str(ACK_EVERY), "--quiet"]
        for uri in uris:
            argv += ["--uri", uri]
        self.patterns.add(PREFIX + pattern)
        return argv + [str(word) for word in words]

    def declare_first(self, uris, pattern, size, arguments):
        """RabbitMQ can refuse a consumer with "noproc" while a publisher's declaration is still creating the quorum queue. So if
        a run has both, one consumer for each queue declares it beforehand, at the same node."""
        options = dict(zip(arguments, arguments[1:]))
        if options.get("--producers", 1) and options.get("--consumers", 1) and "--predeclared" not in arguments:
            queues = options.get("--queues", 1)
            self.run(uris, pattern, size, *(argument for argument in arguments if argument != "--delete"),
                     "--producers", 0, "--consumers", queues, "--time", 0.01)

    def start(self, uris, pattern, size, *words):
        if not isinstance(self.system, brokers.Warren):
            self.declare_first(uris, pattern, size, words)
        output = tempfile.NamedTemporaryFile(dir=self.dir, suffix=".json", delete=False)
        argv = self.command(uris, pattern, size, words) + ["--json", output.name]
        return subprocess.Popen(argv, stderr=subprocess.PIPE, text=True), pathlib.Path(output.name), argv

    def finish(self, started, timeout):
        process, path, argv = started
        try:
            _, errors = process.communicate(timeout=timeout)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise Failed(f"no end after {timeout:.0f} s: {' '.join(argv)}") from None
        text = path.read_text()
        path.unlink()
        if process.returncode == 2 or not text:
            raise Failed(f"{self.system.name}: {errors.strip()}: {' '.join(argv)}")
        result = json.loads(text)
        if process.returncode:
            faults = {key: result[key] for key in ("lost", "duplicated", "reordered")}
            raise Failed(f"{self.system.name} broke a promise: {faults}: {' '.join(argv)}")
        return result

    def run(self, uris, pattern, size, *words, timeout=180):
        return self.finish(self.start(uris, pattern, size, *words), timeout)


def written_bytes(pids):
    total = 0
    for pid in pids:
        try:
            text = pathlib.Path(f"/proc/{pid}/io").read_text()
        except OSError:
            continue
        total += int(re.search(r"^write_bytes: (\d+)", text, re.MULTILINE).group(1))
    return total


class Usage:
    """What the brokers' processes use from now on. Of a broker elsewhere nothing is known."""

    def __init__(self, system):
        self.pids = system.pids()
        self.cpu, self.disk = brokers.cpu_seconds(self.pids), written_bytes(self.pids)

    def figures(self, messages, cpu, disk=None):
        """Of each million messages, under these names."""
        if not self.pids:
            return {}
        found = {cpu: (brokers.cpu_seconds(self.pids) - self.cpu) * 1e6 / messages}
        return {**found, disk: (written_bytes(self.pids) - self.disk) / messages} if disk else found


def steady(result):
    """What was confirmed and what was consumed in each second, once it had warmed up."""
    counted = [n for n in result["intervals"] if n["at_s"] > WARM_UP_S]
    first = max((n["at_s"] for n in result["intervals"] if n["at_s"] <= WARM_UP_S), default=0.0)
    return [sum(n[key] for n in counted) / (counted[-1]["at_s"] - first) for key in ("confirmed", "received")]


def window_for(queues, size):
    """Returns the number of unconfirmed messages of each publisher at full load."""
    return 100 if queues > 1 else 1000 if size <= 4096 else LARGE_WINDOWS.get(size, 200)


def full_load(bench, uris, queues, size, seconds, *arguments):
    """Runs a publisher and a consumer for each queue at full speed, and returns the load generator's summary."""
    window = window_for(queues, size)
    return bench.run(uris, f"t{queues}q-{size}-%d", size, "--producers", queues, "--consumers", queues, "--queues", queues,
                     "--confirm", window, "--time", seconds + WARM_UP_S, "--interval", 0.25, "--delete", *arguments)


def generator_percent(result):
    """Returns the load generator's use of one core. Near 100 %, its single thread limits the result."""
    return 100 * result["cpu_s"] / result["seconds"]


def write_speed(bench):
    """Measures synced writes in MB/s, first into a new file and then over the same blocks."""
    found, block = {}, os.urandom(WRITE_BYTES)
    with tempfile.TemporaryFile(dir=bench.dir) as file:
        for name in ("write-new", "write-used"):
            began = time.perf_counter()
            for number in range(WRITES):
                os.pwrite(file.fileno(), block, number * WRITE_BYTES)
                os.fdatasync(file.fileno())
            found[name] = WRITES * WRITE_BYTES / 1e6 / (time.perf_counter() - began)
    return found


def throughput(bench, queues, size, seconds):
    """Confirmed and consumed as fast as it goes; the smaller of the two counts. Clients are spread over the nodes."""
    name = f"{queues}q-{size}"
    usage = Usage(bench.system)
    result = full_load(bench, bench.system.uris(), queues, size, seconds)
    used = usage.figures(result["confirmed"], f"cpu-{name}", f"disk-{name}")
    confirmed, received = steady(result)
    if not confirmed:
        raise Failed(f"{bench.system.name} confirmed no message of {size} bytes in {seconds:g} s")
    if queues == 1 and size in ratios.LARGE_SIZES:
        used |= {f"large-{size}": min(confirmed, received) * size / 1e6, f"large-{size}-confirm": result["confirm_ms"]["p50"],
                 f"large-{size}-delivery": result["end_to_end_ms"]["p50"], f"large-{size}-generator": generator_percent(result)}
    return {f"throughput-{name}": min(confirmed, received), f"consumed-{name}": 100 * received / confirmed, **used,
            f"client-cpu-{name}": result["cpu_s"] * 1e6 / result["confirmed"]}


def stream_over_amqp(bench, seconds):
    """Published with confirms into a stream by a client of AMQP 0-9-1."""
    result = bench.run(bench.system.uris(), "stream-%d", 128, "--queue-args", "x-queue-type=stream", "--producers", 1, "--consumers", 0,
                       "--confirm", 1000, "--time", seconds, "--delete")
    return {"stream-amqp": result["confirmed"] / seconds}


def stream_publishing(bench, seconds):
    """Beside the same messages through an ordinary queue: published with confirms by one client, and read by another."""
    queue = throughput(bench, 1, 128, seconds)["throughput-1q-128"]
    stream = streams.publish(bench.system.stream_addresses(), "published", seconds)
    return {"throughput-stream": stream, "stream-ratio": stream / queue}


def stream_readers(bench, seconds):
    """What readers of the same tail cost the nodes, beyond what publishing does."""
    def cpu():
        return brokers.cpu_seconds(bench.system.pids())
    def cost(turn, count):
        return streams.cost_of_readers(bench.system.stream_addresses(), f"read-{turn}-by-{count}", count, max(seconds / READER_TURNS, 1), cpu)
    turns = [[cost(turn, count) for count in (0, 1, streams.READERS)] for turn in range(READER_TURNS)]
    one, many = (statistics.median(costs[at] - costs[0] for costs in turns) for at in (1, 2))
    return {"stream-reader": 1000 * one, "stream-readers": 1000 * many, "stream-readers-ratio": many / max(one, 0.001)}


def latency(bench, seconds):
    """Ordinary load: one client publishes at a steady pace, another one consumes."""
    usage = Usage(bench.system)
    result = bench.run(bench.system.uris(), "latency-%d", 128, "--rate", LATENCY_RATE, "--confirm", 1000, "--time", seconds,
                       "--delete")
    return {"latency-p50": result["confirm_ms"]["p50"], "latency-p99": result["confirm_ms"]["p99"],
            "latency-end-to-end-p50": result["end_to_end_ms"]["p50"],
            "latency-end-to-end-p99": result["end_to_end_ms"]["p99"], **usage.figures(result["confirmed"], "latency-cpu")}


def scattered(bench: Bench, seconds: float) -> dict[str, float]:
    """The same load from many clients with a queue each: few of them are at their queue's leader, and each message is acked."""
    usage = Usage(bench.system)
    result = bench.run(bench.system.uris(), "scattered-%d", 128, "--queues", SCATTERED, "--producers", SCATTERED, "--consumers", SCATTERED,
                       "--rate", LATENCY_RATE // SCATTERED, "--multi-ack-every", 1, "--confirm", 1000, "--time", seconds, "--delete")
    return {"scattered-p50": result["confirm_ms"]["p50"], "scattered-p99": result["confirm_ms"]["p99"],
            **usage.figures(result["confirmed"], "scattered-cpu")}


def floor(bench, seconds, copies):
    """What the bare system calls of ordinary load take on this machine: with the two copies of a majority of three, or with one."""
    done = subprocess.run([bench.binary.with_name("warren-floor"), bench.dir, str(copies), str(seconds)], capture_output=True,
                          text=True, check=False)
    if done.returncode:
        raise Failed(f"warren-floor: {done.stderr.strip()}")
    name = "floor" if copies > 1 else "alone-floor"
    return dict(zip((name, f"{name}-p50", f"{name}-p99"), map(float, done.stdout.split())))


def idle_memory(bench):
    time.sleep(SETTLE_S)
    return {"memory-idle": brokers.memory_mb(bench.system.pids())}


def loaded_memory(bench, seconds):
    """While eight busy queues have their clients' windows full."""
    started = bench.start(bench.system.uris(), "loaded-%d", 1024, "--producers", 8, "--consumers", 8, "--queues", 8, "--confirm", 1000,
                          "--time", seconds, "--delete")
    time.sleep(seconds * 0.9)
    memory = brokers.memory_mb(bench.system.pids())
    bench.finish(started, 180)
    return {"memory-load": memory}


def rested_memory(bench, since):
    """A minute after the load ended."""
    time.sleep(max(0.0, since + REST_S - time.monotonic()))
    return {"memory-rest": brokers.memory_mb(bench.system.pids())}


def backlog_memory(bench):
    bench.run(bench.system.uris(), "backlog-%d", 128, "--consumers", 0, "--confirm", 1000, "--pmessages", BACKLOG,
              timeout=600)
    time.sleep(SETTLE_S)
    memory = brokers.memory_mb(bench.system.pids())
    drained = bench.run(bench.system.uris(), "backlog-%d", 128, "--producers", 0, "--cmessages", BACKLOG, "--time", 300,
                        "--delete", timeout=400)
    return {"memory-backlog": memory, "drain": BACKLOG / drained["seconds"]}


def wait_online(system, queue):
    """Until all replicas of the queue are there: a kill must not hit a cluster that still heals."""
    limit = time.monotonic() + CATCH_UP_TIMEOUT
    while system.online(PREFIX + queue) < brokers.NODES:
        if time.monotonic() > limit:
            raise Failed(f"{system.name}: queue {queue} has no {brokers.NODES} replicas after {CATCH_UP_TIMEOUT:.0f} s")
        time.sleep(0.2)


def one_kill(bench, queue):
    """kill -9 of the leader while a client at another node publishes; how long that one saw no confirm."""
    system = bench.system
    leader = system.leader(PREFIX + queue)
    uri = system.uris()[(leader + 1) % brokers.NODES]
    started = bench.start([uri], queue, 128, "--rate", KILL_RATE, "--confirm", 1000, "--time", KILL_AFTER_S + KILL_WATCH_S,
                          "--predeclared")
    time.sleep(KILL_AFTER_S)
    killed_s = time.clock_gettime(time.CLOCK_MONOTONIC)
    system.kill(leader)
    result = bench.finish(started, 120)
    hit = [p["ms"] for p in result["pauses"]
           if p["monotonic_s"] + p["ms"] / 1e3 > killed_s - 0.05 and p["monotonic_s"] < killed_s + KILL_WATCH_S]
    system.start_node(leader)
    system.ready()
    wait_online(system, queue)
    return max(hit, default=0.0)  # shorter than the load tool's threshold: nothing to see


def pauses(bench, kills):
    queue = "pause"
    bench.run(bench.system.uris(), queue, 128, "--pmessages", 1000, "--confirm", 100)
    wait_online(bench.system, queue)
    values = []
    for number in range(kills):
        values.append(one_kill(bench, queue))
        bench.say(f"{bench.system.name}: kill {number + 1} of {kills}: {values[-1]:.0f} ms without a confirm")
    return {"pauses": values}
