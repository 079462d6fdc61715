"""The benchmark tools: brokers that run elsewhere, the load generator, the measurements, and the tables of the manual."""

import json
import pathlib
import subprocess
import sys
import tempfile

import pytest

import kit
import rabbitmq
from places import ROOT
from ports import free_base_port

sys.path += [str(ROOT / "tests" / "bench"), str(ROOT / "tests" / "manual")]
import billion
import conditions
import figures
import page_steps
import ratios
import speed
import work_queues


def bench(*words: str) -> "subprocess.CompletedProcess[str]":
    """With the programs under test, and one second for each figure."""
    built = pathlib.Path(kit.binary()).parent
    if not (built / "warren-bench").exists():
        raise kit.Skip("warren-bench is not built beside the program under test")
    return subprocess.run([str(ROOT / "tests" / "bench" / "run"), "--as-built", "--build", str(built), "--rounds", "1", "--seconds", "1",
                           "--systems", "warren", *words], capture_output=True, text=True,
                          check=False)


def test_addresses_that_cannot_be_used() -> None:
    """What is wrong with another broker's address is said in one line, without its password"""
    with kit.cluster(nodes=1) as warren:
        port = warren.nodes[0].amqp_port
        for address, words in (
                (f"other=amqp://guest:secret@127.0.0.1:{port}", "does not let user 'guest' into vhost '/': 403"),
                (f"other=amqp://guest:guest@127.0.0.1:{port}/nowhere", "into vhost 'nowhere': 530"),
                (f"other=amqp://guest:secret@127.0.0.1:{free_base_port()}", "cannot be reached: Connection refused"),
                (f"other=amqps://guest:secret@127.0.0.1:{port}", "is not amqp://"),
                (f"amqp://guest:secret@127.0.0.1:{port}", "wants NAME=URI"),
                (f"warren=amqp://guest:secret@127.0.0.1:{port}", "choose another one")):
            done = bench("--beside", address)
            assert (done.returncode, done.stdout) == (2, ""), f"{address}: exit code and table"
            assert done.stderr.count("\n") == 1 and words in done.stderr and "secret" not in done.stderr, f"{address}: {done.stderr}"


@pytest.mark.long
@pytest.mark.limit(200)
@pytest.mark.heavy
def test_another_broker_beside_one_node() -> None:
    """RabbitMQ at an address of ours has a column of its own, without what cannot be seen from outside, and keeps no queue"""
    if not rabbitmq.is_installed():
        raise kit.Skip("rabbitmq-server is not installed: ha/setup bench")
    with rabbitmq.running_node() as node, tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder, "bench.json")
        done = bench("--only", "alone-latency", "--beside", f"other=amqp://guest:guest@127.0.0.1:{node.port}", "--json", str(file))
        assert done.returncode == 0, f"{done.stdout}{done.stderr}: exit code"
        found = {name: set(rounds[0]) for name, rounds in json.loads(file.read_text())["results"].items()}
        assert found["warren"] - found["other"] == {"alone-latency-cpu"}, "what is known of Warren alone"
        assert "alone-latency-p50" in found["other"], f"the other broker was not measured: {found}"
        assert "| other |" in " ".join(done.stdout.split()), f"no column:\n{done.stdout}"
        assert node.control("list_queues", "--no-table-headers", "name").strip() == "", "queues that were left"


def measured(*arguments):
    with tempfile.NamedTemporaryFile() as file:
        done = bench(*arguments, "--json", file.name)
        assert done.returncode == 0, done.stdout + done.stderr
        if "skipping" in done.stderr:
            raise kit.Skip(done.stderr.splitlines()[0])
        return json.load(file)["results"]["warren"][0]


def test_tls_and_a_connection_for_each_message():
    """The load generator opens a TLS connection for each message, and refuses a certificate that it does not trust"""
    program, port = pathlib.Path(kit.binary()).with_name("warren-bench"), free_base_port()
    if not program.exists():
        raise kit.Skip("warren-bench is not built beside the program under test")
    with tempfile.TemporaryDirectory() as folder:
        certificate = conditions.make_certificate(pathlib.Path(folder))
        with kit.cluster(nodes=1, settings={"listeners.ssl.default": f"127.0.0.1:{port}", "ssl_options.certfile": str(certificate),
                                            "ssl_options.keyfile": str(certificate.with_suffix(".key"))}) as warren:
            command = [program, "--uri", f"amqps://127.0.0.1:{port}", "--confirm", "1", "--connection-per-message", "--pmessages", "20",
                       "--size", "300000", "--quiet", "--json", "-"]
            result = json.loads(subprocess.check_output([*command, "--ca-file", certificate]))
            assert (result["confirmed"], result["received_once"]) == (20, 20), "confirmed and received messages"
            kit.wait_for("a connection for each message", lambda: kit.metric(warren.nodes[0], "rabbitmq_connections_opened_total") > 20)
            refused = subprocess.run(command, capture_output=True, text=True, check=False)
            assert refused.returncode == 2 and "certificate" in refused.stderr, refused.stderr


