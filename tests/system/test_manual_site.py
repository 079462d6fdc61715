"""The website that ha/manual builds, and the node that serves it."""

import html.parser
import http.client
import pathlib
import re
import shutil
import subprocess
import urllib.parse

import pytest

import kit
import places
from places import ROOT
from program_kit import require_browser


class Page(html.parser.HTMLParser):
    def __init__(self, path):
        super().__init__()
        self.anchors, self.links, self.loads = set(), [], []
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        self.anchors.add(attributes.get("id"))
        (self.links if tag == "a" else self.loads).extend(attributes[name] for name in ("href", "src", "action") if name in attributes)


def broken_links(site: pathlib.Path) -> list[str]:
    """Also reports what a page would load from another host, and the links of findings and of the management page's notes."""
    pages = {path: Page(path) for path in site.rglob("*.html")}
    links = [(path, target) for path, page in pages.items() for target in page.loads + [link for link in page.links if "://" not in link]]
    sources = [*ROOT.glob("node/http/findings/*.c"), ROOT / "node/http/page/troubles.js", ROOT / "node/http/page/standby.js"]
    of_problems = [f"{page}.html{anchor}" for source in sources
                   for page, anchor in re.findall(r'"([\w/-]+)\.(?:html|md)(#[\w-]+)?"', source.read_text(encoding="utf-8"))]
    assert len(pages) > 100 and len(of_problems) > 10
    broken = []
    for path, target in links + [(site / "index.html", target) for target in of_problems]:
        address = urllib.parse.urlsplit(target)
        file = (path.parent / address.path).resolve() if address.path else path
        if address.netloc or not file.is_file() or (address.fragment and address.fragment not in pages[file].anchors):
            broken.append(f"{path.relative_to(site)}: {target}")
    return broken


def fetch(node, path: str) -> tuple[int, bytes]:
    connection = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=60)
    connection.request("GET", path)
    reply = connection.getresponse()
    return reply.status, reply.read()


@pytest.mark.limit(240)
@pytest.mark.extended
def test_installed_site(tmp_path):
    """The site has no broken link, a node serves it and nothing beside it, and a reader gets from a problem to a search result"""
    require_browser()
    site, program = tmp_path.resolve() / "share/warren/manual", tmp_path / "bin/warrend"
    program.parent.mkdir()
    shutil.copy(kit.binary(), program)
    with places.running_cluster(binary=str(program), timeout=kit.READY_TIMEOUT * kit.busyness()) as cluster, kit.explained(cluster):
        node = cluster.nodes[0]
        status, body = fetch(node, "/manual/index.html")
        assert status == 404 and b"ha/manual builds it" in body
        subprocess.run([ROOT / "ha/manual", "--no-setup", site], check=True)
        assert broken_links(site) == []
        for file in filter(pathlib.Path.is_file, site.rglob("*")):
            assert fetch(node, f"/manual/{file.relative_to(site)}") == (200, file.read_bytes()), file
        (site.parent / "private.txt").write_text("private")
        for path in "../private.txt", "%2e%2e/private.txt", "use/..%2F..%2Fprivate.txt", "use", "index.html%00", "missing.html":
            assert fetch(node, f"/manual/{path}")[0] == 404, path
        kit.kill(cluster.nodes[2])
        subprocess.run(["/usr/bin/python3", kit.HERE / "clients/page_manual.py", f"http://127.0.0.1:{node.http_port}"], check=True)


def test_other_files_are_kept(tmp_path):
    """ha/manual refuses a folder whose files it would delete"""
    (tmp_path / "notes.txt").write_text("mine")
    result = subprocess.run([ROOT / "ha/manual", "--no-setup", tmp_path], capture_output=True, text=True, check=False)
    assert result.returncode == 1 and "choose an empty folder" in result.stderr and (tmp_path / "notes.txt").exists()
