"""Conversations about streams (log queues in Warren): written once, read from anywhere, as often as one likes.

Every publish waits for its confirm, so that each message is a chunk of its own: RabbitMQ begins to read where a chunk begins, and
gives a reader whole chunks, whatever its prefetch says.
"""

from __future__ import annotations

from random import Random
from typing import Any, Callable

from menu import WRONG

STREAMS = ["~s1", "~s2"]
KIND = 'x-queue-type="stream"'
STREAMS_AND_VERBS = {"stream": 4, "write": 12, "read": 9, "acknowledge": 8, "cancel": 2, "method": 3, "stream_policy": 1, "drop": 1,
                     "rewrite": 1, "pause": 1}
PREFETCH_OF_ALL = 100   # more than a conversation publishes

STREAM_ARGUMENTS = {
    "x-max-length-bytes": ["1000000", "20000000000", "0", "-1", '"x"'],
    "x-max-age": ['"1h"', '"7D"', '"1Y"', '"2M"', '"30m"', '"7 days"', '"0h"', '"-1h"', '"h"', '"1x"', "5"],
    "x-stream-max-segment-size-bytes": ["1000000", "3000000000", "3000000001", "500000000", "-1", '"x"'],
    "x-initial-cluster-size": ["1", "3", "0", "-1", '"x"'],
    "x-queue-leader-locator": ['"client-local"', '"least-leaders"', '"random"', '"nonsense"', "5"],
    "x-expires": ["60000"], "x-message-ttl": ["60000"], "x-max-length": ["5"], "x-overflow": ['"drop-head"'], "x-max-priority": ["5"],
    "x-dead-letter-exchange": ['"~x1"'], "x-dead-letter-routing-key": ['"a"'], "x-single-active-consumer": ["true"],
    "x-queue-mode": ['"lazy"'], "x-something": ["1", '"two"'],
}
OF_STREAMS = ["x-max-length-bytes", "x-max-age", "x-stream-max-segment-size-bytes"]
PLACES = ['"first"', '"first"', '"first"', '"last"', '"next"', "0", "1", "2", "l:3", "5", "1000", "T:1700000000", "T:4000000000",
          '"1h"', '"7D"']
NO_PLACES = ['"foo"', '""', '"First"', '"1x"', '"0h"', '" 1h"', '"-5m"', '"5"']
SPAN, PAST = '"2s"', 2.5    # an interval, and the seconds after which all that was there is older
PROPERTIES = ["", "", "", "", " .delivery-mode=2", " .delivery-mode=1", " .priority=3", ' .expiration="60000"',
              ' .content-type="text/plain"', ' .message-id="m" .correlation-id="c"', ' .reply-to="~q1"', " .timestamp=1700000000",
              ' .type="t" .app-id="a"', ' .user-id="guest"', ' .content-encoding="gzip"', " .headers={k=1 l=true}",
              ' .headers={k="v" x-k="w"}', " .headers={k=l:5}", ' .headers={BCC=["~s2"]}']
STREAM_POLICIES = ['max-age="1h"', 'max-age="7D" max-length-bytes=1000000', "max-length-bytes=1000000", 'max-age="1x"', "max-age=5",
                   "max-length-bytes=-1", "max-length=1", "message-ttl=0"]


