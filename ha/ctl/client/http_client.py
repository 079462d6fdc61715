"""HTTP/1.1, as much as a management API needs: requests one after the other over one kept connection.

Python's own http.client takes longer to load than a command takes to run; this is a tenth of it.
"""

import select
import socket
import struct

from ..cli.outcome import TimedOut, Unreachable

HEAD_MAX = 64 * 1024       # bytes of a response's head
READ_SIZE = 256 * 1024
CONNECT_TIMEOUT = 5.0      # seconds, at most the command's own limit

OTHER_PROTOCOLS = (     # how an answer begins that is not HTTP
    (b"AMQP", "this port is for AMQP; use the management port, 15672 by default"),
    (b"\x15\x03", "this port requires TLS; use https:// in the URL"),
)
NO_ANSWER = "the connection was closed without a response; if this port requires TLS, use https:// in the URL"
INTERRUPTED = "the TLS handshake was interrupted; if this port does not use TLS, use http:// in the URL"
TLS_REFUSALS = {        # by OpenSSL's names
    "WRONG_VERSION_NUMBER": "this port does not use TLS; use http:// in the URL",
    "UNEXPECTED_EOF_WHILE_READING": INTERRUPTED,
    "CERTIFICATE_VERIFY_FAILED": "the node's certificate could not be verified ({}); pass the CA certificate with --ca-file",
}


def why_not_opened(error):
    known = TLS_REFUSALS.get(getattr(error, "reason", None))
    return known.format(getattr(error, "verify_message", "")) if known else error.strerror or str(error)


def peer_uid(connected: socket.socket) -> int:
    """Returns the user at the other end of a Unix socket."""
    layout = struct.Struct("iII")
    return int(layout.unpack(connected.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, layout.size))[1])


