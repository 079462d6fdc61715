"""An emulated WAN link as a process of its own: `wan.py ROUND_TRIP_MS PORT:TARGET_PORT ...`.

It forwards each loopback port to its target with half the round-trip time in each direction, until it is terminated.
"""

import signal
import sys

from cable import Cable


def main() -> None:
    round_trip_ms, *routes = sys.argv[1:]
    for route in routes:
        port, target = map(int, route.split(":"))
        Cable([("127.0.0.1", target)], port).delay = float(round_trip_ms) / 2000
    while True:
        signal.pause()


if __name__ == "__main__":
    main()
