"""Users, permissions and vhosts, and an HTTP authentication backend that a test controls."""

import contextlib
import http.server
import threading
import urllib.parse

import amqp
import kit
from cluster_node import Node
from http_api import Api
from network_kit import tls_context

PERMISSIONS = {"configure": ".*", "write": ".*", "read": ".*"}
SHORT_CACHE = {"auth_cache.cache_ttl": "0"}


def add_vhost(api, name):
    api.put(f"/vhosts/{name}")
    api("PUT", f"/permissions/{name}/guest", PERMISSIONS)


def add_user(api, name, password=None, tags="", vhost="%2F", **permissions):
    """Creates or changes a user, whose default password is its name. Returns the arguments with which it logs in."""
    api.ensure(f"/users/{name}", {"password": password or name, "tags": tags})
    api.ensure(f"/permissions/{vhost}/{name}", {**PERMISSIONS, **permissions})
    return {"user": name, "password": password or name}


def allow_topics(api, user, read=".*", write=".*"):
    reply = api("PUT", f"/topic-permissions/%2F/{user}", {"exchange": "amq.topic", "read": read, "write": write})
    assert reply.status < 300, f"setting topic permissions: {reply.status}"


def make_user(node: Node, name: str, tags: str) -> Api:
    """A user with these tags, who may enter no vhost but /."""
    admin = Api(node)
    admin.put(f"/users/{name}", {"password": "secret", "tags": tags})
    admin.put(f"/permissions/%2F/{name}", PERMISSIONS)
    return Api(node, name, "secret")


def make_limited_user(node, name, tags, read, write):
    Api(node).put(f"/users/{name}", {"password": "secret", "tags": tags})
    Api(node).put(f"/permissions/%2F/{name}", {"configure": "", "read": read, "write": write})
    return Api(node, name, "secret")


def connect_as(node, user="guest", password="guest", vhost="/"):
    return kit.amqp.Connection(node.host, node.amqp_port, user=user, password=password, vhost=vhost, heartbeat=kit.HEARTBEAT)


def consuming(node, user, queue, password=None):
    connection = kit.connect(node, user=user, password=password or f"{user} secret")
    kit.declare(connection, queue)
    connection.call(1, "basic.consume", "basic.consume-ok", queue=queue, consumer_tag="c", no_ack=True)
    return connection


def close_reason(connection):
    """Waits until the broker closes the connection with code 320, and returns the reply text."""
    def poll():
        try:
            connection.poll(0.1)
        except amqp.Closed as closed:
            return closed
    closed = kit.wait_for("the broker closes the connection", poll)
    assert closed.code == 320, "the reply code"
    return closed.text


def channel_close_reason(connection):
    """Waits until the broker closes a channel with code 403, and returns the reply text."""
    def poll():
        event = connection.poll(0.1)
        return event and event.name == "channel.close" and event.fields
    closed = kit.wait_for("the broker closes the channel", poll)
    assert closed["reply_code"] == 403, "the reply code"
    return closed["reply_text"]


class HttpBackend:
    """Says what `rules` say: path -> a function of the form that gives the body, or a status."""

    def __init__(self):
        self.asked, self.rules = [], {}
        self.answers = threading.Event()     # cleared: to nobody, until it is set again
        self.answers.set()
        judge = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def answer(self, path, form):
                form = {name: values[0] for name, values in urllib.parse.parse_qs(form, keep_blank_values=True).items()}
                judge.asked.append((self.command, path, form))
                judge.answers.wait()
                said = judge.rules[path](form)
                self.send_response(said if isinstance(said, int) else 200)
                body = said.encode() if isinstance(said, str) else b""
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def do_GET(self):
                path, _, form = self.path.partition("?")
                self.answer(path, form)

            def do_POST(self):
                self.answer(self.path, self.rfile.read(int(self.headers["Content-Length"])).decode())

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.port = self.server.server_address[1]

    def about(self, path):
        return [form for _, asked, form in self.asked if asked == path]

    @contextlib.contextmanager
    def sitting(self, pair=None):
        if pair:
            self.server.socket = tls_context(pair).wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            self.server.shutdown()

    def settings(self, scheme="http", **more):
        paths = {f"auth_http.{path}_path": f"{scheme}://127.0.0.1:{self.port}/{path}"
                 for path in ("user", "vhost", "resource", "topic")}
        return {"auth_backends.1": "internal", "auth_backends.2": "http", **paths, **more}


def allow_anna(judge):
    """Anna with the password "secret word" may do everything with what is hers."""
    def mine(form):
        return "allow" if form["name"].startswith("anna") or form["permission"] == "write" else "deny"

    judge.rules = {"/user": lambda form: "allow monitoring" if form["password"] == "secret word" and form["username"] == "anna"
                   else "deny", "/vhost": lambda form: "allow" if form["vhost"] == "/" else "deny", "/resource": mine,
                   "/topic": lambda form: "allow" if form["routing_key"].startswith("anna.") else "deny"}
