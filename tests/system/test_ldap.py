"""Logins and permissions from a real OpenLDAP server (auth_backends ldap)."""

import os
import pathlib
import socket
import subprocess
import tempfile
import time

import pytest

import certificates
import directory_kit
import kit
import rabbitmq
import stream_client
from cluster_node import Problem
from directory_kit import ALL_QUERIES, DECISIONS, GROUPS, PEOPLE, QUERIES, SERVICE, decide
from http_api import Api
from program_kit import require_proton
from queue_kit import check_received
from stomp_client import Connection
from stomp_kit import logged_in, stomp_cluster


def check_decisions(node, exceptions=None):
    Api(node).put("/vhosts/sales")
    for *case, code in DECISIONS:
        assert decide(node, *case) == (exceptions or {}).get(case[-1], code), case
    for user, tags in (("anna", ["administrator", "management"]), ("bob", ["management"])):
        assert sorted(Api(node, user, f"{user} secret").get("/whoami")["tags"]) == tags, f"the tags of {user}"
    Api(node, "carl", "carl secret")("GET", "/overview", expect=401)
    Api(node, "anna", "")("GET", "/overview", expect=401)


def test_queries():
    """Every form of query decides as expected; special characters stay text; changes in the directory take effect"""
    stream_port = directory_kit.free_port()
    more = {"auth_cache.cache_ttl": 0, "stream.listeners.tcp.1": f"127.0.0.1:{stream_port}"}
    with directory_kit.running() as directory, stomp_cluster(settings={**directory.settings(ALL_QUERIES), **more}) as cluster:
        node = cluster.nodes[0]
        check_decisions(node)
        assert decide(node, "Doe, J. (*)", "Doe, J. (*) secret") == 530, "an escaped name binds, but has no vhost"
        assert [decide(node, "a.*", "a.* secret", "/", "declare", name) for name in ("a.*-1", "anna-1")] == [0, 403], \
            "a name in a regular expression"
        for name in (" anna", r"\61nna"):
            assert decide(node, name, "anna secret") == 403, name
        assert [one["name"] for one in Api(node, "bob", "bob secret").get("/vhosts")] == ["/", "sales"], "listed"
        logged_in(node, user="bob", password="bob secret").close()
        stomp = Connection(*node.stomp)
        stomp.write(b"CONNECT\nlogin:bob\npasscode:wrong\n\n\0")
        assert stomp.next().command == "ERROR", "STOMP with a wrong password"
        for user, allowed in (("bob", True), ("carl", False)):
            client = stream_client.Client("127.0.0.1", stream_port, user=user, password=f"{user} secret", vhost=None)
            code = client.ask(stream_client.OPEN, stream_client.text("/"), None)[0]
            assert (code == stream_client.OK) == allowed, f"{user} on the stream protocol"
            client.close()
        directory.stop()
        directory.start()
        assert decide(node, "bob", "bob secret", "/", "declare", "bob-2") == 0, "after the pooled connections died"
        directory.remove_member("team", "bob")
        kit.wait_for("bob loses the vhost", lambda: decide(node, "bob", "bob secret") == 530)
        assert "bob secret" not in kit.read_log(node), "a password is in the log"


def test_amqp10():
    """An AMQP 1.0 client logs in and attaches by the directory's decisions"""
    require_proton()
    script = ("import sys, proton.utils\n"
              "c = proton.utils.BlockingConnection(sys.argv[1], user='bob', password=sys.argv[2], allowed_mechs='PLAIN')\n"
              "print('open')\nc.create_sender('/exchanges/amq.direct/a')\nprint('sender')\nc.create_receiver('/queues/bob-1')\n")
    with directory_kit.running() as directory, kit.cluster(nodes=1, settings=directory.settings(ALL_QUERIES)) as cluster:
        node = cluster.nodes[0]
        assert decide(node, "bob", "bob secret", "/", "declare", "bob-1") == 0, "the queue"
        for password, steps in (("bob secret", ["open", "sender"]), ("wrong", [])):
            done = subprocess.run(["/usr/bin/python3", "-c", script, f"127.0.0.1:{node.amqp_port}", password],
                                  capture_output=True, text=True)
            assert done.stdout.split() == steps and "unauthorized-access" in done.stderr, done.stdout + done.stderr


