"""The real HAProxy in front: one master with backups, what the health checks say, nodes that have moved."""

import contextlib
import pathlib
import re
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time
import types

import pytest

import amqp
import kit
import places
from ctl_kit import Tools
from http_api import Api
from network_kit import ask_agent
from ports import free_base_port
from queue_kit import fill, ready


def opened(node):
    return kit.metric(node, "rabbitmq_connections_opened_total")


def connect_anew(cluster, timeout=kit.PATIENCE):
    """A client that connects again until it gets through, as every client does."""
    return kit.wait_for("a client gets through HAProxy", lambda: kit.connect(cluster.addresses()[0], timeout=5), timeout)


def test_master_dies_clients_find_their_queues_on_the_backup():
    """mode warren: the master is killed, clients land on the backup with queues and messages; the master returns"""
    with kit.cluster(haproxy=True, mode="warren") as cluster:
        master, backup, last = cluster.nodes
        client = connect_anew(cluster)
        fill(client, "work", kit.numbered(100))
        before = opened(master)
        assert opened(backup) == 0 and opened(last) == 0 and before >= 1, "clients were not all on the master"
        kit.kill(master)
        began = time.monotonic()
        try:
            while client.poll(kit.PATIENCE):
                pass
            raise AssertionError("the connection to the dead master is still there")
        except amqp.Closed:
            pass
        client = connect_anew(cluster)
        print(f"a client was served again after {time.monotonic() - began:.2f} s")
        assert opened(backup) >= 1 and opened(last) == 0, "clients are not all on the first backup"
        assert ready(client, "work") == 100, "messages on the backup"
        kit.publish(client, "work", kit.numbered(10, "after"))
        assert kit.bodies_of(kit.consume(client, "work", 60)) == kit.numbered(60), "messages in order"

        kit.start(cluster, master)

        def is_back():
            with kit.connected(cluster.addresses()[0]):
                return opened(master) > 0
        kit.wait_for("new clients go to the master again", is_back)
        # The client on the backup stays there and loses nothing.
        assert kit.bodies_of(kit.consume(client, "work", 50)) == kit.numbered(100)[60:] + kit.numbered(10, "after"), \
            "the rest, over the connection to the backup"
        client.close()


def test_master_that_hangs_is_left():
    """mode warren: a master that hangs loses its clients to the backup within seconds"""
    with kit.cluster(haproxy=True, mode="warren") as cluster:
        master = cluster.nodes[0]
        client = connect_anew(cluster)
        fill(client, "work", kit.numbered(10))
        master.process.send(signal.SIGSTOP)
        try:
            began = time.monotonic()
            try:
                while time.monotonic() < began + kit.PATIENCE:
                    client.poll(0.5)
                raise AssertionError("HAProxy leaves the client with a node that hangs")
            except amqp.Closed:
                pass
            client = connect_anew(cluster)
            kit.publish(client, "work", kit.numbered(10))
            print(f"served again after {time.monotonic() - began:.2f} s")
            client.close()
        finally:
            master.process.send(signal.SIGCONT)
        cluster.wait_ready(kit.PATIENCE)


def test_health_checks_tell_the_truth():
    """/health/live, ready and leader: 200 or 503 with a reason, without credentials"""
    with kit.cluster() as cluster:
        codes = [[node.get(f"/health/{check}")[0] for check in ("live", "ready")] for node in cluster.nodes]
        assert codes == [[200, 200]] * 3, "live and ready of all nodes"
        kit.wait_for("one leader of the meta group", lambda: sorted(  # it may be on its way to another node
            node.get("/health/leader")[0] for node in cluster.nodes) == [200, 503, 503])
        assert cluster.nodes[0].get("/health/nonsense")[0] == 404, "an unknown check"
        survivor = cluster.nodes[0]
        kit.kill(*cluster.nodes[1:])

        def refuses():
            status, body = survivor.get("/health/ready")
            return status == 503 and b"majority" in body
        kit.wait_for("the survivor says that it sees no majority", refuses)
        assert survivor.get("/health/live")[0] == 200, "live without a majority"
        kit.start(cluster, cluster.nodes[1])
        kit.wait_for("ready with a majority again", lambda: survivor.get("/health/ready")[0] == 200)


# The agent check


