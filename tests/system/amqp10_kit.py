"""What the tests of AMQP 1.0 share: a client that makes one request, over TCP or a WebSocket."""

import struct

import amqp
import amqp10_client
import amqp10_codec as codec
from amqp10_codec import Described
from stomp_kit import WebConnection


class WebSocket:
    """Stands in for a socket."""

    def __init__(self, host, port, tls, preface):
        self.web = WebConnection(host, port, tls, headers="Sec-WebSocket-Protocol: amqp\r\n", preface=preface)
        self.sendall, self.settimeout, self.close = self.web.write, self.web.socket.settimeout, self.web.socket.close

    def recv(self, _size):
        return self.web.read()


class Client(amqp10_client.Link):
    """Attaches the link pair for management. `preface` is sent first, for the PROXY protocol."""

    def __init__(self, host, port, tls=None, web=False, preface=b"", **login):
        self.reconnect = (lambda: WebSocket(host, port, tls, preface)) if web else None
        self.preface = preface
        super().__init__(host, port, "/management", tls=None if web else tls, **login)

    def _open(self, *login):
        if self.reconnect:
            self.socket.close()
            self.socket = self.reconnect()
        else:
            self.write(self.preface)
        super()._open(*login)

    def attach(self, address):
        self.link(0, address, receives=True)
        self.link(1, address, receives=False)
        self.write(codec.frame(codec.FLOW, [0, amqp10_client.WINDOW, 0, 0, 0, 0, 1000]))

    def link(self, handle, address, receives):
        """Raises amqp.Closed if the link is refused. The address None asks for a dynamic queue."""
        node = [address, None, None, None, address is None]
        self.write(codec.frame(codec.ATTACH, ["link", handle, receives, None, None, Described(codec.SOURCE, node if receives else []),
                                              Described(codec.TARGET, [] if receives else node), None, None, 0]))
        if self.wait_for(codec.ATTACH).field(5 if receives else 6) is None:
            self.wait_for(codec.DETACH)

    def request(self, method, path, body=None):
        """Raises amqp.Closed unless the management request succeeds."""
        message = codec.encode(Described(codec.PROPERTIES, ["id", None, path, method, "$me"])) + codec.encode(Described(0x77, body))
        self.write(codec.frame(codec.TRANSFER, [1, self.frames_sent, struct.pack(">I", self.frames_sent), 0, True], message))
        self.frames_sent, self.response = self.frames_sent + 1, None
        while not self.response:
            self.poll(self.timeout)
        status = int(self.response[codec.PROPERTIES].field(3))
        if status >= 300:
            raise amqp.Closed(status, self.response[0x77].value)

    def take(self, performative, payload):
        if performative.code == codec.TRANSFER:
            self.response, self.payload = codec.sections(payload), payload
