"""A drill's report as one HTML page that needs nothing else: no script, no font, no server. Light or dark as the reader has it."""

from __future__ import annotations

import html
import json
import math
import typing

from drill_report import describe

Report = dict[str, typing.Any]
WIDTH, HEIGHT, LEFT, BOTTOM = 960, 190, 64, 24      # of a chart, in its own units
TICKS_X, TICKS_Y = 8, 4

STYLE = """
:root{color-scheme:light dark;--ink:#1b1f24;--soft:#656d76;--line:#d0d7de;--back:#fff;--good:#1a7f37;--bad:#cf222e;--one:#0969da;
--two:#8250df;--fault:#cf222e2b}
@media(prefers-color-scheme:dark){:root{--ink:#e6edf3;--soft:#9198a1;--line:#3d444d;--back:#0d1117;--good:#3fb950;--bad:#f85149;
--one:#58a6ff;--two:#bc8cff;--fault:#f8514940}}
body{font:15px/1.5 system-ui,sans-serif;color:var(--ink);background:var(--back);max-width:62rem;margin:2rem auto;padding:0 1rem}
h1{margin:0}h2{margin:2rem 0 .5rem;font-size:1.1rem}table{border-collapse:collapse;width:100%}
th,td{text-align:left;padding:.25rem .75rem .25rem 0;border-bottom:1px solid var(--line);vertical-align:top}
td.n,th.n{text-align:right;font-variant-numeric:tabular-nums}.good{color:var(--good)}.bad{color:var(--bad)}.soft{color:var(--soft)}
.verdict{font-size:1.2rem;font-weight:600}svg{width:100%;height:auto}svg text{fill:var(--soft);font-size:12px}
.grid{stroke:var(--line)}.fault{fill:var(--fault)}.one{stroke:var(--one)}.two{stroke:var(--two)}.one,.two{fill:none;stroke-width:1.6}
.wide{overflow-x:auto}pre{white-space:pre-wrap}
"""


def text(value: typing.Any) -> str:
    """Anything, escaped; numbers without needless digits."""
    if isinstance(value, float):
        return f"{value:,.2f}".rstrip("0").rstrip(".")
    return html.escape(f"{value:,}" if isinstance(value, int) and not isinstance(value, bool) else str(value))


def table(heads: list[str], rows: list[list[typing.Any]], numbers: typing.Collection[int] = ()) -> str:
    """Cells are text already when they are a tuple of one."""
    def row(tag: str, cells: list[typing.Any]) -> str:
        return "<tr>" + "".join(f"<{tag}{' class=n' if at in numbers else ''}>{cell[0] if isinstance(cell, tuple) else text(cell)}</{tag}>"
                                for at, cell in enumerate(cells)) + "</tr>"
    return f"<div class=wide><table>{row('th', heads)}{''.join(row('td', cells) for cells in rows)}</table></div>"


def round_up(value: float) -> float:
    """The next round number."""
    power = math.pow(10, math.floor(math.log10(value)))
    return next(step * power for step in (1, 1.5, 2, 3, 5, 7.5, 10) if step * power >= value)


