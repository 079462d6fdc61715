"""What changes and outages of an LDAP directory do to open connections and links, and users who share a name."""

import subprocess
import time

import amqp
import directory_kit
import kit
import mqtt_kit
import stream_client
from auth_kit import SHORT_CACHE, channel_close_reason, close_reason, consuming
from directory_kit import ADMINISTRATORS, GROUPS, decide
from http_api import Api, name
from link_kit import shovel
from oauth2_kit import bearer, signer
from program_kit import require_proton
from stomp_kit import frames_until_closed, logged_in, stomp_cluster

TEAM = '{in_group, "cn=team,%s"}' % GROUPS
# Bob needs the group `team` to read from anything whose name begins with "team", and for such a binding key.
READING = {
    "queries.resource_access": """{'or', [{'not', {equals, "${permission}", "read"}}, {'not', {match, "${name}", "^team"}}, %s]}""" % TEAM,
    "queries.topic_access": """{'or', [{'not', {match, "${routing_key}", "team"}}, %s]}""" % TEAM}
RECEIVER = ("import sys, proton.utils\n"
            "c = proton.utils.BlockingConnection(sys.argv[1], user='bob', password='bob secret', allowed_mechs='PLAIN')\n"
            "r = c.create_receiver(sys.argv[2])\nprint('attached', flush=True)\nr.receive(timeout=120)\n")


def set_shovel(api, title, source):
    api.put(f"/parameters/shovel/%2F/{title}", {"value": {
        "src-uri": "amqp://", "src-queue": source, "dest-uri": "amqp://", "dest-queue": f"{title}-out", "reconnect-delay": 1}})
    kit.wait_for("the shovel runs", lambda: shovel(api, title).get("state") == "running")


