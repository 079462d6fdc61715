"""Generates the tables in docs/reference/metrics.md from the names, types and HELP texts in node/http/metrics.

The source is read instead of a running node, because many metrics appear only while a shovel, a federation link or a
stream exists. tests/system/test_manual_configuration.py compares the result with what a running node exports.
"""

from __future__ import annotations

import pathlib
import re
from collections.abc import Iterator
from typing import NamedTuple

TYPE = r'"(?P<type>counter|gauge|histogram|summary|untyped)"'
NAME, HELP = r'"(?P<name>[a-z_]+)"', r'"(?P<help>[^"]* [^"]*)"'
FUNCTION = re.compile(r"^(?:static )?(?:const struct \w+|void|bool|uint64_t) (\w+)[(\[ ]", re.MULTILINE)

# The ways in which the source defines a metric: a pattern, and templates for the name, the type and the HELP text.
FORMS = (
    (rf'(?:\{{"(?P<families>[a-z_,-]+)", |\(&?\w+, ){NAME}, {TYPE}, {HELP}', "{name}", "{type}", "{help}"),
    (rf"expose_global\(e, t, {NAME}, {HELP}", "global_messages_{name}_total", "counter", "{help}"),
    (rf"\[DEAD_\w+\] = \{{ ?{NAME}, {HELP}", "global_messages_dead_lettered_{name}_total", "counter", "{help}"),
    (rf"\{{STREAM_\w+, {NAME}, {HELP}", "global_stream_error_{name}_total", "counter", "Stream protocol error responses: {help}"),
    (rf'\{{{NAME}, {HELP}, "auth_attempts', "{name}", "counter", "{help}"),
    (rf'\{{(?="(?:link|downstream)_){NAME}, (?:NULL|"\w+"), {HELP}', "{name}", "gauge", "{help}"),
    (rf'put_top\(&own, {NAME}, "\w+", [^)]*\), {HELP}', "{name}", "gauge", "{help}"),
    (rf"\.(?:federation|dynamic|fixed) = \{{{NAME}, {HELP}", "{name}", "gauge", "{help}"),
)

# The families of /metrics/detailed that a function serves. Metrics that are defined in a table name their own families.
FAMILIES = {
    "scrape_churn": "connection_churn_metrics", "expose_coarse": "node_coarse_metrics", "expose_limits": "node_metrics",
    "scrape_io": "node_persister_metrics", "expose_sources": "auth_attempt_detailed_metrics", "scrape_logins": "auth_attempt_metrics",
    "scrape_exchange_names": "exchange_names", "scrape_exchange_bindings": "exchange_bindings", "scrape_vhosts": "vhost_status",
}

# Each section has a title, the prefix of its names, and a pattern for "FILE FUNCTION NAME". The first match decides.
SECTIONS = (
    ("Node", "erlang_vm_", r"safety put_peers dist_"),
    ("Node", "rabbitmq_", r"safety put_peers "),
    ("Cluster and replication", "warren_",
     r"zones |safety .* members|raft (put_(lag|pauses|groups) |scrape_own (build|group|leader|commit))"),
    ("Messages and queues", "warren_",
     r"ledger |ages |streams \w+ \w+_seconds|queues ledger_figures |raft scrape_own (queues|messages|dead_letters|timers)_"),
    ("Node and storage", "warren_", r"safety |quotas |raft (put_|scrape_own )|node scrape_node (stepped_aside|alarm_)"),
    ("Memory", "warren_", r"memory scrape_memory_budgets "),
    ("Damage, repairs and scrubbing", "warren_", r"integrity "),
    ("Disaster recovery", "warren_", r"standby "),
    ("Kafka consumer groups", "warren_", r"kafka "),
    ("Shovels and federation links", "warren_", r"links .* (link|downstream|cutover)_"),
    ("Memory breakdown by holder", "warren_", r"memory "),
    ("Memory breakdown", "rabbitmq_", r"node scrape_memory "),
    ("Node", "process_", r"node scrape_node "),
    ("Global message counters", "rabbitmq_", r"node \w+ (global|message_size)_"),
    ("Node", "rabbitmq_", r"node "),
    ("Streams", "rabbitmq_", r"streams |queues \w+ stream_"),
    ("Queues", "rabbitmq_", r"queues "),
    ("Exchanges", "rabbitmq_", r"exchanges "),
    ("Connections and channels", "rabbitmq_", r"clients "),
    ("Raft", "rabbitmq_", r"raft "),
    ("Shovel and federation counts", "rabbitmq_", r"links "),
    ("Cluster-wide objects", "rabbitmq_cluster_", r"cluster "),
    ("Scrape cost", "telemetry_scrape_", r"telemetry "),
)

