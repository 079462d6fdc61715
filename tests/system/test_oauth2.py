"""OAuth 2 tokens on every protocol, on the HTTP API and in warrenctl, with keys from files."""

import contextlib
import hashlib
import hmac
import json
import os
import subprocess
import time

import pytest

import kit
import amqp
import amqp10_kit
import rabbitmq
import stream_client
from auth_kit import HttpBackend, allow_anna
from http_api import Api
from oauth2_kit import BACKENDS, EVERYTHING, MODULES, Signer, bearer, encoded, logs_in, signer
from places import ROOT
from program_kit import require_proton
from stomp_kit import frames_until_closed, logged_in, stomp_cluster
from stream_kit import renew_stream, stream_settings

SETTINGS = {**BACKENDS, "cluster.groups": "2", "auth_oauth2.additional_scopes_key": "roles realm_access.roles",
            "auth_oauth2.preferred_username_claims.1": "preferred_username",
            "auth_oauth2.scope_aliases.reader": "warren.read:*/* warren.tag:management",
            "auth_oauth2.scope_aliases.1.alias": "api://warren/Orders.Write",
            "auth_oauth2.scope_aliases.1.scope": "warren.write:%2F/amq.default"}
AMQPLIB = """
const [port, password, renewed] = process.argv.slice(1);
require("amqplib").connect({hostname: "127.0.0.1", port, username: "any", password}).then(async connection => {
    await connection.updateSecret(Buffer.from(renewed), "renewal");
    console.log("renewed");
    process.stdin.resume().on("end", () => connection.createChannel().then(() => connection.close()).then(() => console.log("open")));
});
"""


def explain(node, token):
    return Api(node).post("/auth/explain-token", {"token": token}).json


def refusal(action):
    """Returns the reply code with which the action fails, or None."""
    try:
        action()
    except (amqp.Closed, amqp.ChannelClosed) as error:
        return error.code
    return None


def wait_for_close(connection):
    while connection.poll(kit.PATIENCE):
        pass


def check_bad_tokens(node, sign, other):
    header, claims, signature = sign().split(".")
    signed = f"{encoded({'alg': 'HS256', 'kid': 'main'})}.{claims}"
    cases = [
        ("format", "opaque"), ("format", sign(padding="x" * 46000)), ("format", sign(header={"kid": "main", "crit": ["b64"]})),
        ("algorithm", f"{encoded({'alg': 'none', 'kid': 'main'})}.{claims}."), ("algorithm", f"{header}.{claims}."),
        ("algorithm", f"{signed}.{encoded(hmac.digest(sign.path.read_bytes(), signed.encode(), hashlib.sha256))}"),
        ("key", other()), ("key", sign(header={})), ("signature", other(header={"kid": "main", "jwk": other.jwk()})),
        ("signature", f"{header}.{sign(sub='bob').split('.')[1]}.{signature}"),
        ("scopes", sign([f"warren.read:/{at}" for at in range(2049)])), ("user", sign(sub="x" * 256)),
        ("audience", sign(aud="other")), ("audience", sign(aud=["a", "warren2"])), ("audience", sign(aud=None)),
        ("expiry", sign(lifetime=-1)), ("expiry", sign(exp=None)), ("expiry", sign(exp="never")),
        ("not_before", sign(nbf=time.time() + 900)),
    ]
    for check, token in cases:
        assert explain(node, token)["failed_check"] == check, f"the check that {token[:200]} fails"
    for check, token in dict(cases[1:]).items():
        assert logs_in(node, sign()), "a good token, which also ends the delay after failed logins"
        assert not logs_in(node, token), f"a token that fails the check {check} has logged in"
        kit.wait_for_log(node, f"check={check} ")
        assert token.split(".")[1] not in kit.read_log(node), "the log has a token"


def check_shapes(node, sign):
    keycloak = sign("openid profile", aud=["account", "warren"], preferred_username="kc",
                    realm_access={"roles": ["reader", "offline_access"]},
                    authorization={"permissions": [{"rsname": "r", "scopes": ["warren.configure:%2F/kc-*"]}]}, nbf=time.time() + 20)
    entra = sign(None, sub="5f0e", roles=["api://warren/Orders.Write"], ver="2.0", algorithm="PS256")
    for token, user, tags, permissions in ((keycloak, "kc", ["management"], [("configure", "kc-*"), ("read", "*")]),
                                           (entra, "5f0e", [], [("write", "amq.default")])):
        found = explain(node, token)
        assert (found["accepted"], found["user"], found["tags"],
                [(one["permission"], one["name"]) for one in found["permissions"]]) == (True, user, tags, permissions), "a provider's token"
        assert logs_in(node, token), f"{user} logs in"