def test_lookup_over_tls():
    """A lookup before the bind, over StartTLS, past a server that hangs; only passwords come from the directory"""
    authority = certificates.Authority(os.environ["TMPDIR"])
    with directory_kit.running(authority.issue("slapd")) as directory, socket.create_server(("127.0.0.2", directory.port)):
        settings = directory.settings({
            "servers.1": "127.0.0.2", "servers.2": "127.0.0.1", "timeout": 2000, "use_starttls": "true",
            "ssl_options.cacertfile": authority.file, "user_dn_pattern": "${ad_user}-id", "dn_lookup_attribute": "uid",
            "dn_lookup_base": PEOPLE, "dn_lookup_bind.user_dn": SERVICE, "dn_lookup_bind.password": "service secret",
            "queries.tags": "[{administrator, {constant, true}}]"})
        del settings["auth_backends.1"]
        with kit.cluster(nodes=1, settings={**settings, "auth_backends.3.authn": "ldap", "auth_backends.3.authz": "internal"}) as made:
            node = made.nodes[0]
            for user in ("anna", "ann*"):
                Api(node).put(f"/users/CORP%5C{user}", {"password_hash": "", "tags": "monitoring"})
                Api(node).put(f"/permissions/%2F/CORP%5C{user}", {"configure": "^mine", "write": "", "read": ""})
            kit.wait_for("the second server is used", lambda: decide(node, "CORP\\anna", "anna secret", "/", "declare", "mine") == 0)
            assert decide(node, "CORP\\anna", "anna secret", "/", "declare", "other") == 403, "internal permissions"
            Api(node, "CORP\\anna", "anna secret").get("/nodes")
            Api(node, "CORP\\anna", "anna secret")("GET", "/users", expect=401)     # The directory's tags do not count.
            assert decide(node, "CORP\\ann*", "anna secret") == 403, "a wildcard in the filter"
            assert decide(node, "CORP\\bob", "bob secret") == 403, "a user whom the cluster does not have"


def test_permissions_only():
    """An internal user gets tags and permissions from the directory, which never sees that user's password"""
    with directory_kit.running() as directory:
        settings = {**directory.settings({**ALL_QUERIES, "other_bind": "anon"}), "auth_backends.1.authn": "internal",
                    "auth_backends.1.authz": "ldap", "auth_ldap.dn_lookup_attribute": "cn", "auth_ldap.dn_lookup_base": PEOPLE,
                    "auth_ldap.user_dn_pattern": "${username}"}
        del settings["auth_backends.1"]
        with kit.cluster(nodes=1, settings=settings) as cluster:
            node = cluster.nodes[0]
            Api(node).put("/users/bob", {"password": "local", "tags": ""})
            assert [decide(node, "bob", "local", "/", "declare", name) for name in ("bob-1", "anna-1")] == [0, 403], "queues"
            assert decide(node, "bob", "bob secret") == 403, "the directory's password"
            Api(node, "bob", "local").get("/overview")


def test_nobody_borrows_permissions():
    """A missing group under `not` denies access, and no link or vhost takes the permissions of a user with the same name"""
    queries = {"other_bind": "anon", "queries.tags": "[{administrator, {constant, true}}]",
               "queries.vhost_access": """{'or', [{equals, "${vhost}", "/"}, {'not', {in_group_nested, "cn=missing,%s"}}]}""" % GROUPS}
    with directory_kit.running() as directory, kit.cluster(nodes=1, settings=directory.settings(queries)) as cluster:
        node = cluster.nodes[0]
        api = Api(node)
        for user in "bob", "leaver":
            api.put(f"/users/{user}", {"password": "local", "tags": "policymaker"})
            api.put(f"/permissions/%2F/{user}", {"configure": ".*", "write": ".*", "read": ".*"})
        Api(node, "bob", "bob secret").put("/vhosts/new")
        assert [decide(node, "bob", password, "new") for password in ("bob secret", "local")] == [530, 530], "the new vhost"
        for name, user, password in ("directory", "anna", "anna secret"), ("namesake", "bob", "local"), ("leaver", "leaver", "local"):
            Api(node, user, password).put(f"/parameters/shovel/%2F/{name}", {"value": {
                "src-uri": "amqp://", "src-queue": f"{name}-in", "dest-uri": "amqp://", "dest-queue": f"{name}-out", "reconnect-delay": 1}})
        api.put("/users/anna", {"password": "local", "tags": ""})       # This user has no permissions.
        api.delete("/users/leaver")
        api.delete("/users/bob")
        kit.restart(cluster, node)

        def only_anna_has_access():
            shovels = api.get("/shovels")
            return ({row["name"] for row in shovels if row["state"] == "running"} == {"directory"} and
                    {row["name"] for row in shovels if "ACCESS_REFUSED" in str(row.get("reason"))} == {"namesake", "leaver"})
        kit.wait_for("only the shovel of the directory's own user runs", only_anna_has_access)