# The labels of Warren's own metrics. The first pattern that matches the name decides.
LABELS = (
    ("warren_build_info", "version commit level"),
    ("warren_certificate_not_after_seconds", "protocol address"),
    ("warren_downstream_.*", "vhost exchange downstream"),
    ("warren_findings", "kind severity"),
    ("warren_group_queues", "group"),
    ("warren_kafka_group_partition_.*", "vhost consumer_group topic partition"),
    ("warren_kafka_group_lag", "vhost consumer_group topic"),
    ("warren_kafka_group_.*", "vhost consumer_group"),
    ("warren_link_(?!cleanups).*", "kind vhost name upstream"),
    ("warren_memory_(refusals_total|owners_waiting)", "kind"),
    ("warren_socket_buffers_bytes", "direction"),
    ("warren_memory_top_connection_bytes", "vhost connection"),
    ("warren_memory_top_queue_bytes", "vhost queue"),
    ("warren_memory_top_vhost_bytes", "vhost"),
    ("warren_memory_used_bytes", "purpose"),
    ("warren_messages_(accepted|removed)_total", "cluster_id group"),
    ("warren_messages_discarded_total", "cluster_id group reason"),
    ("warren_queue_messages_discarded_total", "vhost queue reason"),
    ("warren_(queue|stream)_.*", "vhost queue"),
    ("warren_replica_lag_entries", "node"),
    ("warren_shard_.*", "shard"),
    ("warren_site_info", "role pair side"),
    ("warren_vhost_storage_.*", "vhost"),
    ("warren_waits_total", "cause"),
)


class Metric(NamedTuple):
    """One row of a table."""
    section: str
    name: str
    type: str
    help: str
    families: tuple[str, ...]


def labels_of(name: str) -> list[str]:
    """Returns the labels of one of Warren's own metrics."""
    return next((labels.split() for pattern, labels in LABELS if re.fullmatch(pattern, name)), [])


def metrics_in(path: pathlib.Path) -> Iterator[Metric]:
    """Yields the metrics that a source file defines."""
    text = re.sub(r'"\s*\n\s*"', "", path.read_text(encoding="utf-8"))    # Joins the parts of a long string.
    _, *parts = FUNCTION.split(text)
    for function, body in zip(parts[::2], parts[1::2]):
        for pattern, *templates in FORMS:
            for found in re.finditer(pattern, " ".join(body.split()).replace("( ", "(")):
                fields = found.groupdict()
                name, kind, description = (template.format(**fields) for template in templates)
                origin = f"{path.stem.removeprefix('metrics_')} {function} {name}"
                section, prefix = next((title, prefix) for title, prefix, where in SECTIONS if re.match(where, origin))
                families = (fields.get("families") or FAMILIES.get(function, "")).split(",")
                yield Metric(section, prefix + name, kind, description, tuple(one for one in families if one not in ("", "per-object")))


def all_metrics(root: pathlib.Path) -> list[Metric]:
    """Returns all metrics, sorted by name."""
    return sorted((metric for path in (root / "node/http/metrics").glob("metrics_*.c") for metric in metrics_in(path)),
                  key=lambda metric: (metric.name, metric.section))


def names_table(title: str, rows: list[Metric]) -> list[str]:
    """Returns the lines of a section of metrics that have RabbitMQ's meaning and type: their names, by family."""
    names: dict[str, list[str]] = {}
    for row in rows:
        names.setdefault(", ".join(f"`{family}`" for family in row.families) or "None", []).append(f"`{row.name}`")
    lines = [f"| {families} | {', '.join(group)} |" for families, group in sorted(names.items())]
    return [f"### {title}", "", "| Family | Metrics |", "| --- | --- |", *lines, ""]


def table(title: str, rows: list[Metric]) -> list[str]:
    """Returns the lines of a section of metrics with their labels and descriptions. A type is named unless the name implies it."""
    lines = []
    for row in rows:
        labels = f"{{{','.join(labels_of(row.name))}}}" if labels_of(row.name) else ""
        kind = "" if row.type == ("counter" if row.name.endswith("_total") else "gauge") else f" ({row.type})"
        description = re.sub(r"\b[a-z]+(?:[._][a-z]+)+\b", r"`\g<0>`", row.help)
        lines.append(f"| `{row.name}{labels}`{kind} | {description} |")
    return [f"### {title}", "", "| Metric | Description |", "| --- | --- |", *lines, ""]


def tables(root: pathlib.Path) -> str:
    """Returns Markdown with a table for each section of Warren's own metrics, and three for those of RabbitMQ."""
    sections: dict[str, list[Metric]] = {title: [] for title, prefix, _ in SECTIONS if prefix == "warren_"}
    breakdown, objects, others = [], [], []
    for metric in all_metrics(root):
        {**sections, "Memory breakdown": breakdown, "Cluster-wide objects": objects}.get(metric.section, others).append(metric)
    lines = ["## Warren's own metrics", "", "Names that end in `_total` are counters, and the others are gauges. Labels are in braces.", ""]
    lines += [line for title, rows in sections.items() for line in table(title, rows)]
    lines += ["## RabbitMQ-compatible metrics", "", *names_table("Nodes, clients and queues", others)]
    return "\n".join([*lines, *names_table("Cluster-wide objects", objects), *table("Memory breakdown", breakdown)])
