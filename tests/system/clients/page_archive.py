#!/usr/bin/python3
"""Looks at an archive whose store is down, in a real Chromium: `page_archive.py NODE_URL ARCHIVE_URL [PICTURES]`."""

import sys

from page_tour import Tour


def main() -> None:
    base, location, *pictures = sys.argv[1:]
    tour = Tour(base, pictures[0] if pictures else None)
    try:
        tour.browser.get(base + "/")
        tour.log_in("guest")
        tour.shows(location, "failing", "age of the archive", "oldest moment", "The archive cannot be written", "cannot reach the store")
        tour.picture("archive")
    finally:
        tour.browser.quit()


if __name__ == "__main__":
    main()
