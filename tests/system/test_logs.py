"""Log lines and whoever reads them: a reader that stops must not stop the node."""

import base64
import os
import pathlib
import re
import subprocess
import urllib.request

import kit
from places import free_base_port

CONNECTIONS = 800   # each leaves a line; a pipe takes 64 KiB


def dropped_lines(port: int) -> int:
    """What the metrics say."""
    login = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
    request = urllib.request.Request(f"http://127.0.0.1:{port}/metrics", headers=login)
    with urllib.request.urlopen(request, timeout=kit.PATIENCE) as answer:
        found = re.search(r"^warren_log_lines_dropped_total (\d+)$", answer.read().decode(), re.MULTILINE)
    assert found, "no such metric"
    return int(found[1])


def test_unread_pipe() -> None:
    """Nobody reads standard error any more: clients and health checks are served, lines are dropped, counted and told"""
    port, folder = free_base_port(), pathlib.Path(os.environ["TMPDIR"])
    place = ("127.0.0.1", port)
    settings = {"data_dir": folder / "data", "listeners.tcp.1": f"127.0.0.1:{port}", "management.tcp.ip": "127.0.0.1",
                "management.tcp.port": port + 1, "log.console": "true", "log.file": folder / "warren.log"}
    arguments = [part for key, value in settings.items() for part in ("--set", f"{key}={value}")]
    with subprocess.Popen([str(kit.binary()), *arguments], stderr=subprocess.PIPE) as process:
        try:
            kit.wait_for("the node serves", lambda: b"node started" in process.stderr.readline())
            for _ in range(CONNECTIONS):
                with kit.connected(place) as connection:
                    kit.declare(connection, "q")
            with kit.connected(place) as connection:
                kit.publish(connection, "q", kit.numbered(100))
            kit.wait_for("dropped lines are counted", lambda: dropped_lines(port + 1) > 0)
            kit.wait_for("the file has them", lambda: (folder / "warren.log").read_text().count("connection closed") > CONNECTIONS)
            process.terminate()
            told = process.stderr.read().decode()
            assert process.wait(kit.PATIENCE) == 0, "exit code"
            assert re.search(r"log_lines_dropped count=\d+", told), "nothing says that lines are missing"
        finally:
            process.kill()
