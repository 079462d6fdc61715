"""What a node says of itself when somebody looks closely: ages, reasons, certificates, and how a service ends."""

import datetime
import json
import os
import pathlib
import re
import shutil
import subprocess

import kit
import places
from certificates import Authority
from ctl_kit import warrenctl
from http_api import Api
from ports import free_base_port

UNIT = (places.ROOT / "ha" / "deploy" / "warren.service").read_text()
EXIT_LEFT = 80


def test_a_new_queue_is_new():
    """idle_since of a queue that nobody used is not before it was made, on a node that has run for a while"""
    with kit.cluster(nodes=1) as made:
        api = Api(made.nodes[0])
        with kit.connected(made.nodes[0]) as connection:
            kit.declare(connection, "old")
            kit.wait_for("the old queue to be idle", lambda: "idle_since" in api.get("/queues/%2F/old"))
            began = datetime.datetime.now(datetime.timezone.utc)
            kit.declare(connection, "new")
            since = kit.wait_for("the new queue to be idle", lambda: api.get("/queues/%2F/new").get("idle_since"))
        assert datetime.datetime.fromisoformat(since) >= began - datetime.timedelta(milliseconds=1), f"idle since {since}, made {began}"


def test_a_declaration_is_compared_with_what_is_in_force():
    """Declaring a queue again cannot ask for more replicas than it has; a dead-letter strategy may come from a policy"""
    with kit.cluster(nodes=3) as made:
        api, path = Api(made.nodes[0]), "/queues/%2F/single"
        api.put(path, {"durable": True, "arguments": {"x-quorum-initial-group-size": 1}})
        refusal = api.put(path, {"durable": True, "arguments": {"x-quorum-initial-group-size": 3}}, expect=400).json
        assert "received '3' but current is '1'" in refusal["reason"], refusal["reason"]
        safe = {"durable": True, "arguments": {"x-dead-letter-strategy": "at-least-once"}}
        api.put(path, safe, expect=400)
        api.post("/definitions", {"queues": [{"name": "single", "vhost": "/", **safe}]}, expect=200)  # The queue keeps its own arguments.
        api.put("/policies/%2F/safe", {"pattern": "single", "definition": {"dead-letter-strategy": "at-least-once"}})
        api.put(path, safe, expect=204)


def test_an_empty_disk_is_told():
    """A node that comes back with an empty disk and cannot join says why: in its health check, and to warrenctl"""
    with kit.cluster(nodes=3) as made:
        lost = made.nodes[2]
        kit.kill(lost, made.nodes[1])
        shutil.rmtree(lost.dir / "data")
        lost.start()

        def reason():
            try:
                return json.loads(lost.get("/health/ready")[1]).get("reason", "")
            except OSError:
                return ""
        said = kit.wait_for("it to say why", lambda: "has no majority" in reason() and reason())
        assert "start the other nodes" in said, f"it does not say what to do: {said}"
        kit.wait_for("warrenctl to give the same reason", lambda: said in warrenctl(lost, "explain", "node", expect=69))
        kit.kill(lost)
        kit.start(made, made.nodes[1])
        assert "The node is down" in warrenctl(made.nodes[0], "explain", "node", "node3"), "a node by its short name"


def test_certificates_by_name():
    """check_certificate_expiration says which certificate ends, and when"""
    folder, port = pathlib.Path(os.environ["TMPDIR"]), free_base_port()
    authority = Authority(folder)
    certificate, key = authority.issue("server")
    settings = {"listeners.ssl.default": f"127.0.0.1:{port}", "ssl_options.cacertfile": authority.file,
                "ssl_options.certfile": certificate, "ssl_options.keyfile": key,
                "stream.listeners.ssl.default": f"127.0.0.1:{port + 1}"}
    with kit.cluster(nodes=1, settings={name: str(value) for name, value in settings.items()}) as made:
        end = subprocess.run(["openssl", "x509", "-enddate", "-noout", "-dateopt", "iso_8601", "-in", str(certificate)], check=True,
                             capture_output=True, text=True).stdout.strip().partition("=")[2].replace(" ", "T")
        said = warrenctl(made.nodes[0], "check_certificate_expiration", "--within", "50", "--unit", "years", expect=69)
        assert f"amqp/ssl at 127.0.0.1:{port}: {end}" in said, f"{said} does not have {end}"
        assert f"stream/ssl at 127.0.0.1:{port + 1}: {end}" in said, f"{said} does not have the stream listener"
        assert 'protocol="stream/ssl"' in str(made.nodes[0].get("/metrics")[1]), "the metric does not have the stream listener"
        assert warrenctl(made.nodes[0], "certificates").count("BEGIN CERTIFICATE") == 2, "certificates shown"
        warrenctl(made.nodes[0], "check_certificate_expiration", "--within", "0", "--unit", "days")


