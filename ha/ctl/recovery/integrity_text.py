"""The field `integrity` of a node, as text for people."""

import typing

Status = dict[str, typing.Any]


def plural(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def size(count: int) -> str:
    for shift, unit in ((40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")):
        if count >= 1 << shift:
            return f"{count / (1 << shift):.1f} {unit}"
    return plural(count, "byte")


def duration(milliseconds: int) -> str:
    seconds = milliseconds // 1000
    for length, unit in ((86400, "day"), (3600, "hour"), (60, "minute")):
        if seconds >= 2 * length:
            return plural(seconds // length, unit)
    return plural(seconds, "second")


def progress_of(*passes: Status) -> str:
    """The total is an estimate, so a running pass never shows 100 %."""
    done, total = (sum(one[field] for one in passes) for field in ("pass_bytes", "pass_bytes_expected"))
    return f"{size(done)} of {size(total)}, {min(99, 100 * done // max(total, 1))} %"


def last_pass(scrub: Status) -> str:
    text = f"{duration(scrub['age_ms'])} ago" if scrub["completed_at"] else "none yet"
    return f"{text} (overdue)" if scrub["overdue"] else text


def integrity_lines(integrity: Status | None) -> list[str]:
    """`integrity` is None for RabbitMQ and for versions that do not scrub."""
    if not integrity:
        return ["(not reported)"]
    scrub, repairs = integrity["scrub"], integrity["repairs"]
    return [f"Damaged files: {integrity['damaged_files']}",
            f"Replicas that differ: {integrity['differing_replicas']}",
            f"Repairs: {repairs['running']} running, {repairs['completed']} completed, {repairs['failed']} failed, "
            f"{repairs['without_good_copy']} without a good copy",
            f"Last complete scrub: {last_pass(scrub)}",
            *([f"Scrubbing now: {progress_of(scrub)}"] if scrub["running"] else [])]


def integrity_summary(integrity: Status | None) -> str:
    if not integrity:
        return "not reported"
    return (f"damaged files: {integrity['damaged_files']}, replicas that differ: {integrity['differing_replicas']}, "
            f"running repairs: {integrity['repairs']['running']}, last complete scrub: {last_pass(integrity['scrub'])}")