class Connection:
    """To one origin: http, https, or unix with a socket's path or @ and its abstract name as host. Not for threads."""

    def __init__(self, scheme, host, port, ca_file=None, verify=True, owner=None):
        self.owner = owner      # unix: the user that must be listening; None: any
        self.own_port, self.is_local = 0, False     # of the latest TCP connection; it stays on this machine
        self.scheme, self.host, self.port = scheme, host, port
        self.ca_file, self.verify = ca_file, verify
        self.socket, self.rest = None, b""
        self.buffer = None      # a memoryview. A body that fits is returned as a part of it, valid until the next request.

    def request(self, method, path, headers, body, timeout, in_parts=False):
        """Gives (status, headers with small names, body). Raises Unreachable or TimedOut.

        With `in_parts`, the body of a 200 is an iterator of bytes. Other requests may be made before it has ended."""
        if self._was_closed():
            self.close()
        fresh = self.socket is None
        try:
            return self._attempt(method, path, headers, body, timeout, in_parts)
        except (ConnectionError, EOFError) as error:
            self.close()
            if fresh or method != "GET":
                raise Unreachable(self.url(), str(error) or "the connection was closed") from None
        return self._attempt_again(method, path, headers, body, timeout, in_parts)

    def _was_closed(self) -> bool:
        """Servers close an idle connection, RabbitMQ after 5 seconds, and a request that changes something cannot be repeated."""
        if self.socket is None:
            return False
        poller = select.poll()
        poller.register(self.socket, select.POLLIN)
        return bool(poller.poll(0))

    def _attempt_again(self, *request):
        """A kept connection may have been closed by the node meanwhile; what only reads is asked once more."""
        try:
            return self._attempt(*request)
        except (ConnectionError, EOFError) as error:
            self.close()
            raise Unreachable(self.url(), str(error) or "the connection was closed") from None

    def url(self):
        if self.scheme == "unix":
            return f"unix:{self.host}"
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}"

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket, self.rest = None, b""

    def _open(self, timeout):
        try:
            if self.scheme == "unix":
                self.socket = socket.socket(socket.AF_UNIX)
                self.socket.settimeout(min(timeout, CONNECT_TIMEOUT))
                self.socket.connect("\0" + self.host[1:] if self.host.startswith("@") else self.host)
                if self.owner not in (None, peer_uid(self.socket)):
                    raise OSError("the socket now belongs to another user")
            else:
                self.socket = socket.create_connection((self.host, self.port), timeout=min(timeout, CONNECT_TIMEOUT))
                own, peer = self.socket.getsockname(), self.socket.getpeername()
                self.own_port, self.is_local = own[1], own[0] == peer[0] or peer[0].startswith("127.")
            if self.scheme == "https":
                self.socket = self._secure(self.socket)
        except OSError as error:
            self.socket = None
            raise Unreachable(self.url(), why_not_opened(error)) from None

    def _secure(self, plain):
        import ssl
        context = ssl.create_default_context(cafile=self.ca_file)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT     # Python 3.13 would refuse a CA without keyUsage, which curl accepts.
        if not self.verify:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            return context.wrap_socket(plain, server_hostname=self.host)
        except (ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionError, TimeoutError):
            # A plain HTTP server replies, closes or keeps waiting, depending on the random bytes of the handshake.
            raise OSError(INTERRUPTED) from None

    def _attempt(self, method, path, headers, body, timeout, in_parts):
        if self.socket is None:
            self._open(timeout)
        host = "localhost" if self.scheme == "unix" else f"{self.host}:{self.port}"
        lines = [f"{method} {path} HTTP/1.1", f"Host: {host}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        if body is not None or method in ("PUT", "POST"):
            lines.append(f"Content-Length: {len(body or b'')}")
        head = ("\r\n".join(lines) + "\r\n\r\n").encode()
        self.socket.settimeout(timeout)
        try:
            for part in (head, body) if len(body or b"") > READ_SIZE else (head + (body or b""),):
                self._send(part)
            return self._read_response(method, in_parts)
        except TimeoutError:
            self.close()
            raise TimedOut() from None

    def _send(self, data):
        """The timeout of sendall() would cover all of the data, however steadily a slow network takes it."""
        rest = memoryview(data)
        while rest:
            rest = rest[self.socket.send(rest[:READ_SIZE]):]

    def _read_response(self, method, in_parts):
        while b"\r\n\r\n" not in self.rest:
            if len(self.rest) > HEAD_MAX:
                raise Unreachable(self.url(), "the response is not HTTP; check that this is the management port")
            self._more()
        head, _, self.rest = self.rest.partition(b"\r\n\r\n")
        first, *lines = head.decode("latin-1").split("\r\n")
        words = first.split(" ", 2)
        if len(words) < 2 or not words[0].startswith("HTTP/") or not words[1].isdigit():
            raise Unreachable(self.url(), "the response is not HTTP; check that this is the management port")
        headers = {name.strip().lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        status = int(words[1])
        if status == 100:
            return self._read_response(method, in_parts)
        if in_parts and status == 200:
            reader = Connection(self.scheme, self.host, self.port)
            reader.socket, reader.rest, self.socket, self.rest = self.socket, self.rest, None, b""
            return status, headers, reader._read_parts(headers, self)
        body = b"" if method == "HEAD" or status in (204, 304) else self._read_body(headers)
        if headers.get("connection", "").lower() == "close":
            self.close()
        return status, headers, body

    def _read_parts(self, headers, lender):
        """Gives the socket back at the end, because a new one might reach another node behind a load balancer."""
        try:
            if "content-length" in headers:
                left = int(headers["content-length"])
                while left:
                    part = self._take(min(left, READ_SIZE))
                    left -= len(part)
                    yield part
            else:
                yield self._read_body(headers)
            if lender.socket is None and headers.get("connection", "").lower() != "close":
                lender.socket, self.socket = self.socket, None
        except TimeoutError:
            raise TimedOut() from None
        except (OSError, EOFError):
            raise Unreachable(self.url(), "the connection was closed before the response was complete") from None
        finally:
            self.close()

    def _read_body(self, headers):
        if headers.get("transfer-encoding", "").lower() == "chunked":
            return self._read_chunks()
        if "content-length" in headers:
            size = int(headers["content-length"])
            return self._fill(self.buffer[:size]) if self.buffer and len(self.rest) < size <= len(self.buffer) else self._take(size)
        parts = [self.rest]
        while parts[-1] or len(parts) == 1:
            parts.append(self.socket.recv(READ_SIZE))
        self.close()
        return b"".join(parts)

    def _read_chunks(self):
        parts = []
        while True:
            size = int(self._line().split(b";")[0], 16)
            if size == 0:
                while self._line():
                    pass
                return b"".join(parts)
            parts.append(self._take(size))
            self._take(2)

    def _line(self):
        while b"\r\n" not in self.rest:
            self._more()
        line, _, self.rest = self.rest.partition(b"\r\n")
        return line

    def _take(self, size):
        parts, have = [self.rest], len(self.rest)
        while have < size:
            parts.append(self._receive())
            have += len(parts[-1])
        all_of_it = b"".join(parts)
        self.rest = all_of_it[size:]
        return all_of_it[:size]

    def _fill(self, view):
        have = len(self.rest)
        view[:have] = self.rest
        while have < len(view):
            count = self.socket.recv_into(view[have:])
            if not count:
                raise EOFError("the connection was closed before the response was complete")
            have += count
        self.rest = b""
        return view

    def _more(self):
        self.rest += self._receive()

    def _receive(self):
        try:
            data = self.socket.recv(READ_SIZE)
        except ConnectionResetError:
            data = b""
        if not data:
            raise EOFError(self._why_closed())
        return data

    def _why_closed(self):
        """By what came before the end."""
        if not self.rest and self.scheme == "http":
            return NO_ANSWER
        for beginning, why in OTHER_PROTOCOLS:
            if self.rest.startswith(beginning):
                return why
        return "the connection was closed before the response was complete"