def test_leaving_is_a_success():
    """A node that has left its cluster ends under systemd with a code that the unit takes for a success, and does not start again"""
    with kit.cluster(nodes=3) as made:
        leaver = made.nodes[2]
        kit.terminate(leaver)
        process = subprocess.Popen([made.binary, "--config", str(leaver.dir / "warren.conf")], stdout=subprocess.DEVNULL,
                                   stderr=subprocess.DEVNULL, env={**os.environ, "NOTIFY_SOCKET": str(made.dir / "nobody")})
        try:
            kit.wait_for("it serves again", lambda: leaver.get("/health/ready")[0] == 200)
            witness = made.helper(leaver.number)
            kit.wait_for("the others see it", lambda: any(member["id"] == leaver.number and member["running"] for member in
                                                          witness.get_json("/api/cluster/members")["members"]))
            witness.change("POST", f"/api/cluster/members/{leaver.number}/leave")
            assert process.wait(kit.LIMIT / 2) == EXIT_LEFT, "exit code"
        finally:
            process.kill()
            process.wait()
        assert f"SuccessExitStatus={EXIT_LEFT}\n" in UNIT and f"RestartPreventExitStatus=78 {EXIT_LEFT}\n" in UNIT, "the unit"


def test_the_unit_allows_the_sockets_that_the_node_needs():
    """Each address family in the source is allowed, and so is the one through which the C library lists addresses"""
    sources = "".join(path.read_text() for folder in ("base", "config", "replication", "node")
                      for path in (places.ROOT / folder).rglob("*.c"))
    needed = set(re.findall(r"\bAF_[A-Z0-9]+\b", sources.replace("getifaddrs", "AF_NETLINK"))) - {"AF_UNSPEC"}
    assert needed == set(re.search(r"^RestrictAddressFamilies=(.*)", UNIT, re.MULTILINE)[1].split())


def test_the_build_refuses_a_libraft_that_copies(tmp_path):
    """The installed libraft is accepted, and refused once it copies a configuration as the source after 0.22.1 does"""
    (tmp_path / "newer.c").write_text("""
        #include <raft.h>
        int __real_raft_step(struct raft *, struct raft_event *, struct raft_update *);
        int __wrap_raft_step(struct raft *raft, struct raft_event *event, struct raft_update *update)
        {
            struct raft_snapshot_metadata *given = event->start.metadata, copy = *given;
            raft_configuration_init(&copy.configuration);
            raft_configuration_add(&copy.configuration, given->configuration.servers[0].id, "2", RAFT_VOTER);
            event->start.metadata = &copy;
            return __real_raft_step(raft, event, update);
        }""")
    subprocess.run(["cc", "-c", "newer.c"], cwd=tmp_path, check=True)
    (tmp_path / "CMakeLists.txt").write_text(
        f"cmake_minimum_required(VERSION 3.21)\nproject(probe C)\ninclude({places.ROOT}/replication/group/raft_probe.cmake)\n")
    for libraries, code in ("raft", 0), (f"-Wl,--wrap=raft_step;{tmp_path}/newer.o;raft", 1):
        done = subprocess.run(["cmake", "-B", "build", "-G", "Ninja", f"-Draft_probe_libraries={libraries}"], cwd=tmp_path,
                              capture_output=True, text=True, check=False)
        assert (done.returncode, "newer than the release" in done.stderr) == (code, bool(code)), done.stderr
