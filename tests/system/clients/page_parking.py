#!/usr/bin/python3
"""An operator sends the parked messages of exchange "later" on in a real Chromium: `page_parking.py BASE_URL`."""

import sys

from page_tour import Tour


def main() -> None:
    tour = Tour(sys.argv[1], None)
    try:
        tour.browser.get(tour.base + "/")
        tour.log_in("guest")
        tour.go("queue/%2F/amq.dlq-exchange.later", "Queue amq.dlq-exchange.later")
        tour.fold_out("Send parked messages on")
        tour.press("Send messages on")
        tour.shows("Messages moved: 3.")
        tour.shows("3 accepted = 0 stored + 3 removed")
    except BaseException:
        print(tour.text(), file=sys.stderr)
        raise
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    main()
