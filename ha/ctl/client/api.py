"""The management API of one node: JSON in, JSON out, and every refusal as an exception with the node's own words."""

import binascii
import json
import re
import time

from ..cli import escape
from ..cli.outcome import CONFIGURATION, Failure, Refused, TimedOut
from ..cli.redact import without_password
from .http_client import Connection

# Where a request was made for something that the node's version does not offer.
NOT_OFFERED = ("the node at {url} does not offer {method} {path}: either the node is older than this tool, or Warren "
               "does not have this feature")
DRY_RUN = "/api/dry-run"
_SAFE = frozenset(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~")


def quote(text):
    """One part of a path; `/` is escaped too."""
    return "".join(chr(byte) if byte in _SAFE else f"%{byte:02X}" for byte in str(text).encode())


def path_of(*parts):
    """/api/... of parts that are names."""
    return "/api/" + "/".join(quote(part) for part in parts)


def bare_token(text):
    """Returns an OAuth 2 token without the spaces, quotes and "Bearer" that come along when it is copied."""
    return re.sub(r"(?i)^bearer\s+", "", text.strip("\ufeff \t\r\n\"'"))


def login_of(url):
    """Returns the options `username` and `password`, as far as a URL has them in front of its host."""
    login = "" if url.startswith("unix:") else url.split("://", 1)[-1].split("/", 1)[0].rpartition("@")[0]
    if not login or ("://" not in url and ":" not in login):    # NAME@HOST:PORT begins with a node's name.
        return {}
    from urllib.parse import unquote    # Few commands need it, and every import delays the start.
    user, colon, password = login.partition(":")
    return {"username": unquote(user), **({"password": unquote(password)} if colon else {})}


def split_url(url):
    """(scheme, host, port) of a URL; anything behind the port is dropped. Of a socket of this machine: ("unix", path, 0)."""
    if url.startswith("unix:"):
        path = url.removeprefix("unix:")
        return "unix", path[2:] if path.startswith("//") else path, 0
    scheme, found, rest = url.partition("://")
    if not found:
        scheme, rest = "http", url
    rest = rest.split("/", 1)[0].rpartition("@")[2]
    if rest.startswith("["):
        host, _, port = rest[1:].partition("]")
        port = port.lstrip(":")
    else:
        host, _, port = rest.partition(":")
    if scheme not in ("http", "https") or not host or (port and not port.isdigit()):
        raise Failure(f"'{without_password(url)}' is not a valid management URL; use the form http://host:15672", CONFIGURATION)
    return scheme, host, int(port or (15671 if scheme == "https" else 15672))


class Api:
    """Requests to one URL as one user. `timeout` is in seconds and counts for each request."""

    def __init__(self, url, username, password, timeout, ca_file=None, verify=True):
        self.connection = Connection(*split_url(url), ca_file=ca_file, verify=verify)
        self.timeout = timeout
        self.username, self.password = username, password
        self.token = None       # an OAuth 2 access token, in place of a user name
        self.deadline = None    # a command that waits sets it: monotonic seconds
        self.omitted_nodes = ""     # those whose part of an answer was missing
        self.is_dry_run = False     # The node checks each change without making it, or answers 404 if it cannot.
        self.find_socket = None     # of a TCP connection: the same node's local socket, for when the default user is refused

    @property
    def url(self):
        return self.connection.url()

    @property
    def host(self):
        """Where the node's other ports are."""
        return "127.0.0.1" if self.connection.scheme == "unix" else self.connection.host

    def exchange(self, method, path, body=None, headers=None):
        """(status, body) whatever the status is."""
        status, _, answer = self._request(method, self._routed(method, path), body, headers)
        return status, answer

    def _routed(self, method, path):
        return DRY_RUN + path.removeprefix("/api") if self.is_dry_run and method != "GET" else path

    def get_in_parts(self, path):
        """Returns the headers of a success, and its body as an iterator of bytes; raises Refused otherwise."""
        status, headers, answer = self._request("GET", path, None, None, in_parts=True)
        if status != 200:
            raise Refused(status, self._reason(status, bytes(answer), "GET", path), "GET", path)
        return headers, answer

    def _request(self, method, path, body, headers, in_parts=False):
        timeout = self.timeout
        if self.deadline is not None:
            timeout = min(timeout, self.deadline - time.monotonic())
            if timeout <= 0:
                raise TimedOut()
        all_headers = {"Accept": "*/*", "User-Agent": "warrenctl"}
        if self.username is not None:   # without a name: who may write to the node's socket
            secret = binascii.b2a_base64(f"{self.username}:{self.password}".encode(), newline=False).decode()
            all_headers["Authorization"] = f"Basic {secret}"
        if self.token is not None:
            all_headers["Authorization"] = f"Bearer {self.token}"
        data = None
        if body is not None:
            data = body if isinstance(body, (bytes, memoryview)) else json.dumps(body).encode()
            all_headers["Content-Type"] = "application/json"
        status, answer_headers, answer = self.connection.request(method, path, {**all_headers, **(headers or {})}, data, timeout, in_parts)
        if (status == 401 or (status == 503 and b'"no_majority"' in answer)) and self.find_socket:
            local, self.find_socket = self.find_socket(self.connection), None
            if local:
                self.connection, self.username, self.password = local, None, None
                return self._request(method, path, body, headers, in_parts)
        self.omitted_nodes = answer_headers.get("warren-omitted-nodes", self.omitted_nodes)
        return status, answer_headers, answer

    def call(self, method, path, body=None, headers=None):
        """The decoded answer of a success, None when it is empty; raises Refused otherwise."""
        status, answer = self.exchange(method, path, body, headers)
        if 200 <= status < 300:
            return escape.marked(json.loads(answer)) if answer.strip() else None
        raise Refused(status, self._reason(status, answer, method, path), method, path, bytes(answer))

    def post_for_bytes(self, path, body):
        """Returns the undecoded body of a success; raises Refused otherwise."""
        status, answer = self.exchange("POST", path, body)
        if status != 200:
            raise Refused(status, self._reason(status, bytes(answer), "POST", path), "POST", path)
        return answer

    def duplicate(self):
        """Returns an API for the same node and user with a connection of its own, for another thread."""
        old = self.connection
        other = Api(self.url, self.username, self.password, self.timeout)
        other.connection = Connection(old.scheme, old.host, old.port, old.ca_file, old.verify, old.owner)
        other.deadline, other.token, other.is_dry_run = self.deadline, self.token, self.is_dry_run
        return other

    def _reason(self, status, answer, method, path):
        try:
            decoded = json.loads(answer)
            error, reason = decoded.get("error"), decoded.get("reason")
        except (ValueError, AttributeError):
            error = reason = None
        text = reason if isinstance(reason, str) else json.dumps(reason) if reason else error
        if status in (401, 403) and self.token is not None:
            return (f"{text or 'access refused'}: the node at {self.url} refused the token for this operation. An administrator can see "
                    "why with warrenctl explain_token")
        if status == 401 and self.username is None:
            return (f"{text or 'access refused'}: only root and the node's system user can use {self.url} without a password; log in with "
                    "--username and --password")
        if status == 401:
            return (f"{text or 'access refused'}: the node at {self.url} refused user '{self.username}'. Check the user's password and "
                    "tags, or log in as another user with --username and --password (or WARREN_USERNAME and WARREN_PASSWORD). On the "
                    "node's machine, root needs no password: omit --url, or use --url unix:PATH with the path in management.socket")
        if status == 403:
            return (f"{text or 'access refused'}: user '{self.username}' is not authorized for this operation; check the "
                    "user's tags and permissions")
        if status in (404, 405) and (status == 405 or not error):
            return NOT_OFFERED.format(url=self.url, method=method, path=path.split("?")[0])
        return text or f"{method} {path} failed with HTTP status {status}; see the node's log"

    def get(self, path):
        return self.call("GET", path)

    def put(self, path, body):
        return self.call("PUT", path, body)

    def post(self, path, body=None):
        return self.call("POST", path, body if body is not None else {})

    def delete(self, path, body=None, headers=None):
        return self.call("DELETE", path, body, headers)

    def find(self, path):
        """What is at a path, or None when the node says that there is nothing."""
        try:
            return self.get(path)
        except Refused as refused:
            if refused.status == 404:
                return None
            raise

    def find_and_delete(self, path):
        """Deletes what is at a path; it is no failure that there is nothing. Returns whether there was something."""
        try:
            self.delete(path)
        except Refused as refused:
            if refused.status != 404:
                raise
            return False
        return True
