"""What the stream protocol carries: batches published with confirms, and many readers of the same tail. The client is as
small as can be, so that this machine's processors are the broker's: frames are made once, and readers throw away what they get."""

import contextlib
import pathlib
import selectors
import socket
import struct
import sys
import threading
import time
import typing

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from stream_client import CONFIRM, PUBLISH, Client  # noqa: E402

BATCH, SIZE = 500, 128          # messages of a frame, bytes of one
WINDOW = 40 * BATCH             # published and not confirmed
READERS = 50
TAIL_FRAMES, TAIL_BATCH = 200, 10   # a second, and messages in each, while readers are compared
CREDIT = 65535                  # chunks: more than a reader gets here


def frame(messages: int) -> bytes:
    """A Publish whose ids nobody compares: without a reference they only name messages in confirms."""
    body = struct.pack(">Bi", 1, messages) + b"".join(struct.pack(">QI", n, SIZE) + b"x" * SIZE for n in range(messages))
    return struct.pack(">IHH", 4 + len(body), PUBLISH, 1) + body


def confirmed_in(client: Client) -> int:
    """Waits for the next confirm: how many messages it names."""
    return int((len(client.wait_for(CONFIRM).fields) - 5) / 8)


class Readers:
    """So many connections that read the tail of a stream, on a thread of their own."""

    def __init__(self, addresses: list[tuple[str, int]], stream: str, count: int) -> None:
        self.bytes, self.stopped = 0, False
        self.selector = selectors.DefaultSelector()
        for n in range(count):
            client = Client(*addresses[n % len(addresses)])
            client.subscribe(1, stream, 0, CREDIT)
            self.selector.register(client.socket, selectors.EVENT_READ, client)
        self.thread = threading.Thread(target=self.read)
        self.thread.start()

    def read(self) -> None:
        while not self.stopped:
            for key, _ in self.selector.select(0.1):
                self.bytes += len(typing.cast(socket.socket, key.fileobj).recv(1 << 18))

    def stop(self) -> None:
        self.stopped = True
        self.thread.join()
        for key in list(self.selector.get_map().values()):
            key.data.close()
        self.selector.close()


def publish(addresses: list[tuple[str, int]], stream: str, seconds: float) -> float:
    """Messages a second that one connection publishes, confirmed, while another one reads them; after a second to warm up."""
    client, batch = Client(*addresses[0]), frame(BATCH)
    client.create(stream)
    client.declare(1, stream)
    reader = Readers(addresses[1:], stream, 1)
    began, waiting, total = time.monotonic() + 1.0, 0, 0
    first: tuple[float, int, int] | None = None
    while (now := time.monotonic()) < began + seconds:
        while waiting + BATCH <= WINDOW:
            client.socket.sendall(batch)
            waiting += BATCH
        done = confirmed_in(client)
        waiting, total = waiting - done, total + done
        if first is None and now > began:
            first = (now, total, reader.bytes)
    assert first
    took, confirmed, read = now - first[0], total - first[1], (reader.bytes - first[2]) / (SIZE + 4)
    reader.stop()
    client.delete(stream)
    client.close()
    return min(confirmed, read) / took


def cost_of_readers(addresses: list[tuple[str, int]], stream: str, count: int, seconds: float,
                    cpu: typing.Callable[[], float]) -> float:
    """The brokers' CPU seconds in each second, while messages come at a steady pace and so many read them."""
    client, batch = Client(*addresses[0]), frame(TAIL_BATCH)
    client.create(stream)
    client.declare(1, stream)
    readers = Readers(addresses, stream, count)
    with contextlib.closing(client):
        before, began = cpu(), time.monotonic()
        for n in range(int(seconds * TAIL_FRAMES)):
            time.sleep(max(0.0, began + n / TAIL_FRAMES - time.monotonic()))
            client.socket.sendall(batch)
            confirmed_in(client)
        used = (cpu() - before) / (time.monotonic() - began)
        time.sleep(0.5)
        readers.stop()
        wanted = count * int(seconds * TAIL_FRAMES) * TAIL_BATCH * SIZE
        if readers.bytes < wanted:
            raise RuntimeError(f"{count} readers got {readers.bytes} bytes, not {wanted}")
    return used
