"""The clients of the overload drill: the one that makes a mistake, and the well-behaved application beside it."""

import contextlib
import itertools
import socket
import threading
import time
import typing

import amqp
from cluster_node import Problem

HOST = "127.0.0.1"
TIMEOUT = 120.0                 # seconds without a reply or any progress
APPLICATION_INTERVAL = 0.05     # seconds between two messages
Arguments = dict[str, typing.Any]


class Client(amqp.Connection):
    """A connection with channel 1 in confirm mode. It has no heartbeats, so the broker keeps it while it does not read."""

    def __init__(self, port: int) -> None:
        super().__init__(HOST, port, heartbeat=0, timeout=TIMEOUT)
        self._published = 0
        self.request("channel.open")
        self.request("confirm.select")

    def request(self, method: str, **fields: typing.Any) -> Arguments:
        """Calls a method, and returns the fields of its reply."""
        return dict(self.call(1, method, timeout=TIMEOUT, **fields).fields)

    def declare(self, queues: list[str], arguments: Arguments | None = None) -> None:
        """Declares replicated queues."""
        fields = {"durable": True, "arguments": {"x-queue-type": "quorum", **(arguments or {})}}
        for queue in queues[:-1]:
            self.send(1, "queue.declare", queue=queue, nowait=True, **fields)
        self.request("queue.declare", queue=queues[-1], **fields)

    def consume(self, queue: str, prefetch: int) -> None:
        """Subscribes with acknowledgements. A prefetch count of 0 means no limit."""
        self.request("basic.qos", prefetch_count=prefetch)
        self.request("basic.consume", queue=queue)

    def consume_unread(self, queue: str) -> None:
        """Subscribes with automatic acknowledgement, and does not even read the reply."""
        self.send(1, "basic.consume", queue=queue, no_ack=True, nowait=True)
        self._socket.sendall(self._out)
        self._out.clear()

    def count_ready(self, queue: str) -> int:
        """Returns the number of the queue's ready messages."""
        return int(self.request("queue.declare", queue=queue, passive=True)["message_count"])

    def next_event(self, timeout: float) -> amqp.Event | None:
        """Works like poll(), but raises Problem if the broker has refused something."""
        event: amqp.Event | None = self.poll(timeout)
        if event and event.name in ("basic.nack", "basic.cancel", "channel.close"):
            raise Problem(f"the broker sent {event.name} {event.fields.get('reply_text', '')}".strip())
        return event

    def publish_encoded(self, messages: list[bytes]) -> None:
        """Sends complete frames, which is much faster than publish(), and waits for the confirms."""
        self._out += b"".join(messages)
        oldest = self._published + 1
        self._published += len(messages)
        unconfirmed = set(range(oldest, self._published + 1))
        while unconfirmed:
            if not (event := self.next_event(TIMEOUT)):
                raise Problem(f"no confirm arrived for {TIMEOUT:g} s")
            tag = event.fields["delivery_tag"]
            unconfirmed.discard(tag)
            if event.fields["multiple"]:
                unconfirmed.difference_update(range(oldest, tag))
                oldest = tag

    def limit_receive_buffer(self) -> None:
        """Keeps the kernel from accepting megabytes on behalf of a client that does not read."""
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)

    def discard_input(self, size: int) -> int:
        """Drops up to `size` bytes that have arrived, and returns their number. No frame can be decoded afterwards."""
        with contextlib.suppress(BlockingIOError):
            if data := self._socket.recv(size):
                return len(data)
            raise Problem("the broker closed the connection of a consumer")
        return 0


class Application(threading.Thread):
    """Publishes one message at a time to its own queue, and waits for the confirm and the delivery. Times are in seconds."""

    def __init__(self, port: int) -> None:
        super().__init__(daemon=True)
        self.confirmed, self.blocked, self.longest_pause, self.error = 0, 0.0, 0.0, ""
        self.is_finishing = False   # Set it to end the thread after one more message.
        self._queue = f"application-{port}"
        self._client = Client(port)
        self._client.declare([self._queue])
        self._client.consume(self._queue, 10)

    def run(self) -> None:
        try:
            for number in itertools.count():
                is_last = self.is_finishing
                self._exchange(b"%128d" % number)
                if is_last:
                    return
                time.sleep(APPLICATION_INTERVAL)
        except (Problem, *amqp.LOSSES) as error:
            self.error = str(error) or repr(error)
        finally:
            self._client.abort()

    def _exchange(self, body: bytes) -> None:
        self._client.publish(1, "", self._queue, body, delivery_mode=2)
        missing = {"basic.ack", "basic.deliver"}
        began = now = time.monotonic()
        while missing:
            event = self._client.next_event(APPLICATION_INTERVAL)
            before, now = now, time.monotonic()
            self.longest_pause = max(self.longest_pause, now - began)
            if self._client.blocked:
                self.blocked += now - before
            if event and event.name == "basic.deliver":
                self._client.ack(1, event.fields["delivery_tag"])
            if event and (event.name == "basic.ack" or event.body == body):
                missing.discard(event.name)
        self.confirmed += 1
