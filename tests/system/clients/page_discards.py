#!/usr/bin/python3
"""An operator looks for discarded messages in a real Chromium: `page_discards.py BASE_URL [FOLDER FOR SCREENSHOTS]`.

The caller has published 13 messages to queue "orders": 4 were acked, 2 were duplicates, and 3 were dead letters without a route.
"""

import sys

from page_tour import Tour

SHOWN = ("13 accepted = 4 stored + 9 removed, of which 5 discarded", "unroutable 3 discarded", "duplicate 2 discarded",
         "acked 4 consumed or forwarded")


def main() -> None:
    tour = Tour(sys.argv[1], sys.argv[2] if len(sys.argv) > 2 else None)
    try:
        tour.browser.get(tour.base + "/")
        tour.log_in("guest")
        tour.shows("Overview", *SHOWN)
        tour.look(height=1200)
        tour.go("queue/%2F/orders", "Queue orders")
        tour.shows(*SHOWN)
        tour.picture("discards")
        complaints = [entry for entry in tour.browser.get_log("browser") if entry["level"] == "SEVERE"]
        assert not complaints, complaints
    except BaseException:
        print(tour.text(), file=sys.stderr)
        raise
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    main()
