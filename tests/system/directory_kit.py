"""A real OpenLDAP server on loopback, and the queries and expected decisions that the LDAP tests share."""

import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import types

import amqp
import kit

BASE = "dc=example,dc=com"
PEOPLE, GROUPS = f"ou=people,{BASE}", f"ou=groups,{BASE}"
PATTERN = "cn=${username}," + PEOPLE
SERVICE = f"cn=service,{PEOPLE}"
USERS = {"anna": "anna", "bob": "bob", "carl": "carl", "service": "service", "Doe, J. (*)": r"Doe\, J. (*)", "a.*": "a.*"}
MEMBERS = {
    "admins": [f"cn=anna,{PEOPLE}"],
    "team": [f"cn=bob,{PEOPLE}", f"cn=staff,{GROUPS}"],     # team and staff contain each other
    "staff": [f"cn=team,{GROUPS}", f"cn=anna,{PEOPLE}", f"cn=a.*,{PEOPLE}"],
    "vhost-sales": [f"cn=carl,{PEOPLE}"],
}
QUERIES = {
    "vhost_access": """{'or', [{in_group, "cn=vhost-${vhost},GROUPS"}, {in_group_nested, "cn=staff,GROUPS"}]}""",
    "resource_access": """{for, [
        {permission, configure, {'or', [
            {in_group, "cn=admins,GROUPS", "member"},
            {match, {string, "${name}"}, {string, "^${username}-"}},
            {match, {string, "${name}"}, {attribute, "${user_dn}", "description"}},
            {'and', [{equals, "${name}", "exists"}, {exists, "GROUPS"}]},
            {'and', [{equals, "${name}", "negated"}, {'not', {in_group, "cn=admins,GROUPS"}}]},
            {'and', [{equals, "${name}", "misspelt"}, {'not', {in_group, "cn=missing,GROUPS"}}]}]}},
        {permission, write, {for, [{resource, exchange, {constant, true}}]}}]}""",
    "topic_access": """{equals, "${routing_key}", {attribute, "${user_dn}", "uid"}}""",
    "tags": """[{administrator, {in_group, "cn=admins,GROUPS"}}, {management, {in_group_nested, "cn=staff,GROUPS"}},
        {monitoring, {in_group, "cn=missing,GROUPS"}}]""",
}
QUERIES = {name: " ".join(text.replace("GROUPS", GROUPS).split()) for name, text in QUERIES.items()}
# user, password, vhost, action, name, and the reply code (0: allowed)
DECISIONS = [
    ("anna", "anna secret", "/", "declare", "anything", 0), ("anna", "wrong", "/", "connect", "", 403),
    ("anna", "", "/", "connect", "", 403), ("nobody", "x", "/", "connect", "", 403), ("*", "anna secret", "/", "connect", "", 403),
    ("carl", "carl secret", "/", "connect", "", 530), ("carl", "carl secret", "sales", "connect", "", 0),
    *(("bob", "bob secret", "/", *rest) for rest in [
        ("declare", "bob-1", 0), ("declare", "anna-1", 403), ("declare", "shared.1", 0), ("declare", "exists", 0),
        ("declare", "negated", 0), ("declare", "misspelt", 403), ("get", "bob-1", 403),
        ("topic", "bob-id", 0), ("topic", "anna-id", 403)]),
]
ALL_QUERIES = {f"queries.{name}": text for name, text in QUERIES.items()}
ADMINISTRATORS = {"queries.tags": "[{administrator, {constant, true}}]"}


def entries() -> str:
    text = f"dn: {BASE}\nobjectClass: dcObject\nobjectClass: organization\no: example\ndc: example\n\n"
    for unit in ("people", "groups"):
        text += f"dn: ou={unit},{BASE}\nobjectClass: organizationalUnit\nou: {unit}\n\n"
    for name, escaped in USERS.items():
        text += (f"dn: cn={escaped},{PEOPLE}\nobjectClass: inetOrgPerson\ncn: {name}\nsn: x\nuid: {name}-id\n"
                 f"description: ^unused$\ndescription: ^shared\nuserPassword: {name} secret\n\n")
    for name, members in MEMBERS.items():
        text += f"dn: cn={name},{GROUPS}\nobjectClass: groupOfNames\ncn: {name}\n"
        text += "".join(f"member: {member}\n" for member in members) + "\n"
    return text


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


