"""The metric and the health check cover the certificates that a node loads."""

import pathlib
import re
import ssl
import time

import kit
import mock_store
from certificates import Authority
from cluster_node import Node
from ctl_kit import UNAVAILABLE, warrenctl
from http_api import Api
from link_kit import set_shovel
from object_stores import URL
from ports import free_base_port


def days_left(node: Node) -> dict[tuple[str, str], int]:
    """Returns the remaining days by the label `protocol`, and the last part of the label `address`."""
    series = re.findall(r'^warren_certificate_not_after_seconds\{protocol="(.*?)",address="(?:.*/)?(.*?)"\} (\S+)$',
                        node.get("/metrics")[1].decode(), re.MULTILINE)
    days = {(use, name): round((float(end) - time.time()) / 86400) for use, name, end in series}
    assert len(days) == len(series), f"duplicate series: {series}"
    return days


def test_links(tmp_path: pathlib.Path) -> None:
    """A shovel's certificate is watched while the link is down, follows its file, and is forgotten with the last shovel."""
    authority = Authority(tmp_path, days=300)
    certificate, key = authority.issue("link", days=3)
    with kit.cluster(nodes=1) as made:
        node, api = made.nodes[0], Api(made.nodes[0])
        uri = f"amqps://127.0.0.1:{node.http_port}?cacertfile={authority.file}&certfile={certificate}&keyfile={key}"   # It has no TLS.
        for name in "ab":
            set_shovel(api, name, **{"src-uri": "amqp://", "src-queue": "q", "dest-uri": uri, "dest-queue": "q"})
        kit.wait_for("the link's files", lambda: days_left(node) == {("link", "link.pem"): 3, ("ca", "ca.pem"): 300})
        assert f"link at {certificate}" in warrenctl(node, "check_certificate_expiration", expect=UNAVAILABLE)
        authority.issue("link", days=90)
        api("GET", "/health/checks/certificate-expiration/4/weeks", expect=200)
        api("DELETE", "/parameters/shovel/%2F/a", expect=204)
        kit.wait_for("one shovel", lambda: len(api.get("/shovels")) == 1)
        assert days_left(node)["link", "link.pem"] == 90
        api("DELETE", "/parameters/shovel/%2F/b", expect=204)
        kit.wait_for("no files", lambda: not days_left(node))
        set_shovel(api, "c", dest_uri=uri.replace("link.pem", "lost.pem"))
        kit.wait_for("the missing file", lambda: "unknown" in api.get("/health/checks/certificate-expiration/4/weeks"))
        assert "lost.pem is unknown" in warrenctl(node, "check_certificate_expiration")


def test_archive(tmp_path: pathlib.Path) -> None:
    """The archive's CA file is watched for as long as the archive is written."""
    authority, context = Authority(tmp_path, days=3), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("store"))
    with mock_store.running() as store, mock_store.serving(store.answer, context=context) as endpoint, kit.cluster(nodes=1) as made:
        node = made.nodes[0]
        store.environment.update(AWS_ENDPOINT_URL=endpoint, AWS_CA_BUNDLE=str(authority.file))
        store.ctl(node, "archive", "start", URL)
        assert days_left(node) == {("ca", "ca.pem"): 3}
        Api(node).delete("/archive", expect=200)
        assert days_left(node) == {}


def test_configuration(tmp_path: pathlib.Path) -> None:
    """Backends are watched. A chain expires with its first certificate, and a CA file with its last."""
    folder, port = tmp_path, free_base_port()
    old, authority = Authority(folder, "old", days=1), Authority(folder, days=300)
    certificate, key = authority.issue("own", days=400)
    certificate.write_text(certificate.read_text() + authority.file.read_text())
    (folder / "both.pem").write_text(old.file.read_text() + authority.file.read_text())
    files = {"cacertfile": folder / "both.pem", "certfile": certificate, "keyfile": key}
    backends = "auth_http.ssl_options", "auth_ldap.ssl_options"
    settings = {f"{prefix}.{name}": str(path) for prefix in ("ssl_options", *backends) for name, path in files.items()}
    settings |= {f"auth_http.{name}_path": f"https://127.0.0.1:{port}/" for name in ("user", "vhost", "resource")}
    settings |= {"listeners.ssl.1": f"127.0.0.1:{port}", "auth_backends.1": "internal", "auth_backends.2": "http",
                 "auth_backends.3": "ldap", "auth_ldap.servers.1": "127.0.0.1", "auth_ldap.port": str(port), "auth_ldap.use_ssl": "true",
                 "auth_ldap.queries.vhost_access": "{constant, false}"}
    with kit.cluster(nodes=1, settings=settings) as made:
        assert days_left(made.nodes[0]) == {("amqp/ssl", f"127.0.0.1:{port}"): 300, ("ca", "both.pem"): 300,
                                            **{(backend, "own.pem"): 300 for backend in backends}}


def test_intermediates(tmp_path: pathlib.Path) -> None:
    """A CA file expires with an intermediate or its root, unless the file also has the renewal."""
    root, bundle = Authority(tmp_path, days=300), tmp_path / "bundle.pem"
    bundle.write_text(root.file.read_text())
    with kit.cluster(nodes=1) as made:
        node = made.nodes[0]
        set_shovel(Api(node), "s", dest_uri=f"amqps://127.0.0.1:{node.http_port}?cacertfile={bundle}")
        for days, expected in (3, 3), (90, 90), (400, 300):
            intermediate, _ = root.issue("intermediate", subject="/CN=intermediate", days=days)
            bundle.write_text(bundle.read_text() + intermediate.read_text())
            kit.wait_for(f"{expected} days", lambda: days_left(node) == {("ca", "bundle.pem"): expected})
