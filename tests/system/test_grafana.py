"""The dashboard in docs/ draws figures that exist."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import urllib.parse
import urllib.request

import kit
import places
from queue_kit import fill
from standby_kit import STANDBY_METRICS

DASHBOARD = places.ROOT / "docs" / "grafana" / "warren.json"
OPTIONAL_METRICS = {"warren_witness_up", "warren_kafka_group_lag_seconds"}      # The tests of these features read them.


def expressions():
    panels = json.loads(DASHBOARD.read_text())["panels"]
    return [(panel["title"], target["expr"]) for panel in panels for target in panel.get("targets", [])]


def test_every_figure_of_the_dashboard_exists():
    """Each figure and label that docs/grafana draws is in /metrics of a node that works"""
    with kit.cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        fill(connection, "q", kit.numbered(10))
        status, body = cluster.leader("q").get("/metrics")  # Some figures are served only for the groups that a node leads.
        assert status == 200, "/metrics"
        served = set(re.findall(r"^([a-z_]+)", body.decode(), re.MULTILINE))
        drawn = {(title, name) for title, expression in expressions() for name in re.findall(r"\b((?:rabbitmq|warren)_[a-z_]+)\b(?!=|\s*[,)]\s*(?:rabbitmq_node|rabbitmq_identity))", expression)}
        labels = {"rabbitmq_cluster", "rabbitmq_node", "rabbitmq_endpoint"}
        missing = sorted((title, name) for title, name in drawn if name not in served | labels | STANDBY_METRICS | OPTIONAL_METRICS)
        assert len(drawn) > 30 and not missing, f"not served: {missing}"
        for label in labels:
            assert f'{label}="' in body.decode(), f"no label {label}"


def test_other_scrapes_change_no_figure():
    """Prometheus accepts every query, and counts each node and message once, if it also scrapes the other paths"""
    if not shutil.which("prometheus"):
        raise kit.Skip("prometheus is not installed; ha/setup test does it")
    folder, metrics_port, port = pathlib.Path(os.environ["TMPDIR"]), places.free_base_port(), places.free_base_port()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def values(expression):
        text = expression.replace("$cluster", "shop").replace("$__rate_interval", "1m").replace("$__range", "1m")
        with opener.open(f"http://127.0.0.1:{port}/api/v1/query?{urllib.parse.urlencode({'query': text})}", timeout=kit.PATIENCE) as reply:
            return [float(series["value"][1]) for series in json.load(reply)["data"]["result"]]

    def targets(*paths):
        return [{"targets": [f"127.0.0.1:{metrics_port}"], "labels": {"__metrics_path__": path, "path": path}} for path in paths]

    jobs = [{"job_name": "warren", "static_configs": targets("/metrics", "/metrics/detailed")},     # as a ServiceMonitor does
            {"job_name": "objects", "static_configs": targets("/metrics/per-object")},
            {"job_name": "queues", "static_configs": targets("/metrics/detailed"), "params": {"family": ["queue_coarse_metrics"]}}]
    (folder / "prometheus.yml").write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}))
    with kit.cluster(nodes=1, settings={"cluster_name": "shop", "prometheus.tcp.port": metrics_port}) as cluster:
        fill(cluster.nodes[0], "q", kit.numbered(10))
        with subprocess.Popen(["prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data",
                               f"--web.listen-address=127.0.0.1:{port}", "--log.level=error"]) as server:
            try:
                kit.wait_for("two scrapes of each target", lambda: values("count(sum_over_time(up[5m]) >= 2)") == [4], 60, 0.5)
                drawn = [title for title, expression in expressions() if values(expression)]    # A refused query raises an error.
                assert len(drawn) > 30, drawn
                for start, expected in ("sum(rabbitmq_queue_messages_ready ", 10), ("sum(rabbitmq_queues ", 1), ("count(", 1):
                    expression = next(text for _, text in expressions() if text.startswith(start))
                    kit.wait_for(f"{expected} from {expression}", lambda text=expression, value=expected: values(text) == [value])
            finally:
                server.kill()