def check_permissions(node, sign):
    def declares(token, queue):
        with kit.connected(node, password=token) as connection:
            return refusal(lambda: kit.declare(connection, queue)) is None

    def publishes(scope, key):
        with kit.connected(node, password=sign(scope)) as connection:
            connection.publish(1, "amq.topic", key, b"")
            return refusal(lambda: connection.call(1, "basic.qos")) is None

    own = "warren.configure:*/{sub}-*"
    assert declares(sign(own), "ann-1") and not declares(sign(own), "bob-1"), "a claim in a scope"
    assert not declares(sign(own, sub="*"), "bob-1"), "a claim is a pattern"
    assert not declares(sign("warren.read:*/*", sub="guest"), "q"), "a token has the permissions of an internal user"
    assert not logs_in(node, sign("warren.read:other/*")), "a vhost without a scope"
    assert [publishes("warren.write:*/*/eu.*", "eu.1"), publishes("warren.write:*/*/eu.*", "us.1"),
            publishes("warren.write:*/*", "eu.1")] == [True, False, False], "routing keys"


def check_http(node, sign):
    admin = Api(node)
    admin.put("/vhosts/shop")
    for queue in ("mine", "mine.copy", "secret"):
        admin.put(f"/queues/shop/{queue}", {"durable": True})
    scopes = "warren.tag:policymaker warren.read:shop/mine* warren.configure:shop/mine* warren.write:shop/amq.default"
    api = bearer(node, sign(scopes, sub="guest"))
    assert api.get("/whoami") == {"name": "guest", "tags": ["policymaker"], "is_internal_user": False}, "whoami"
    assert {queue["vhost"] for queue in api.get("/queues")} | {vhost["name"] for vhost in api.get("/vhosts")} == {"shop"}, "listings"
    api("GET", "/users", expect=401)
    api.post("/queues/shop/mine/peek", {})
    api.post("/queues/shop/secret/peek", {}, expect=401)
    bearer(node, sign())("GET", "/overview", expect=401)
    bearer(node, "guest")("GET", "/overview", expect=401)
    Api(node, "", sign(scopes, padding="x" * 45000)).get("/overview")
    bearer(node, sign("warren.tag:administrator", sub="guest")).put("/vhosts/new")
    admin("GET", "/permissions/new/guest", expect=404)

    def shovel(source, target):
        return {"value": {"src-uri": "amqp:///shop", "src-queue": source, "dest-uri": "amqp:///shop", "dest-queue": target}}

    api.put("/parameters/shovel/shop/theft", shovel("secret", "mine"), expect=400)
    api.put("/parameters/shovel/shop/declares", shovel("mine.copy", "forbidden"))
    api.put("/parameters/shovel/shop/good", shovel("mine", "mine.copy"))
    with kit.connected(node, vhost="shop") as connection:
        kit.publish(connection, "mine", [b"moved"])
        kit.wait_for("the shovel has moved the message", lambda: kit.get(connection, "mine.copy"))
    kit.wait_for("the shovel lacks the permissions of the internal guest", lambda: "ACCESS_REFUSED" in json.dumps(admin.get("/shovels")))
    admin("GET", "/queues/shop/forbidden", expect=404)


def check_warrenctl(node, sign):
    def ctl(*words, text="", **environment):
        done = subprocess.run([ROOT / "ha" / "warrenctl", "--url", f"http://127.0.0.1:{node.http_port}", *words], input=text, text=True,
                              capture_output=True, env={**os.environ, **environment}, check=False)
        return done.returncode, done.stdout + done.stderr

    code, said = ctl("explain_token", "--token", sign("warren.tag:administrator"),
                     text=f"Bearer {sign('warren.read:%2F/a* warren.read:///x')}\r\n")
    assert code == 0 and "read a* in vhost %2F" in said and "warren.read:///x: it is neither" in said, said
    code, said = ctl("explain_token", sign(aud="other"))
    assert code == 65 and "the token is for 'other'" in said, said
    code, said = ctl("list_users", WARREN_TOKEN=sign("warren.tag:management"))
    assert code != 0 and "refused the token" in said, said