@contextlib.contextmanager
def front(cluster, agents, folder, *more, host=None):
    """A HAProxy of its own that asks agents; gives a function that says what HAProxy thinks of a node."""
    listen = free_base_port()
    nodes = [f"node{n.number}={host or n.host}:{n.amqp_port}:{n.http_port}" + (f":{agents + n.number}" if agents else "")
             for n in cluster.nodes]
    text = subprocess.run([str(places.ROOT / "ha/haproxy/generate"), "--listen", f"127.0.0.1:{listen}", "--stats-socket", str(folder / "stats"), *more,
                           *(word for node in nodes for word in ("--node", node))], check=True, capture_output=True, text=True).stdout
    (folder / "haproxy.cfg").write_text(text)
    process = subprocess.Popen(["haproxy", "-db", "-f", str(folder / "haproxy.cfg")], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def thinks(number, column="status"):
        with socket.socket(socket.AF_UNIX) as asker:
            asker.connect(str(folder / "stats"))
            asker.sendall(b"show stat\n")
            rows = [line.split(",") for line in asker.makefile().read().splitlines()]
        row = next(row for row in rows if row[:2] == ["amqp_nodes", f"node{number}"])
        return row[rows[0].index(column)]

    def tell(words):
        with socket.socket(socket.AF_UNIX) as teller:
            teller.connect(str(folder / "stats"))
            teller.sendall(words.encode() + b"\n")
            return teller.makefile().read()

    thinks.tell = tell
    try:
        kit.wait_for("HAProxy answers", lambda: thinks(1))
        thinks.address = ("127.0.0.1", listen)
        yield thinks
    finally:
        process.kill()
        process.wait()


def test_agent_tells_haproxy_what_a_node_wants():
    """The agent check: up while the node serves, down with a reason when it sees no majority, and HAProxy acts on it"""
    agents = free_base_port()
    with kit.cluster(settings={"agent.tcp": f"127.0.0.1:{agents // 10}{{node}}"}) as cluster, tempfile.TemporaryDirectory() as name:
        survivor = cluster.nodes[0]
        for node in cluster.nodes:
            kit.wait_for(f"the agent of {node.name} says that it serves",
                         lambda node=node: re.fullmatch(r"up (\d+)%\n", ask_agent(agents + node.number)))
        with front(cluster, agents, pathlib.Path(name)) as thinks:
            kit.kill(*cluster.nodes[1:])
            kit.wait_for("the survivor's agent says down", lambda: ask_agent(agents + survivor.number).startswith("down#Raft group"))
            kit.wait_for("HAProxy uses the survivor no more", lambda: thinks(survivor.number).startswith("DOWN"))
            kit.start(cluster, cluster.nodes[1])
            kit.wait_for("HAProxy uses it again", lambda: thinks(survivor.number) == "UP")


def test_maintenance_of_an_operator_stays():
    """A node that an operator takes out at HAProxy stays out, whatever its agent says, until the operator takes it back"""
    agents = free_base_port()
    with kit.cluster(nodes=2, settings={"agent.tcp": f"127.0.0.1:{agents // 10}{{node}}"}) as cluster, \
            tempfile.TemporaryDirectory() as name, front(cluster, agents, pathlib.Path(name)) as thinks:
        kit.wait_for("both are used", lambda: thinks(1) == thinks(2) == "UP")
        for state, shown in (("maint", "MAINT"), ("drain", "DRAIN")):
            thinks.tell(f"set server amqp_nodes/node2 state {state}")
            asked = int(thinks(2, "agent_health") or 0)
            for _ in range(4):  # agents are asked every half second
                assert thinks(2).startswith(shown), f"{shown} became {thinks(2)} ({asked})"
                time.sleep(0.5)
            thinks.tell("set server amqp_nodes/node2 state ready")
            kit.wait_for("it is used again", lambda: thinks(2) == "UP")


@contextlib.contextmanager
def name_server(addresses):
    """Says addresses[0] of any name that it is asked for, to whoever asks for IPv4 (RFC 1035); gives HOST:PORT."""
    def serve():
        while (received := server.recvfrom(512))[0]:
            query, asker = received
            question = query[12:query.index(b"\0", 12) + 5]
            answer = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4" + socket.inet_aton(addresses[0]) if question.endswith(b"\0\1\0\1") else b""
            server.sendto(query[:2] + b"\x81\x80\0\1" + struct.pack(">HHH", bool(answer), 0, 0) + question + answer, asker)

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield f"127.0.0.1:{server.getsockname()[1]}"
        finally:
            server.sendto(b"", server.getsockname())    # the word to end
            thread.join()


def test_node_that_has_moved():
    """A node whose name has another address than before, as a container that was made anew, is found there"""
    addresses = ["127.0.0.9"]
    with kit.cluster(nodes=1) as cluster, tempfile.TemporaryDirectory() as name, name_server(addresses) as server, \
            front(cluster, 0, pathlib.Path(name), "--nameserver", server, host="warren1.example") as thinks:
        kit.wait_for("nobody is at the first address", lambda: thinks(1, "addr").startswith(addresses[0]) and thinks(1) == "DOWN")
        addresses[0] = cluster.nodes[0].host
        kit.wait_for("HAProxy uses the node where it is", lambda: thinks(1) == "UP")
        kit.connect(thinks.address).close()


def connect_until(thinks, there):
    """Six clients, and more while the node in question has none of them: what HAProxy thinks of loads decides."""
    clients = []
    while len(clients) < 6 or not there():
        assert len(clients) < 60, "the node gets no clients"
        clients.append(kit.connect(thinks.address))
    return clients


def test_drained_node_keeps_its_clients():
    """A node that is drained: HAProxy sends no new clients, those that are there stay; revived, it gets clients again"""
    patience = ("--patience-ms", "30000")    # a busy machine stops a node for longer than a second, and that would cut its clients, too
    agents = free_base_port()
    with kit.cluster(settings={"agent.tcp": f"127.0.0.1:{agents // 10}{{node}}"}) as cluster, tempfile.TemporaryDirectory() as name:
        with front(cluster, agents, pathlib.Path(name), *patience) as thinks:
            for node in cluster.nodes:
                kit.wait_for(f"{node.name} is used", lambda node=node: thinks(node.number) == "UP")
            node = cluster.nodes[1]
            clients = connect_until(thinks, lambda: int(thinks(2, "scur")) >= 1)
            node.change("POST", f"/api/cluster/members/{node.number}/drain")
            kit.wait_for("the agent says drain", lambda: ask_agent(agents + 2) == "up 0%\n")
            kit.wait_for("HAProxy gives it no weight", lambda: thinks(2, "weight") == "0")
            before = opened(node)
            later = [kit.connect(thinks.address) for _ in range(6)]
            assert opened(node) == before, "connections opened on the node that drains"
            assert thinks(2) == "UP" and int(thinks(2, "scur")) >= 1, "HAProxy cut the clients of the node that drains"
            for number, client in enumerate([*clients, *later]):     # those of the drained node, too
                fill(client, f"q{number}", kit.numbered(10))
            node.change("POST", f"/api/cluster/members/{node.number}/revive")
            kit.wait_for("HAProxy uses it again", lambda: thinks(2, "weight") != "0")
            for client in [*clients, *later]:
                client.close()
            fresh = connect_until(thinks, lambda: opened(node) > before)
            for client in fresh:
                client.close()


def test_weight_follows_load():
    """The agent's weight falls while a node is busy, HAProxy takes it over, and it comes back"""
    agents = free_base_port()
    with kit.cluster(settings={"agent.tcp": f"127.0.0.1:{agents // 10}{{node}}"}) as cluster, tempfile.TemporaryDirectory() as name:
        node = cluster.nodes[0]
        with front(cluster, agents, pathlib.Path(name)) as thinks, kit.connected(node) as connection:
            kit.wait_for("an idle node has all its weight", lambda: ask_agent(agents + 1) == "up 100%\n", 60)
            for number in range(200):    # each message is two hundred
                kit.declare(connection, f"q{number}", arguments={"x-max-length": 10})
                connection.call(1, "queue.bind", queue=f"q{number}", exchange="amq.fanout")

            def less():
                for _ in range(100):
                    connection.publish(1, "amq.fanout", "", b"x")
                connection.flush(30)
                # Where the nodes hardly get a processor, they lose leaders, and say for a while that they are down.
                share = re.findall(r"^up (\d+)%", ask_agent(agents + 1))
                return share and int(share[0]) < 100

            kit.wait_for("a busy node asks for less", less, 40, 0)
            kit.wait_for("HAProxy takes it over", lambda: less() and int(thinks(1, "weight")) < 100, 40, 0)
            kit.wait_for("the idle node asks for all again", lambda: ask_agent(agents + 1) == "up 100%\n", 60, 0.5)


def test_other_zones_are_backups():
    """Clients stay in the proxy's zone, spread over the other zones when it fails, and return"""
    with kit.cluster(settings={"node.zone": "az{node}"}) as cluster, tempfile.TemporaryDirectory() as folder:
        def configuration(*words, code=0):
            return Tools(cluster).run("warrenctl", "haproxy-config", *words, code=code)

        kit.wait_for("the zones are known", lambda: all(
            [member["zone"] for member in node.get_json("/api/cluster/members")["members"]] == ["az1", "az2", "az3"]
            for node in cluster.nodes))
        assert "az1, az2, az3" in configuration("--zone", "AZ2", code=65), "the refusal does not list the zones"
        for mode in ("balance", "warren"):
            assert re.findall(r"(?m)^ +server (\w+) .*?(backup|)$", configuration("--zone", " az2", "--mode", mode)) == \
                [("node2", ""), ("node1", "backup"), ("node3", "backup")], f"the servers in {mode} mode"
        options = ("--backup=node1", "--backup=node3", "--return-clients", "--patience-ms=10000")
        with front(cluster, None, pathlib.Path(folder), *options) as thinks, contextlib.ExitStack() as clients:
            def check_four_clients(status, wanted):
                kit.wait_for(f"node 2 is {status}", lambda: [thinks(number) for number in (1, 2, 3)] == ["UP", status, "UP"])
                for _ in range(4):
                    clients.enter_context(socket.create_connection(thinks.address))
                kit.wait_for(f"the nodes have {wanted} clients", lambda: [int(thinks(number, "scur")) for number in (1, 2, 3)] == wanted)

            check_four_clients("UP", [0, 4, 0])
            kit.kill(cluster.node(2))
            check_four_clients("DOWN", [2, 0, 2])
            kit.start(cluster, cluster.node(2))
            check_four_clients("UP", [0, 4, 0])


def test_remote_clients_are_not_local(tmp_path):
    """Behind a public address of HAProxy, guest cannot log in, although HAProxy reaches the node over the loopback interface"""
    def generate(host, *options):
        return subprocess.run([places.ROOT / "ha/haproxy/generate", f"--node=a={host}", *options], capture_output=True, text=True)

    for host, options, is_marked in (("localhost", "--proxy --listen-http 10.0.0.9:15672", True), ("127.0.0.1", "", False),
                                     ("127.0.0.1", "--proxy --listen *:5672", False), ("10.0.0.1", "--listen *:5672", False)):
        assert ("source 127.255.255.254" in generate(f"{host}:5673:15673", *options.split()).stdout) == is_marked, f"{host} {options}"
    assert "could log in as guest" in generate("[::1]:5673:15673", "--listen-mqtt", ":1883").stderr

    with kit.cluster(nodes=1) as cluster:
        node, port = cluster.nodes[0], free_base_port()
        Api(node).put("/users/ann", {"password": "secret", "tags": "management"})
        Api(node).put("/permissions/%2F/ann", {"configure": "", "write": "", "read": ""})
        text = generate(f"localhost:{node.amqp_port}:{node.http_port}", f"--listen=*:{port}", f"--listen-http=*:{port + 1}").stdout
        (tmp_path / "haproxy.cfg").write_text(text.replace("bind *:", "bind 127.0.0.1:"))   # The test itself stays on loopback.
        cluster.haproxy.start(["haproxy", "-db", "-f", str(tmp_path / "haproxy.cfg")])
        try:
            proxy = types.SimpleNamespace(host="127.0.0.1", amqp_port=port, http_port=port + 1)
            kit.wait_for("HAProxy", lambda: Api(proxy, "ann", "secret")("GET", "/whoami").status == 200)
            Api(proxy)("GET", "/whoami", expect=401)
            kit.connect(proxy, user="ann", password="secret").close()
            with pytest.raises(amqp.Closed, match="ACCESS_REFUSED"):
                kit.connect(proxy)
        finally:
            cluster.haproxy.stop(5)
        for client, status in ("192.0.2.1", 401), ("127.0.0.1, 192.0.2.1", 401), ("127.0.0.1", 200):
            Api(node)("GET", "/whoami", expect=status, **{"X-Forwarded-For": client})
