"""The figures in docs/reference/performance.md and on README's first screen, from what `tests/bench/run --json FILE` has measured."""

from __future__ import annotations

import json
import pathlib
import re
import statistics
import sys
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "tests" / "bench"))
import figures  # noqa: E402
from wrap import wrap  # noqa: E402

BEGIN, END = "<!-- figures: made by tests/manual/run --figures FILE, from tests/bench/run --json FILE -->\n", "<!-- end of figures -->\n"
SYSTEMS = ("warren", "rabbitmq")


def between_marks(page: str, text: str) -> str:
    """The page with the text where its figures were."""
    before, mark, rest = page.partition(BEGIN)
    if not mark or END not in rest:
        raise ValueError("the page has no place for figures")
    return f"{before}{mark}\n{text}\n{END}{rest.partition(END)[2]}"


def table(bench: dict[str, Any]) -> str:
    """The command, the machine, and every figure."""
    settings = "".join(f" --set {setting}" for setting in bench["settings"])
    kills = sum(len(found.get("pauses", [])) for found in bench["results"]["warren"])
    return ("```console\n"
            f"$ tests/bench/run --rounds {bench['rounds']} --kills {kills} --tries {bench['tries']}{settings} --json bench.json\n```\n\n"
            f"Machine: {bench['machine']}. Programs: {figures.programs(bench['results'])}. {figures.theft(bench['stolen'])}\n\n"
            f"{figures.table(bench['results'])}\n")


def median_of(bench: dict[str, Any], system: str, key: str) -> float:
    """Of all rounds, as the table has it; pauses are a list in each."""
    values = [found[key] for found in bench["results"][system] if key in found]
    if isinstance(values[0], list):
        return float(figures.percentile([one for value in values for one in value], 50))
    return float(statistics.median(values))


def in_short(value: float, unit: str) -> str:
    """309861 is 310,000/s, and 0.623 is 0.62 ms."""
    rounded = float(f"{value:.3g}" if unit == "/s" else f"{value:.2g}" if value < 100 else f"{value:.3g}")
    return f"{rounded:,.0f}{unit}" if unit == "/s" or rounded >= 10 else f"{rounded:g}{unit}"


def headlines(page: str, bench: dict[str, Any]) -> str:
    """README with the figures of its three rows changed."""
    for words, key, unit in (("Messages of 128 bytes", "throughput-1q-128", "/s"), ("Confirm at", "latency-p50", " ms"),
                             ("Pause after", "pauses", " ms")):
        cells = " | ".join(in_short(median_of(bench, system, key), unit) for system in SYSTEMS)
        page, count = re.subn(rf"(?m)^(\| {words}[^|]*\|) .* \|$", rf"\g<1> {cells} |", page)
        if count != 1:
            raise ValueError(f"README has no row '{words}'")
    return page


def write(measured: pathlib.Path) -> None:
    """Puts what was measured into both pages."""
    bench = json.loads(measured.read_text(encoding="utf-8"))
    performance, readme = ROOT / "docs" / "reference" / "performance.md", ROOT / "README.md"
    performance.write_text(wrap(between_marks(performance.read_text(encoding="utf-8"), table(bench))), encoding="utf-8")
    readme.write_text(headlines(readme.read_text(encoding="utf-8"), bench), encoding="utf-8")