def test_decisions():
    """Bad tokens fail the right check; scopes, aliases and claims decide over AMQP, on the HTTP API, for shovels and in warrenctl"""
    with signer() as sign:
        other, curve = Signer(sign.path.parent, "other"), Signer(sign.path.parent, "curve", "ES256")
        with kit.cluster(nodes=1, settings={**SETTINGS, **sign.settings, **curve.settings}) as cluster:
            node = cluster.nodes[0]
            assert logs_in(node, curve()) and logs_in(node, sign(padding="x" * 45000)), "an EC key, and a large token"
            check_bad_tokens(node, sign, other)
            for check in (check_shapes, check_permissions, check_http, check_warrenctl):
                check(node, sign)


def check_amqp_renewal(node, sign):
    def renew(connection, token):
        return refusal(lambda: connection.call(0, "connection.update-secret", new_secret=token.encode(), reason="test"))

    for token in (sign(sub="bob"), sign(lifetime=-1), sign("warren.read:other/*"), "guest"):
        with kit.connected(node, password=sign()) as connection:
            assert renew(connection, token) == 530, "a bad new token"
    with kit.connected(node, password=sign()) as connection:
        kit.declare(connection, "q")
        connection.open_channel(2)
        connection.call(2, "basic.consume", queue="q")
        connection.publish(1, "amq.direct", "k", b"")
        assert renew(connection, sign("warren.configure:*/*")) is None, "a token with fewer scopes"
        assert connection.poll(kit.PATIENCE).fields["reply_code"] == 403, "the consumer's channel"
        connection.publish(1, "amq.direct", "k", b"")
        assert refusal(lambda: connection.call(1, "basic.qos")) == 403, "a publish that the old token allowed"
        renew(connection, sign(lifetime=round(3 * kit.busyness()) + 2))
        assert refusal(lambda: wait_for_close(connection)) == 320, "the end of a shorter token"


def test_renewal_and_expiry():
    """A new token replaces the permissions and the expiry; an expired one closes AMQP, stream and STOMP connections"""
    if not (MODULES / "amqplib").is_dir():
        raise kit.Skip("amqplib is not installed; ha/setup test does it")
    base, stream = stream_settings()
    with signer() as sign, stomp_cluster(settings={**SETTINGS, **sign.settings, **stream}) as cluster:
        node, address = cluster.nodes[0], ("127.0.0.1", base + 1)
        short = sign(lifetime=round(6 * kit.busyness()) + 2, padding="x" * 20000)
        renewed = subprocess.Popen(["node", "-e", AMQPLIB, str(node.amqp_port), short, sign()], text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, "NODE_PATH": str(MODULES)})
        assert renewed.stdout.readline() == "renewed\n", "amqplib"
        renewed_stream = stream_client.Client(*address, password=short)
        assert renew_stream(renewed_stream, sign()) == stream_client.OK, "a stream client's new token"
        plain, stomp = kit.connect(node, password=short), logged_in(node, password=short)
        reader = stream_client.Client(*address, password=short)
        for first in (sign(), "guest"):
            assert renew_stream(stream_client.Client(*address, password=first), sign(sub="bob")) != stream_client.OK, "another user's token"
        check_amqp_renewal(node, sign)
        assert refusal(lambda: wait_for_close(plain)) == 320, "AMQP at the expiry"
        assert "expired" in repr(frames_until_closed(stomp)), "STOMP at the expiry"
        with contextlib.suppress(ConnectionError):
            reader.wait_for(stream_client.CLOSE)
        assert renewed.communicate("\n")[0] == "open\n", "amqplib after the first token's expiry"
        assert renewed_stream.create("s") == stream_client.OK, "the renewed stream connection"


def test_amqp10():
    """An AMQP 1.0 client logs in with a large token, gets the permissions of a new one, and is closed if that expires or lacks its topic"""
    require_proton()
    with signer() as sign, kit.cluster(nodes=1, settings={**SETTINGS, **sign.settings}) as cluster:
        tokens = [sign(padding="x" * 10000), sign("warren.read:*/*"), sign(lifetime=round(4 * kit.busyness()) + 2)]
        done = subprocess.run(["/usr/bin/python3", kit.HERE / "clients" / "proton_tokens.py", str(cluster.nodes[0].amqp_port), *tokens],
                              capture_output=True, text=True, check=False)
        assert "have expired" in done.stdout, done.stdout + done.stderr[-2000:]

        node, wide = cluster.nodes[0], sign("warren.configure:*/* warren.write:*/* warren.read:*/*/*")
        with contextlib.closing(amqp10_kit.Client(node.host, node.amqp_port, password=wide)) as client:
            client.link(2, "/topic/eu", receives=True)
            client.request("PUT", "/auth/tokens", sign("warren.read:*/*/eu").encode())
            try:
                client.request("PUT", "/auth/tokens", sign("warren.read:*/*/us").encode())
                assert False, "a subscriber keeps a topic that its new token does not allow"
            except amqp.Closed as error:
                assert "read access to topic 'eu'" in str(error), str(error)