def test_revoked_permissions():
    """A lost read permission ends consumers on every protocol and a shovel; so do a lost vhost and a removed user"""
    require_proton()
    port = directory_kit.free_port()
    queries = {**READING, **ADMINISTRATORS, "other_bind": "anon", "queries.vhost_access": """{'or', [{equals, "${vhost}", "/"},
               {in_group, "cn=vhost-${vhost},%s"}]}""".replace("\n", "") % GROUPS}
    with directory_kit.running() as directory, stomp_cluster(settings={
            **directory.settings(queries), **SHORT_CACHE, "stream.listeners.tcp.1": f"127.0.0.1:{port}"}) as cluster:
        node = cluster.nodes[0]
        api = Api(node)
        api.put("/vhosts/sales")
        api.put("/exchanges/%2F/team-news", {"type": "fanout"})
        consumer, unaffected, leaver = consuming(node, "bob", "team"), consuming(node, "bob", "open"), consuming(node, "anna", "anna")
        seller = kit.connect(node, user="carl", password="carl secret", vhost="sales")
        reader = stream_client.Client("127.0.0.1", port, user="bob", password="bob secret")
        kit.wait_for("the stream exists", lambda: reader.create("team-stream") == stream_client.OK)
        reader.subscribe(1, "team-stream", 0)
        subscribers = {}
        for destination, lost in (("/amq/queue/team", "queue 'team'"), ("/topic/team.a", "topic 'team.a'"),
                                  ("/exchange/team-news/a", "exchange 'team-news'")):
            subscribers[lost] = logged_in(node, user="bob", password="bob secret")
            subscribers[lost].call("SUBSCRIBE", {"id": "1", "destination": destination})
        receivers = {}
        for address, lost in ("/queues/team", "queue 'team'"), ("/topic/team.a", "topic 'team.a'"):
            receivers[lost] = subprocess.Popen(["/usr/bin/python3", "-c", RECEIVER, f"127.0.0.1:{node.amqp_port}", address], text=True,
                                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            assert receivers[lost].stdout.readline() == "attached\n", address
        set_shovel(Api(node, "bob", "bob secret"), "revoked", "team-in")
        set_shovel(Api(node, "anna", "anna secret"), "left", "anna-in")

        directory.remove_member("team", "bob")
        directory.change("cn=vhost-sales," + GROUPS, "delete")
        directory.change("cn=anna," + directory_kit.PEOPLE, "delete")
        directory.set_password("bob", "new")
        assert "lost read access to queue 'team'" in channel_close_reason(consumer)
        for connection, reason in (seller, "lost access to vhost 'sales'"), (leaver, "no longer in the LDAP directory"):
            assert reason in close_reason(connection), reason
        for lost, subscriber in subscribers.items():
            assert f"lost read access to {lost}" in str(frames_until_closed(subscriber)[0].body), lost
        for lost, receiver in receivers.items():
            assert f"lost read access to {lost}" in receiver.communicate()[0], f"{lost} over AMQP 1.0"
        reader.wait_for(stream_client.METADATA_UPDATE)
        for title in "revoked", "left":
            kit.wait_for(f"the shovel '{title}' is refused", lambda: "ACCESS_REFUSED" in shovel(api, title).get("reason", ""))
        kit.publish(unaffected, "anna", [b"a changed password has closed nothing"])


def test_mqtt():
    """MQTT clients outlast an outage; a revocation ends their subscriptions, and a will that is no longer allowed is dropped"""
    not_authorized, unavailable = 0x87, 0x88
    topics = """{'or', [{match, "${routing_key}", "open"}, {for, [{permission, write, %s},
                {permission, read, {exists, "cn=vhost-sales,%s"}}]}]}""".replace("\n", "") % (TEAM, GROUPS)
    with directory_kit.running() as directory, directory_kit.failing(directory.port) as proxy, mqtt_kit.mqtt_cluster(settings={
            **directory.settings({"queries.topic_access": topics, "other_bind": "anon", "port": proxy.port}), **SHORT_CACHE}) as cluster:
        def log_in(user, will):
            return mqtt_kit.logged_in(node, user=user, password=f"{user} secret", will=mqtt_kit.will_for(will))

        node = cluster.nodes[0]
        watcher = mqtt_kit.logged_in(node)
        watcher.subscribe("will/#")
        forbidden, allowed, leaver = log_in("bob", "will/team"), log_in("bob", "will/open"), log_in("anna", "will/open/anna")
        for client in forbidden, allowed:
            client.subscribe("open")

        proxy.code = 80
        kit.wait_for("the outage", lambda: kit.read_log(node).count("ldap_failed") >= 2)
        assert mqtt_kit.code_of(lambda: log_in("carl", "will/team")) == unavailable, "a login during the outage"
        watcher.publish("open", b"x")
        assert [client.receive().topic for client in (forbidden, allowed)] == ["open"] * 2, "deliveries during the outage"
        proxy.code = 0

        directory.remove_member("team", "bob")
        # These permissions are cached later than that of the will, so they do not expire before it.
        for client, topic in (forbidden, "sales/a"), (allowed, "sales/b"):
            client.subscribe(topic)
        directory.change("cn=vhost-sales," + GROUPS, "delete")
        directory.change("cn=anna," + directory_kit.PEOPLE, "delete")
        assert [mqtt_kit.end_of(client) for client in (forbidden, allowed, leaver)] == [not_authorized] * 3, "the reason codes"
        assert watcher.receive().topic == "will/open", "the first will"
        mqtt_kit.check_nothing_more(watcher)


def test_wills_of_offline_clients():
    """The directory is asked again for a will that is due"""
    topics = """{'or', [{match, "${routing_key}", "open"}, %s]}""" % TEAM
    wills = {"team": "bob", "open-left": "anna", "open": "bob"}
    with directory_kit.running() as directory, mqtt_kit.mqtt_cluster(settings={
            **directory.settings({"queries.topic_access": topics, "other_bind": "anon"}), "cluster.groups": 1}) as cluster:
        node = cluster.nodes[0]
        for topic, user in wills.items():
            mqtt_kit.logged_in(node, topic, user=user, password=f"{user} secret", will=mqtt_kit.will_for(topic, will_delay=3600),
                               **mqtt_kit.PERSISTENT).abort()
        kit.terminate(node)    # This empties the cache.
        directory.remove_member("team", "bob")
        directory.change("cn=anna," + directory_kit.PEOPLE, "delete")
        kit.start(cluster, node)
        watcher = mqtt_kit.logged_in(node)
        watcher.subscribe("#")
        for client_id in wills:
            mqtt_kit.logged_in(node, client_id).close()    # A clean start ends the old session, so its will is due.
        assert watcher.receive().topic == "open", "the first will"


def test_links_from_exchanges():
    """Federation and a shovel work for a directory's user, and stop when that user may no longer read their source"""
    with directory_kit.running() as directory, kit.cluster(nodes=1, settings={
            **directory.settings({**READING, **ADMINISTRATORS, "other_bind": "anon"}), **SHORT_CACHE}) as cluster:
        node = cluster.nodes[0]
        api, bob = Api(node), Api(node, "bob", "bob secret")
        api.put("/exchanges/%2F/team-news", {"type": "fanout"})
        api.put("/queues/%2F/team-jobs", {"durable": True})
        api.put("/vhosts/other")
        bob.put("/exchanges/other/copy", {"type": "fanout"})
        for queue in "jobs", "copied":
            bob.put(f"/queues/other/{queue}", {"durable": True})
        bob.post("/bindings/other/e/copy/q/copied", {}, expect=201)
        bob.put("/parameters/federation-upstream/other/up", {"value": {
            "uri": "amqp:///%2F", "exchange": "team-news", "queue": "team-jobs", "reconnect-delay": 1}})
        bob.put("/policies/other/federated", {"pattern": "^(copy|jobs)$", "definition": {"federation-upstream": "up"}})
        bob.put("/parameters/shovel/%2F/moves", {"value": {
            "src-uri": "amqp://", "src-exchange": "team-news", "dest-uri": "amqp://", "dest-queue": "moved", "reconnect-delay": 1}})
        kit.wait_for("the shovel runs", lambda: shovel(api, "moves").get("state") == "running")
        with kit.connected(node) as guest, kit.connected(node, user="bob", password="bob secret", vhost="other") as downstream:
            def arrives(connection, queue):
                api.post("/exchanges/%2F/team-news/publish", {
                    "properties": {}, "routing_key": "", "payload": "x", "payload_encoding": "string"})
                return kit.get(connection, queue)

            kit.wait_for("the shovel forwards", lambda: arrives(guest, "moved"))
            kit.wait_for("the exchange link forwards", lambda: arrives(downstream, "copied"))
            downstream.call(1, "basic.consume", "basic.consume-ok", queue="jobs", consumer_tag="c", no_ack=True)
            kit.publish(guest, "team-jobs", [b"job"])
            kit.wait_for("the queue link forwards", lambda: downstream.poll(0.1))
            directory.remove_member("team", "bob")
            for kind in "queue", "exchange":
                kit.wait_for(f"the {kind} link is refused", lambda: any(
                    row["type"] == kind and "ACCESS_REFUSED" in row.get("error", "") for row in api.get("/federation-links")))
            kit.wait_for("the shovel is refused", lambda: "ACCESS_REFUSED" in shovel(api, "moves").get("reason", ""))


def test_outage_ends_nothing():
    """Errors, a hang and a stopped directory deny new logins and permissions, but close nothing and allow renewals"""
    queries = {**ADMINISTRATORS, "other_bind.user_dn": directory_kit.SERVICE, "other_bind.password": "service secret",
               "queries.vhost_access": TEAM, "queries.resource_access": TEAM}
    with directory_kit.running() as directory, directory_kit.failing(directory.port) as proxy, signer() as sign:
        settings = {**directory.settings({**queries, "port": proxy.port}), **SHORT_CACHE, **sign.settings,
                    "auth_backends.1": "internal", "auth_backends.2.authn": "oauth2", "auth_backends.2.authz": "ldap",
                    "auth_backends.3": "ldap", "auth_oauth2.resource_server_id": "warren"}
        del settings["auth_backends.2"]
        with kit.cluster(nodes=1, settings=settings) as cluster, kit.connected(cluster.nodes[0]) as guest:
            node = cluster.nodes[0]
            consumer = consuming(node, "bob", "q", sign(sub="bob"))
            publisher = kit.Publisher(kit.connect(node, user="bob", password="bob secret"))
            set_shovel(Api(node, "bob", "bob secret"), "moves", "in")

            def everything_works():
                publisher.send("q", b"x")
                publisher.settle()
                kit.wait_for("a delivery", lambda: consumer.poll(0.1))
                consumer.call(0, "connection.update-secret", "connection.update-secret-ok", new_secret=sign(sub="bob"), reason="")
                kit.publish(guest, "in", [b"x"])
                kit.wait_for("the shovel moves a message", lambda: kit.get(guest, "moves-out"))
                return True

            def survives(outage):
                """Waits until the cached decisions have expired, and a check of the open connections has failed too."""
                failures = kit.read_log(node).count("ldap_failed")
                kit.wait_for(outage, lambda: everything_works() and kit.read_log(node).count("ldap_failed") >= failures + 2)

            everything_works()
            for proxy.code in 1, 3, 11, 53, 80:     # operationsError, timeLimitExceeded, adminLimitExceeded, unwillingToPerform, other
                survives(f"result {proxy.code}")
            assert decide(node, "bob", "bob secret") in (403, 530), "a new connection was let in"
            proxy.code = 0
            directory.hang()
            survives("a directory that hangs")
            directory.hang(False)
            directory.set_password("service", "new")
            directory.stop()
            survives("a stopped directory")
            directory.start()
            survives("a refused service account")
            kit.wait_for("the log names the cause", lambda: everything_works() and "refuses auth_ldap.other_bind" in kit.read_log(node))
            try:
                kit.declare(consumer, "never granted")
                assert False, "a new permission was granted"
            except amqp.ChannelClosed as closed:
                assert closed.code == 403, "a new permission"


def test_changed_password_without_other_bind():
    """Connections that query with their own password are closed with that reason, after one failed bind"""
    with directory_kit.running() as directory, directory_kit.failing(directory.port) as proxy:
        settings = {**directory.settings({"port": proxy.port, "queries.resource_access": TEAM}), **SHORT_CACHE}
        with kit.cluster(nodes=1, settings=settings) as cluster:
            connections = [consuming(cluster.nodes[0], "bob", f"q{number}") for number in range(8)]
            directory.set_password("bob", "new")
            for connection in connections:
                assert "the password has changed" in close_reason(connection), "the reason"
            assert proxy.refused_binds <= 2, f"{proxy.refused_binds} failed binds"     # Two checks can run at once.
            assert decide(cluster.nodes[0], "bob", "new", "/", "declare", "q0") == 0, "the new password"


def test_slow_directory_and_a_revoked_queue():
    """An outdated decision does not let a client read from a queue while the directory is slow"""
    with directory_kit.running() as directory, directory_kit.slow_searches(directory.port) as (port, is_slow):
        with kit.cluster(nodes=1, settings={**directory.settings({**READING, "other_bind": "anon", "port": port}), **SHORT_CACHE}) as made:
            node = made.nodes[0]
            assert [decide(node, "bob", "bob secret", "/", action, "team") for action in ("declare", "get")] == [0, 0], "a member"
            directory.remove_member("team", "bob")
            time.sleep(2)       # The shortest time for which a decision is cached has to pass.
            is_slow.set()
            assert decide(node, "bob", "bob secret", "/", "get", "team") == 403, "a former member"


def test_replies_that_outlast_the_cache():
    """A consumer is closed although each reply of its check has expired before the next one arrives"""
    def delay(reply):
        time.sleep(1.1 if is_slow else 0)
        return reply

    is_slow = False
    with directory_kit.running() as directory, directory_kit.proxy(directory.port, on_reply=delay) as port:
        with kit.cluster(nodes=1, settings={**directory.settings({**READING, "other_bind": "anon", "port": port}), **SHORT_CACHE}) as made:
            consumer = consuming(made.nodes[0], "bob", "team")
            is_slow = True
            directory.remove_member("team", "bob")
            assert "lost read access to queue 'team'" in channel_close_reason(consumer), "the reason"


def test_names():
    """Spellings of a name share its limits, and a namesake from another backend has other connections and half messages"""
    with directory_kit.running() as directory, signer() as sign:
        settings = {**directory.settings({"queries.tags": "[{management, {constant, true}}]"}), **sign.settings,
                    "auth_backends.3": "oauth2", "auth_oauth2.resource_server_id": "warren"}
        with kit.cluster(nodes=1, settings=settings) as cluster:
            node = cluster.nodes[0]
            api = Api(node)
            api.put("/users/bob", {"password": "local", "tags": "management"})
            api.put("/permissions/%2F/bob", {"configure": ".*", "write": ".*", "read": ".*"})
            token = sign("warren.write:*/* warren.tag:management", sub="bob")
            callers = {"internal": Api(node, "bob", "local"), "ldap": Api(node, "bob", "bob secret"), "oauth2": bearer(node, token)}
            connections = [kit.connect(node, user="bob", password=password) for password in ("local", "bob secret", token)]
            for backend, caller in callers.items():
                for path in "/connections", "/channels":
                    assert [one["auth_backend"] for one in caller.get(path)] == [backend], path
            kit.declare(connections[0], "orders")
            kit.publish(connections[0], "orders", [b"half"], headers={"x-half-message": "order"})
            assert [len(callers[backend].get("/half-messages")) for backend in ("internal", "oauth2")] == [1, 0], "half messages"
            callers["oauth2"].delete("/connections/" + name(callers["ldap"].get("/connections")[0]["name"]), expect=404)
            callers["oauth2"].delete("/connections/username/bob")
            close_reason(connections[2])
            kit.wait_for("the closed connection no longer counts", lambda: len(api.get("/connections")) == 2)
            api.put("/user-limits/bob/max-connections", {"value": 3}, expect=204)
            with kit.connected(node, user="BOB", password="bob secret"):
                assert decide(node, "Bob", "bob secret") == 530, "a fourth connection under another spelling"
            api.delete("/users/bob")
            close_reason(connections[0])
            kit.declare(connections[1], "the directory's user is still connected")