def test_slow_directory_and_a_revoked_vhost():
    """An outdated decision does not let a new connection into a vhost while the directory is slow"""
    with directory_kit.running() as directory:
        settings = directory.settings({"other_bind": "anon", "queries.vhost_access": QUERIES["vhost_access"]})
        with directory_kit.slow_searches(directory.port) as (port, is_slow):
            with kit.cluster(nodes=1, settings={**settings, "auth_ldap.port": str(port), "auth_cache.cache_ttl": "0"}) as cluster:
                node = cluster.nodes[0]
                assert decide(node, "bob", "bob secret") == 0, "a member"
                directory.remove_member("team", "bob")
                time.sleep(2)       # The shortest time for which a decision is cached has to pass.
                is_slow.set()
                assert decide(node, "bob", "bob secret") == 530, "a former member"


def test_certificates():
    """LDAPS with a lookup after the bind; a certificate of another issuer or for another name lets nobody in"""
    authority, other = (certificates.Authority(os.environ["TMPDIR"], name) for name in ("ca", "other"))
    with directory_kit.running(authority.issue("slapd")) as directory:
        for trusted, name, code in ((authority, "none", 0), (other, "none", 403), (authority, "other.example", 403),
                                    (authority, "localhost", 0), (other, "localhost", 403)):
            settings = directory.settings({
                "port": directory.tls_port, "use_ssl": "true", "ssl_options.cacertfile": trusted.file, "ssl_options.sni": name,
                "user_bind_pattern": directory_kit.PATTERN, "user_dn_pattern": "${username}-id", "dn_lookup_attribute": "uid",
                "dn_lookup_base": PEOPLE, "queries.vhost_access": QUERIES["vhost_access"]})
            with kit.cluster(nodes=1, settings=settings) as cluster:
                assert decide(cluster.nodes[0], "anna", "anna secret") == code, f"{trusted.file.name}, {name}"
                assert ("TLS handshake" in kit.read_log(cluster.nodes[0])) == (code != 0), "the log names the cause"


def test_localhost_needs_its_own_certificate():
    """Warren checks the name `localhost` itself, and refuses a trusted certificate for another name"""
    authority = certificates.Authority(os.environ["TMPDIR"])
    with directory_kit.running(authority.issue("slapd", "/CN=other.example", "DNS:other.example")) as directory:
        settings = directory.settings({"servers.1": "localhost", "use_starttls": "true", "ssl_options.cacertfile": authority.file})
        with kit.cluster(nodes=1, settings=settings) as cluster:
            assert decide(cluster.nodes[0], "anna", "anna secret") == 403
            kit.wait_for_log(cluster.nodes[0], "TLS handshake")


def test_passwords_leave_the_machine_only_encrypted():
    """If any server is on another machine, StartTLS is required unless it is turned off"""
    with directory_kit.running() as directory:
        # The second server is this machine too, but its address does not say so.
        for keys, code in ({}, 403), ({"use_starttls": "false"}, 0):
            with kit.cluster(nodes=1, settings=directory.settings({"servers.2": "::ffff:127.0.0.1", **keys})) as cluster:
                assert decide(cluster.nodes[0], "anna", "anna secret") == code