class Streams:
    """The part of the Writer that knows streams."""

    random: Random
    steps: list[str]
    bodies: int
    pick: Callable[..., Any]
    chance: Callable[[float], bool]
    bits: Callable[..., str]
    send: Callable[..., None]
    http: Callable[[str], None]
    place: Callable[[], tuple[str, int]]
    do_settle: Callable[[], None]

    def prologue_of_streams(self) -> None:
        for name in STREAMS:
            self.send(f'queue.declare queue="{name}" durable arguments={{{KIND}}}', ("A", 1))
            if self.chance(50):
                self.send(f'queue.bind queue="{name}" exchange="~x1" routing-key="a"', ("A", 1))

    def stream(self) -> str:
        return str(self.pick([STREAMS[0], STREAMS[0], STREAMS[0], STREAMS[1], STREAMS[1], "~none"] if self.chance(20) else STREAMS))

    def do_stream(self) -> None:
        is_new = self.chance(70)    # one that is there is compared with the arguments that streams know only
        chosen = self.random.sample(sorted(STREAM_ARGUMENTS) if is_new else OF_STREAMS, self.pick([0, 1, 1, 2]) if is_new else 1)
        arguments = " ".join(f"{name}={self.pick(WRONG if self.chance(10) else STREAM_ARGUMENTS[name])}" for name in chosen)
        name = "" if self.chance(4) else self.pick(STREAMS)
        if is_new:
            self.send(f'queue.delete queue="{name or STREAMS[0]}"' + self.bits(if_unused=20, nowait=0))
        self.send(f'queue.declare queue="{name}" arguments={{{KIND} {arguments}}}'
                  + ("" if self.chance(7) else " durable") + self.bits(passive=10, exclusive=4, auto_delete=4, nowait=4))

    def do_write(self) -> None:
        connection, channel = self.place()
        exchange, key = ("", self.stream()) if self.chance(85) else ("~x1", "a")
        self.send("confirm.select", (connection, channel))
        for _ in range(self.pick([1, 1, 2, 3])):
            self.bodies += 1
            body = f"m{self.bodies}" + ("x" * self.pick([10, 300, 5000]) if self.chance(10) else "")
            self.steps.append(f'{connection}: publish {channel} exchange="{exchange}" routing-key="{key}"{self.pick(PROPERTIES)} '
                              f'body="{body if self.chance(97) else ""}"' + self.bits(mandatory=20))

    def do_read(self) -> None:
        place = self.place()
        if self.chance(92):
            self.send(f"basic.qos prefetch-count={self.pick([1, 2, 3, 5, 100])}" + self.bits(**{"global": 4}), place)
        arguments = "" if self.chance(10) else f"x-stream-offset={self.pick(PLACES)}"
        if self.chance(3):  # RabbitMQ falls over about most of them
            arguments = f"x-stream-offset={self.pick(NO_PLACES)}"
        elif self.chance(5):
            arguments += self.pick([" x-priority=1", " x-something=1"])
        tag = self.pick(["c1", "c2", "c3"]) if self.chance(90) else ""
        self.send(f'basic.consume queue="{self.stream()}" consumer-tag="{tag}" arguments={{{arguments}}}'
                  + self.bits(no_ack=5, exclusive=10, no_local=4, nowait=4), place)

    def do_acknowledge(self) -> None:
        """RabbitMQ 3.10 ends a connection that rejects a message of a stream, so it is seldom done."""
        if self.chance(4):
            self.do_settle()
        else:
            place = self.pick([1, 1, 1, 2, 3])
            self.send(f"basic.ack delivery-tag={self.pick([f'$-{place}', f'$$-{place} multiple'])}")

    def do_pause(self) -> None:
        """What came before an interval is not in it."""
        if not self.chance(40):
            return
        name = self.pick(STREAMS)
        self.steps.append(f"wait {PAST}")
        self.send("confirm.select", ("A", 3))
        self.send("basic.qos prefetch-count=10", ("A", 3))
        self.steps.append(f'A: publish 3 exchange="" routing-key="{name}" body="young"')
        self.send(f'basic.consume queue="{name}" consumer-tag="c4" arguments={{x-stream-offset={SPAN}}}', ("A", 3))
        self.send('basic.cancel consumer-tag="c4"', ("A", 3))

    def do_method(self) -> None:
        """What streams are asked for as other queues are."""
        name = self.stream()
        self.send(self.pick([f'basic.get queue="{name}"', f'basic.get queue="{name}" no-ack', f'queue.purge queue="{name}"',
                             f'queue.declare queue="{name}" passive', f'queue.declare queue="{name}" passive durable arguments={{{KIND}}}',
                             f'queue.delete queue="{name}"', f'queue.delete queue="{name}" if-unused',
                             f'queue.unbind queue="{name}" exchange="~x1" routing-key="a"',
                             f'queue.bind queue="{name}" exchange="~x1" routing-key="a"']))

    def do_rewrite(self) -> None:
        """From a stream's reader to a transaction on the same channel."""
        self.steps += ["A: send 2 channel.close reply-code=200", "A: send 2 tx.select"]
        self.bodies += 1
        self.steps += [f'A: publish 2 exchange="" routing-key="{self.pick(STREAMS)}" body="t{self.bodies}"',
                       f"A: send 2 tx.{self.pick(['commit', 'rollback'])}", "A: send 2 channel.close reply-code=200"]

    def do_stream_policy(self) -> None:
        """None of them takes a message away: RabbitMQ removes whole segments, Warren does it more finely."""
        self.http(f'put "/policies/%2F/~p" {{pattern="^~s" apply-to="queues" definition={{{self.pick(STREAM_POLICIES)}}}}}')


def epilogue_of_streams() -> list[str]:
    """All that is left in each, from the first on."""
    steps = []
    for name in STREAMS:
        steps += [f'Z: send 1 queue.declare queue="{name}" passive', f"Z: send 2 basic.qos prefetch-count={PREFETCH_OF_ALL}",
                  f'Z: send 2 basic.consume queue="{name}" consumer-tag="left" arguments={{x-stream-offset="first"}}',
                  'Z: send 2 basic.cancel consumer-tag="left"']
    return steps