def chart(report: Report, title: str, lines: list[tuple[str, str]]) -> str:
    """One picture over time: [(member of a second, class)], and a band for each fault."""
    seconds = report["timeline"]
    first: int = min(0, seconds[0]["second"])
    last: int = max(seconds[-1]["second"], 1)
    top = round_up(max(one[member] for one in seconds for member, _ in lines) or 1)

    def x(second: float) -> float:
        return round(LEFT + (WIDTH - LEFT) * (second - first) / (last - first), 1)

    def y(value: float) -> float:
        return round(8 + (HEIGHT - BOTTOM - 8) * (1 - value / top), 1)

    parts = [f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img" aria-label="{text(title)}">']
    for fault in report["faults"]:
        left, right = x(max(fault["from_s"], first)), x(min(fault["to_s"], last))
        parts.append(f'<rect class=fault x="{left}" y="8" width="{max(right - left, 2):.1f}" height="{HEIGHT - BOTTOM - 8}">'
                     f'<title>{text(fault["what"])}</title></rect>')
    for at in range(TICKS_Y + 1):
        value = top * at / TICKS_Y
        parts.append(f'<line class=grid x1="{LEFT}" x2="{WIDTH}" y1="{y(value)}" y2="{y(value)}"/>'
                     f'<text x="{LEFT - 6}" y="{y(value) + 4}" text-anchor="end">{text(value)}</text>')
    for tick in range(int(first), int(last), math.ceil((last - first) / TICKS_X)):
        parts.append(f'<text x="{x(tick)}" y="{HEIGHT - 6}">{tick} s</text>')
    for member, kind in lines:
        points = " ".join(f'{x(one["second"])},{y(one[member])}' for one in seconds)
        parts.append(f'<polyline class={kind} points="{points}"/>')
    return f"<h2>{title}</h2>" + "".join(parts) + "</svg>"


def promised(report: Report) -> str:
    """What was promised, what was measured, and whether that is one."""
    rows = [[one["promise"], one["at_most"], one["measured"],
             ("<span class=good>kept</span>" if one["kept"] else "<span class=bad>broken</span>",)] for one in report["promised"]]
    return "<h2>Promises</h2>" + table(["Metric", "Limit", "Measured", "Result"], rows, (1, 2))


def steps(report: Report) -> str:
    """The rounds, as they went."""
    rows = [[one["step"], one["pause_ms"], one["pause_connection_kept_ms"]] for one in report["pauses"]]
    return "<h2>Rounds</h2>" + table(["Step", "Longest confirm pause (ms)", "Longest pause without a reconnect (ms)"], rows, (1, 2))


def role_changes(report: Report) -> str:
    """The switchovers and failovers of a drill with a standby."""
    keys = ("what", "pause_ms", "recovery_ms", "rpo_measured_ms", "rpo_advertised_ms")
    heads = ["Event", "Confirm pause (ms)", "Recovery time (ms)", "Measured RPO (ms)", "Advertised RPO (ms)"]
    return "<h2>Role changes</h2>" + table(heads, [[one.get(key, "") for key in keys] for one in report["events"]], (1, 2, 3, 4))


def mistakes(report: Report) -> str:
    """The rows of an overload drill."""
    keys = ("mistake", "peak_memory_mib", "leader_changes", "blocked_ms", "longest_pause_ms", "progress", "stopped")
    heads = ["Mistake", "Peak memory (MiB)", "Leader changes", "Blocked (ms)", "Longest pause (ms)", "Progress", "Stopped because"]
    return "<h2>Mistakes</h2>" + table(heads, [[one[key] for key in keys] for one in report["mistakes"]], (1, 2, 3, 4))


def compared(report: Report) -> str:
    """With an earlier drill; what got worse is marked."""
    rows = [[one["figure"], one["then"], one["now"], (f"<span class={'bad' if one['worse'] else 'good'}>{one['change']:+g}</span>"
                                                      if one["change"] else "",)] for one in report["compared"]]
    return f"<h2>Compared with {text(report['compared_with'])}</h2>" + table(["Metric", "Earlier", "Current", "Change"], rows, (1, 2, 3))


def facts(report: Report) -> str:
    """Of the cluster and the traffic."""
    found = [[name.replace("_", " "), ", ".join(map(str, value)) if isinstance(value, list) else value]
             for part in ("cluster", "traffic") for name, value in report[part].items()]
    return "<h2>Cluster and traffic</h2>" + table(["Property", "Value"], [*found, ["client host", report["drilled_from"]]])


def page(report: Report) -> str:
    """The whole page."""
    broken = report["broken_promises"]
    verdict = (f"<p class='verdict bad'>Broken promises: {len(broken)}</p>"
               f"<ul>{''.join(f'<li class=bad>{text(one)}</li>' for one in broken)}</ul>"
               if broken else "<p class='verdict good'>All promises kept</p>")
    parts = [f"<h1>{text(report['title'])}</h1><p class=soft>{text(report['date'])} · {text(report['seconds'])} s · "
             f"{text(report['rounds'])} rounds</p>", verdict]
    if report.get("timeline"):
        parts.append(chart(report, "Confirms per second", [("confirmed", "one")]))
        parts.append(chart(report, "Confirm latency (ms): median (blue), 99th percentile (violet)",
                           [("p50_ms", "one"), ("p99_ms", "two")]))
        parts.append("<p class=soft>Each red band covers the time from the start of a fault until the cluster had recovered.</p>")
        rows = [[one["from_s"], one["to_s"], describe(one)] for one in report["faults"]]
        parts.append("<h2>Faults</h2>" + table(["Start (s)", "End (s)", "Fault"], rows, (0, 1)))
    parts.append(promised(report))
    if report.get("pauses"):
        parts.append(steps(report))
    if report.get("events"):
        parts.append(role_changes(report))
    if report.get("mistakes"):
        parts.append(mistakes(report))
    if report.get("compared"):
        parts.append(compared(report))
    whole = html.escape(json.dumps(report, indent=1))
    parts += [facts(report), f"<details><summary>Full report (JSON)</summary><pre>{whole}</pre></details>"]
    return (f"<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content='width=device-width'>"
            f"<title>{text(report['title'])}: drill</title><style>{STYLE}</style><body>{''.join(parts)}</body></html>\n")