def test_arithmetic():
    """Ratios count every replica, idle workers do not count, and a deep queue leaves the requested disk space free"""
    found = {"large-16384": 100, "alone-large-16384": 300, "write-used": 600, "workers-1": 8, "baseline-workers-1": 2}
    ratios.derive(found)
    assert [found[key] for key in ("large-16384-to-used", "alone-large-16384-to-used", "workers-1-to-baseline")] == [50, 50, 4], "ratios"
    intervals = [{"at_s": at + 1, "received": count} for at, count in enumerate((150, 100, 100, 50, 0))]
    assert work_queues.jobs_per_second(intervals, 400) == 100, "jobs per second"
    request, free = billion.Request(10**9, 24, 10e9), 30e9
    assert sum(billion.parts_that_fit(request, lambda: 10**12)) == 10**9, "messages on a large disk"
    for part in billion.parts_that_fit(request, lambda: free):
        free -= part * 100
    assert 10e9 <= free < 10.1e9, f"{free} bytes are left on a small disk"


def test_one_run_fills_the_manual(tmp_path):
    """One run replaces every figure of the page and the README, a missing figure drops its row, and two builds are not mixed"""
    def write_log(step, output, commit="abc123"):
        (tmp_path / f"{step}.txt").write_text(f"warrend 7.7.7 (commit {commit}, level 16)\n$ a-command\n{output}")

    def pages():
        return [speed.updated(speed.Run(tmp_path), path.read_text()) for path in speed.PAGES]

    figures_of_round = {**{key: 777 for key, *_ in figures.ROWS}, "throughput-1q-1048576": 777, "pauses": [777] * 2,
                        "version": "broker 9.8.7"}
    (tmp_path / "throughput.json").write_text(json.dumps(
        {"machine": "a machine", "stolen": [], "results": {system: [figures_of_round] * 6 for system in figures.TITLES}}))
    write_log("throughput", "[  1.0 s] FAILED, once more: a first try\n[  2.0 s] FAILED: a second try\n")
    write_log("fair", "flowing: 777,000 messages/s with 1,000 keys, 78 % of the 1,000,000 without fair-key; target reached\n")
    write_log("empty", "Empty node: 777.0 MiB\n")
    page, front = pages()
    blocks = {match[2]: match[0] for match in speed.BLOCK.finditer(page + front)}
    assert set(blocks) == {"run", *speed.TABLES}, "markers"
    assert "Warren 7.7.7 (commit abc123), beside RabbitMQ 9.8.7 and NATS 9.8.7" in " ".join(blocks.pop("run").split()), page
    assert "|" not in blocks.pop("sickness"), "a table whose step has not run"
    for name, text in blocks.items():
        rows = [line for line in text.splitlines() if line.startswith("|")][2:]
        assert rows and all("777" in row for row in rows), f"{name}: {text}"
    assert "| 777,000 | 0.78 of a plain queue |" in page and "draining a backlog" not in page, blocks["rates"]
    for text in ("777 messages/s", "6 runs", "12 failovers", "RabbitMQ 9.8.7"):
        assert text in front, f"the README lacks '{text}'"
    gaps = speed.Run(tmp_path).gaps
    assert {gap.partition(":")[0] for gap in gaps} == {step.name for step in page_steps.STEPS} - {"empty"}, gaps
    assert [gap for gap in gaps if gap.startswith("throughput")] == ["throughput: FAILED: a second try"], gaps
    write_log("empty", "Empty node: 777.0 MiB\n", commit="def456")
    with pytest.raises(ValueError, match="different runs"):
        pages()


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(200)
def test_conditions():
    """The measurements with a baseline, a proxy and delays have results, and the delays take effect"""
    found = measured("--only", "workers-20,throughput-1q-1024,slow,haproxy", "--baseline", str(kit.binary()))
    for key, bound in (("workers-20-to-baseline", 0), ("haproxy", 0), ("slow-follower-sync", 10), ("slow-cluster-sync", 2),
                       ("slow-cluster-round-trip", 1), ("slow-cluster-p50", 3), ("throughput-1q-1024-to-baseline", 0)):
        assert found.get(key, 0) > bound, f"{key} is not above {bound}: {found}"


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(200)
def test_deep_queue():
    """A deep queue yields all its figures, and is refused if the disk has no space"""
    found = measured("--only", "billion", "--messages", "1000000", "--leave-gb", "2")
    assert found["billion-stored"] == 1_000_000, "stored messages"
    assert [key for key, *_ in figures.ROWS if key.startswith("billion") and not found.get(key)] == [], "missing figures"
    done = bench("--only", "billion", "--messages", "1000", "--leave-gb", "1000000")
    assert done.returncode == 1 and "no space for a deep queue" in done.stdout, done.stdout + done.stderr
