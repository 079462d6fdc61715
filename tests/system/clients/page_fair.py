#!/usr/bin/python3
"""The browser's part of test_fair_key.py: `page_fair.py BASE_URL backlogs`."""

import typing

from page_views import run


def backlogs(tour: typing.Any) -> None:
    tour.go("queue/%2F/jobs", "Queue jobs")
    for text in "<u>flood</u>", "queued before fair-key was set", "without the header":
        tour.shows(text)


if __name__ == "__main__":
    run({"backlogs": backlogs})