class Directory:
    """Like Active Directory, it takes a name with an empty password for an anonymous bind."""

    def __init__(self, folder: pathlib.Path, certificate: list[pathlib.Path] | None, port: int, more: str = "") -> None:
        self.port, self.tls_port, self.config = port or free_port(), free_port(), folder / "slapd.conf"
        self.urls = f"ldap://127.0.0.1:{self.port}" + (f" ldaps://127.0.0.1:{self.tls_port}" if certificate else "")
        self.config.write_text(
            "".join(f"include /etc/ldap/schema/{name}.schema\n" for name in ("core", "cosine", "inetorgperson")) +
            ("TLSCertificateFile {}\nTLSCertificateKeyFile {}\n".format(*certificate) if certificate else "") +
            "modulepath /usr/lib/ldap\nmoduleload back_mdb\nallow bind_anon_dn\nloglevel 0\n"
            f'database mdb\ndbnosync\nsuffix "{BASE}"\nrootdn "{SERVICE}"\ndirectory {folder}\n{more}\n')
        subprocess.run(["/usr/sbin/slapadd", "-f", self.config], input=entries(), text=True, check=True)
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(["/usr/sbin/slapd", "-d", "0", "-f", self.config, "-h", self.urls])
        kit.wait_for("slapd listens", self.listens)

    def listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def hang(self, hanging: bool = True) -> None:
        self.process.send_signal(signal.SIGSTOP if hanging else signal.SIGCONT)
        if hanging:     # Its threads go on answering until one of them has taken the signal.
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def remove_member(self, group: str, user: str) -> None:
        self.change(f"cn={group},{GROUPS}", f"modify\ndelete: member\nmember: cn={user},{PEOPLE}")

    def set_password(self, user: str, password: str) -> None:
        self.change(f"cn={user},{PEOPLE}", f"modify\nreplace: userPassword\nuserPassword: {password}")

    def change(self, dn: str, how: str) -> None:
        change = f"dn: {dn}\nchangetype: {how}\n"
        subprocess.run(["ldapmodify", "-x", "-H", f"ldap://127.0.0.1:{self.port}", "-D", SERVICE, "-w", "service secret"],
                       input=change, text=True, check=True, stdout=subprocess.DEVNULL)

    def settings(self, more: dict | None = None) -> dict:
        """The keys of `more` lack their prefix."""
        keys = {"servers.1": "127.0.0.1", "port": self.port, "user_dn_pattern": PATTERN, "group_lookup_base": GROUPS,
                "timeout": 20000, "queries.vhost_access": "{constant, true}", **(more or {})}
        return {"auth_backends.1": "ldap", "auth_backends.2": "internal", "cluster.groups": "2",
                **{f"auth_ldap.{key}": str(value) for key, value in keys.items()}}


@contextlib.contextmanager
def running(certificate=None, port=0, more=""):
    """`more` is appended to slapd.conf."""
    if not shutil.which("/usr/sbin/slapd"):
        raise kit.Skip("slapd is not installed; ha/setup test does it")
    with tempfile.TemporaryDirectory() as folder:
        directory = Directory(pathlib.Path(folder), certificate, port, more)
        try:
            yield directory
        finally:
            directory.stop()


@contextlib.contextmanager
def proxy(port, on_request=bytes, on_reply=bytes):
    """Yields the port of a proxy that passes the bytes of each direction through a function."""
    def copy(source, target, through):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(through(data))
        with contextlib.suppress(OSError), target:
            target.shutdown(socket.SHUT_RDWR)

    def accept(listener):
        with contextlib.suppress(OSError):
            while True:
                client, server = listener.accept()[0], socket.socket()
                server.connect_ex(("127.0.0.1", port))      # If this fails, copy() closes the client.
                for arguments in (client, server, on_request), (server, client, on_reply):
                    threading.Thread(target=copy, args=arguments, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, args=(listener,), daemon=True).start()
        yield listener.getsockname()[1]


@contextlib.contextmanager
def slow_searches(port):
    """Yields the port of a proxy, and an event. Once that is set, each search for a group's member takes 0.7 s."""
    is_slow = threading.Event()

    def delay(data):
        if is_slow.is_set() and b"member" in data:
            time.sleep(0.7)
        return data

    with proxy(port, on_request=delay) as own:
        yield own, is_slow


@contextlib.contextmanager
def failing(port):
    """Yields a proxy with its `port`. It counts `refused_binds`, and gives each successful search the result `code`."""
    search_done, bind_refused = b"\x65\x07\x0a\x01", b"\x61\x07\x0a\x01\x31"
    state = types.SimpleNamespace(code=0, refused_binds=0)

    def rewrite(data):
        state.refused_binds += data.count(bind_refused)
        return data.replace(search_done + b"\0", search_done + bytes([state.code]))

    with proxy(port, on_reply=rewrite) as state.port:
        yield state


def advanced_config(port: int) -> str:
    names = {"vhost_access": "vhost_access_query", "resource_access": "resource_access_query",
             "topic_access": "topic_access_query", "tags": "tag_queries"}
    queries = "".join(f",\n{{{names[name]}, {text}}}" for name, text in QUERIES.items())
    return ("[{rabbit, [{auth_backends, [rabbit_auth_backend_ldap, rabbit_auth_backend_internal]}]},\n"
            f'{{rabbitmq_auth_backend_ldap, [{{servers, ["127.0.0.1"]}}, {{port, {port}}}, {{timeout, 20000}},\n'
            f'{{user_dn_pattern, "{PATTERN}"}}, {{group_lookup_base, "{GROUPS}"}},\n'
            f'{{other_bind, {{"{SERVICE}", "service secret"}}}}{queries}]}}].\n')


def decide(node, user: str, password: str, vhost: str = "/", action: str = "connect", name: str = "") -> int:
    """Returns the code with which the broker refuses the action, or 0."""
    try:
        with kit.connected(node, user=user, password=password, vhost=vhost) as connection:
            if action == "declare":
                kit.declare(connection, name)
            elif action == "get":
                kit.get(connection, name)
            elif action == "topic":
                publisher = kit.Publisher(connection)
                publisher.send(name, b"x", exchange="amq.topic")
                publisher.settle()
    except (amqp.Closed, amqp.ChannelClosed) as closed:
        return closed.code
    return 0
