"""The commands on the pages about configuration do what the pages say, and the reference pages match a running node."""

from __future__ import annotations

import os
import re
import subprocess

import kit
from manual_pages import check, commands, run_pages, start_cluster
from places import ROOT


def test_configuration() -> None:
    """A configuration file is validated, a running node is changed, and its metrics are scraped"""
    said = run_pages({"docs/operate/configure.md": {"warrend --config": f"{kit.binary()} --config"}, "docs/reference/metrics.md": {}},
                     before={"docs/operate/configure.md": start_cluster()})
    for text in ("nothing would change", "warren_members 3", "# TYPE rabbitmq_detailed_queue_messages_ready gauge"):
        assert text in said, f"{text!r} is missing from the output:\n{said[-3000:]}"


def test_example_of_mistakes() -> None:
    """The warning and the error that the page shows are the ones that warrend prints"""
    shown = commands.blocks((ROOT / "docs/operate/configure.md").read_text(encoding="utf-8"), "console")[0]
    with open(f"{os.environ['TMPDIR']}/mistakes.conf", "w", encoding="utf-8") as file:
        file.write("heartbeet = 30\nchannel_max = 70000\n")
    done = subprocess.run([kit.binary(), "--config", "mistakes.conf", "--check-config"], cwd=os.environ["TMPDIR"],
                          capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (78, shown.partition("\n")[2]), "exit code and output"


def test_metrics_reference() -> None:
    """The generated reference has the name, type, HELP text, family and labels of every metric that a node exports"""
    listed = check.metrics.all_metrics(ROOT)
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, "q")
        kit.publish(connection, "q", [b"x"])

        def scrape(path: str) -> str:
            text = cluster.nodes[0].get(path)[1].decode()
            return re.sub(r"\b(rabbitmq|warren)_detailed_", r"\1_", text)

        def heads(text: str) -> set[tuple[str, str, str]]:
            return set(re.findall(r"^# TYPE (\S+) (\S+)\n# HELP \S+ (.*)$", text, re.MULTILINE))

        each = scrape("/metrics/per-object")
        exported = heads(scrape("/metrics") + each + scrape("/metrics/memory-breakdown"))
        always = heads(scrape("/metrics/detailed"))
        for family in {family for metric in listed for family in metric.families}:
            found = heads(scrape(f"/metrics/detailed?family={family}")) - always
            assert found == {(m.name, m.type, m.help) for m in listed if family in m.families}, f"the family {family}"
            exported |= found
    # These exist only while a shovel or a federation link does.
    of_links = re.compile(r"warren_(link_(?!cleanups)|downstream_)|rabbitmq_(shovel|federation)_")
    assert sum(1 for m in listed if of_links.match(m.name)) == 10, "metrics of shovels and federation links"
    assert exported ^ {(m.name, m.type, m.help) for m in listed if not of_links.match(m.name)} == set(), "metrics that differ"
    for name, labels in re.findall(r"^(warren_\w+)(\{.*\})? ", each, re.MULTILINE):
        assert [label for label in re.findall(r'(\w+)="', labels) if label != "le"] == check.metrics.labels_of(name), name


def test_definitions_as_code() -> None:
    """An export has an empty plan, and the pipeline's commands run"""
    page = "docs/operate/definitions.md"
    assert run_pages({page: {}}, before={page: start_cluster()}).count("No changes") == 2
