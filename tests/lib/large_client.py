"""A client for messages of many megabytes that never holds one: bodies are made frame by frame and checked as they come. One that
copies them whole takes more of the processor than three nodes together, and tests measure nodes that share it."""

import places  # noqa: F401  (the way to ha/lib)
import amqp
from amqp_codec import FRAME_BODY, FRAME_HEADER, FRAME_OVERHEAD, decode_header, encode_frame, encode_header

PATTERN = b"".join(b"%06d " % at for at in range(40009))    # no size of a frame or a piece divides its length
TWICE = PATTERN * 2


def part_of_body(offset: int, size: int) -> bytes:
    """Bytes that say where they belong; at most a frame's."""
    return TWICE[offset % len(PATTERN):offset % len(PATTERN) + size]


class LargeClient(amqp.Connection):
    """Has channel 1 open, with confirms."""

    def __init__(self, host: str, port: int) -> None:
        self.size = self.received = 0
        super().__init__(host, port, heartbeat=0)
        self.open_channel(1)
        self.call(1, "confirm.select")

    def put(self, queue: str, size: int, timeout: float) -> None:
        """Returns when the message is confirmed."""
        self.send(1, "basic.publish", exchange="", routing_key=queue, mandatory=True)
        self._out += encode_frame(FRAME_HEADER, 1, encode_header(size, {"delivery_mode": 2}))
        step = self.frame_max - FRAME_OVERHEAD
        for offset in range(0, size, step):
            self._out += encode_frame(FRAME_BODY, 1, part_of_body(offset, min(step, size - offset)))
            self.flush(timeout)
        self.expect("basic.ack", timeout)

    def take(self, queue: str, timeout: float) -> int:
        """Consumes and acks one message; gives its size."""
        self.call(1, "basic.qos", prefetch_count=1)
        self.call(1, "basic.consume", queue=queue, consumer_tag="large")
        delivery = self.expect("basic.deliver", timeout)
        self.call(1, "basic.cancel", consumer_tag="large")
        self.ack(1, delivery.fields["delivery_tag"])
        self.flush()
        return self.received

    def expect(self, name: str, timeout: float) -> amqp.Event:
        event = self.poll(timeout)
        assert event and event.name == name, f"{event} instead of {name} within {timeout:.0f} s"
        return event

    def _take_frame(self, kind: int, channel: int, payload: bytes) -> None:
        """A message becomes an event without a body, behind its last frame."""
        if kind == FRAME_HEADER:
            self.size, self.received = decode_header(payload)[0], 0
        elif kind == FRAME_BODY:
            assert payload == part_of_body(self.received, len(payload)), f"other bytes than were sent, from {self.received} on"
            self.received += len(payload)
            if self.received >= self.size:
                super()._take_frame(FRAME_HEADER, channel, encode_header(0, {}))
        else:
            super()._take_frame(kind, channel, payload)