def test_directory_hangs_during_a_failover():
    """While the directory hangs and a leader is killed, internal users log in and LDAP users' messages flow"""
    with directory_kit.running() as directory:
        settings = {**directory.settings({**ALL_QUERIES, "timeout": 600000}), "auth_cache.cache_ttl": "0"}
        with kit.cluster(settings=settings) as cluster:
            with kit.connected(cluster.nodes[0]) as guest:
                kit.declare(guest, "q")
            leader = kit.wait_for("the queue has a leader", lambda: cluster.leader("q"))
            node, third = kit.others(cluster, leader)
            with kit.connected(node, user="anna", password="anna secret") as anna:
                kit.publish(anna, "q", [b"before"])
                directory.hang()
                kit.kill(leader)
                sent = [b"before"]

                def publish_until_noticed():
                    kit.publish(anna, "q", [b"during"])
                    sent.append(b"during")
                    return "the directory does not answer" in kit.read_log(node)
                kit.wait_for("a permission is used while its check hangs", publish_until_noticed)
            check_received(third, "q", sent)
            kit.terminate(third)
            directory.hang(False)
            Api(node, "bob", "bob secret").get("/whoami")


def check_config(folder, text):
    (folder / "warren.conf").write_text(f"data_dir = {folder}\n{text}")
    done = subprocess.run([kit.binary(), "--config", folder / "warren.conf", "--check-config"], capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def test_configuration():
    """Mistakes are refused by name, but only if LDAP is in use; an upgrade does not turn it on"""
    folder = pathlib.Path(tempfile.mkdtemp())
    used = "auth_backends.1 = ldap\nauth_backends.2 = internal\nauth_ldap.servers.1 = 127.0.0.1\n"
    code, output = check_config(folder, used)
    assert code and "auth_ldap.queries.vhost_access is missing" in output, output
    assert check_config(folder, used.replace("1 = ldap", "1.authn = ldap\nauth_backends.1.authz = internal"))[0] == 0, "passwords only"
    used += "auth_ldap.queries.vhost_access = {constant, true}\n"
    mistakes = ["auth_ldap.use_sll = true", "auth_ldap.port = x", "auth_ldap.queries.vhost_access = {in_grop, \"a\"}",
                "auth_ldap.other_bind.password = $(NOT_SET_ANYWHERE)", "auth_ldap.other_bind.password = encrypted:AAAA"]
    for line in mistakes:
        code, output = check_config(folder, f"{used}{line}\n")
        assert code and line.split()[0] in output, f"{line}: {output}"
        assert check_config(folder, line)[0] == 0, f"{line} without the backend"
    assert check_config(folder, used + "auth_ldap.queries.tags = '''\n[{a,\n{constant, true}}]\n'''\n")[0] == 0, "lines"
    (folder / "identity").touch()
    code, output = check_config(folder, used)
    assert code and "auth_ldap.enabled = true" in output, output
    assert check_config(folder, f"{used}auth_ldap.enabled = true")[0] == 0
    assert check_config(folder, f"{used}auth_ldap.enabled = false\n{mistakes[0]}")[0] == 0, "the keys count only if it is enabled"


def test_advanced_config():
    """The same decisions from advanced.config, with a service account"""
    with directory_kit.running() as directory, kit.cluster(nodes=1, settings={"cluster.groups": "2"}) as cluster:
        node = cluster.nodes[0]
        kit.terminate(node)
        (node.dir / "advanced.config").write_text(directory_kit.advanced_config(directory.port))
        kit.start(cluster, node)
        check_decisions(node)
        kit.terminate(node)
        (node.dir / "data" / "ldap").unlink()       # Older versions do not write this file.
        with pytest.raises(Problem, match="set auth_ldap.enabled"):
            kit.start(cluster, node)


class Rabbit(rabbitmq.Node):
    host = "127.0.0.1"
    amqp_port = property(lambda self: self.port)

    def write_config(self):
        super().write_config()
        (self.dir / "advanced.config").write_text(self.advanced)

    def environment(self):
        return {**super().environment(), "RABBITMQ_ADVANCED_CONFIG_FILE": str(self.dir / "advanced.config")}


@pytest.mark.long
@pytest.mark.limit(300)
def test_rabbitmq_decides_the_same():
    """Debian's RabbitMQ gives the expected decisions from the same advanced.config and directory"""
    if not rabbitmq.is_installed():
        raise kit.Skip("RabbitMQ is not installed")
    with directory_kit.running() as directory, tempfile.TemporaryDirectory() as folder:
        node = Rabbit(folder, ["rabbitmq_management", "rabbitmq_auth_backend_ldap"])
        node.advanced = directory_kit.advanced_config(directory.port)
        try:
            node.start()
            check_decisions(node, {"misspelt": 541})     # It denies an error under `not` by crashing.
        finally:
            node.stop()
