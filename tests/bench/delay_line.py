"""Delays IP packets: `delay_line.py DEVICE ONE_WAY_MS` returns each packet that is routed into a TUN device after the delay.

Unlike a TCP proxy, this leaves connections end to end, so windows, handshakes and refused connections behave as on a real network.
It also works on kernels without netem.
"""

import collections
import contextlib
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000    # from linux/if_tun.h
PACKET_BYTES_MAX = 65536


def main() -> None:
    name, delay_s = sys.argv[1], float(sys.argv[2]) / 1000
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    in_flight: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        select.select([device], [], [], max(in_flight[0][0] - time.monotonic(), 0) if in_flight else None)
        with contextlib.suppress(BlockingIOError):
            while True:
                in_flight.append((time.monotonic() + delay_s, os.read(device, PACKET_BYTES_MAX)))
        while in_flight and in_flight[0][0] <= time.monotonic():
            os.write(device, in_flight.popleft()[1])


if __name__ == "__main__":
    main()