def test_exchange_becomes_a_topic_exchange():
    """A channel that has published to a direct exchange obeys the token's routing keys once that is a topic exchange"""
    with signer() as sign, kit.cluster(nodes=1, settings={**SETTINGS, **sign.settings}) as cluster:
        node = cluster.nodes[0]
        Api(node).put("/exchanges/%2F/x", {"type": "direct"})
        code = 0
        try:
            with kit.connected(node, password=sign("warren.write:*/x/ok")) as connection:
                publisher = kit.Publisher(connection)
                publisher.send("any", b"1", exchange="x")
                publisher.settle()
                Api(node).delete("/exchanges/%2F/x")
                Api(node).put("/exchanges/%2F/x", {"type": "topic"})
                publisher.send("forbidden", b"2", exchange="x")
                publisher.settle()
        except amqp.ChannelClosed as closed:
            code = closed.code if "forbidden" in str(closed) else str(closed)
        assert code == 403, "the second publish"


def test_token_only_identifies():
    """With internal authorization a token's tags do not count, and a token cannot add fields to the log"""
    settings = {key: value for key, value in SETTINGS.items() if key not in BACKENDS or not key.startswith("auth_backends")}
    settings |= {"auth_backends.1.authn": "oauth2", "auth_backends.1.authz": "internal", "auth_backends.2": "internal"}
    with signer() as sign, kit.cluster(nodes=1, settings={**settings, **sign.settings}) as cluster:
        node = cluster.nodes[0]
        Api(node).put("/users/ann", {"password": "local", "tags": "monitoring"})
        assert bearer(node, sign("warren.tag:administrator")).get("/whoami")["tags"] == ["monitoring"], "the tags"
        assert not logs_in(node, sign(header={"kid": 'x" forged="'})), "an unknown key"
        kit.wait_for_log(node, "x? forged=?")


def test_permissions_from_the_http_backend():
    """With authz = http the service decides, the token's scopes and tags do not count, nor do a namesake's"""
    judge = HttpBackend()
    allow_anna(judge)
    with signer() as sign, judge.sitting():
        settings = {**judge.settings(), **sign.settings, "auth_oauth2.resource_server_id": "warren",
                    "auth_backends.2.authn": "oauth2", "auth_backends.2.authz": "http"}
        del settings["auth_backends.2"]
        with kit.cluster(nodes=1, settings=settings) as cluster:
            node, token = cluster.nodes[0], sign(f"{EVERYTHING} warren.tag:administrator", sub="anna")
            Api(node).put("/users/anna", {"password": "local", "tags": "administrator"})
            assert bearer(node, token)("GET", "/whoami").status == 401, "the HTTP API"
            with kit.connected(node, user="ignored", password=token) as connection:
                kit.declare(connection, "anna-1")
                assert refusal(lambda: kit.declare(connection, "bob-1")) == 403, "a queue that the service denies"
            assert judge.about("/user") == [], "tokens that were sent to the service"


@pytest.mark.long
@pytest.mark.limit(400)
def test_rabbitmq_decides_the_same():
    """Debian's RabbitMQ gives the same decisions for the same configuration and tokens"""
    if not rabbitmq.is_installed():
        raise kit.Skip("RabbitMQ is not installed")
    done = subprocess.run([ROOT / "tests" / "differential" / "tokens"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_keys_that_an_earlier_version_ignored():
    """After an upgrade, the node starts with these keys only when the operator enables them"""
    with signer() as sign, kit.cluster(nodes=1, settings={**SETTINGS, **sign.settings}) as cluster:
        node = cluster.nodes[0]
        kit.terminate(node)
        (node.dir / "data" / "oauth2").unlink()
        node.start()
        kit.wait_for("the refusal", lambda: "set auth_oauth2.enabled = true" in kit.read_log(node) and node.process.pid() is None)
        cluster.settings.update({"auth_oauth2.enabled": "true", "management.disable_basic_auth": "true"})
        node.start()
        kit.wait_for("a token logs in", lambda: logs_in(node, sign()))
        kit.wait_for("a bearer token logs in", lambda: bearer(node, sign("reader"))("GET", "/whoami").status == 200)
        Api(node)("GET", "/whoami", expect=401)
