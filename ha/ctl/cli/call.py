"""One run of a command: its words, its switches, and the node that it talks to."""

import time

from .. import commands
from ..client import node_names, one_node, target
from ..client.api import path_of
from .outcome import Failure, Refused, TimedOut, Unreachable

POLL_INTERVAL = 0.2     # seconds between two questions of a command that waits


def is_healthy(status: int, body: bytes) -> bool:
    """Judges a reply of /health/ready or /health/serving. It names the role of the site or the node if only that keeps clients out."""
    return status == 200 or (status == 503 and (b'"site_role":' in body or b'"witness":' in body))


class Call:
    def __init__(self, command, tool, words, options):
        options = target.with_named_login(options)
        self.command, self.tool, self.words, self.options = command, tool, words, options
        self.vhost = options.get("vhost", "/")
        self.formatter = options.get("formatter")
        self.quiet = bool(options.get("quiet") or options.get("silent"))
        self.timeout = options.get("timeout") or command.default_timeout
        self.omitted_nodes = ""     # those whose part of a listing is missing
        self._located = self._api = self._node = None

    @property
    def silent_nodes(self):
        """The nodes whose part of any answer was missing."""
        return self._api.omitted_nodes if self._api else ""

    @property
    def changes_one_node(self):
        name = self.command.name
        return name in commands.ONE_NODE or (name == "close_all_connections" and bool(self.option("global")))

    def _pinned(self, api, wanted):
        try:
            return one_node.pin(api, wanted, self.open_api)
        except Unreachable:
            if wanted and self.options.get("url") and self.command.name in commands.ADDRESSED_BY_NAME \
                    and node_names.member(wanted, node_names.members(api)):
                return api
            raise

    @property
    def located(self):
        """(API, node name that is still to be looked up there)."""
        if self._located is None:
            self._located = target.locate(self.options, self.timeout, self.changes_one_node)
        return self._located

    @property
    def api(self):
        if self._api is None:
            api, wanted = self.located
            if self.changes_one_node:
                api = self._pinned(api, wanted)
            elif wanted and not self.options.get("url"):
                name = node_names.resolve(api, wanted)
                api = one_node.reach(api, name, self.open_api) if name else api
            self._api = api
        return self._api

    @property
    def url(self):
        """Where requests go. This makes no request, so it also works while the node is down."""
        return (self._api or self.located[0]).url

    @property
    def wanted_node(self):
        """What -n says, unless it has already selected the node's own address."""
        return self.located[1]

    def open_api(self, url):
        """The API at another URL, as the same user."""
        return target.open_api(self.options, url, self.timeout)

    @property
    def node(self):
        """The name of the node that is asked."""
        if self._node is None:
            name = node_names.resolve(self.located[0], self.wanted_node) if self.wanted_node else None
            self._node = name if name and "@" in name else one_node.identify(self.api).name
        return self._node

    def member_name(self, word):
        """The member that a word such as rabbit@HOST means; the word itself if there is none."""
        if word.partition("@")[0] != node_names.DEFAULT_PREFIX:
            return word
        return node_names.member(word, node_names.members(self.api)) or (self.node if node_names.is_default(word) else word)

    def ask_any_node(self):
        """From now on, another node of the cluster than the named one is asked; for what is about a node that is down."""
        self._api = target.connect({name: value for name, value in self.options.items() if name != "node"}, self.timeout)

    def ask_named_node(self):
        """Sends all further requests to the node that -n names, even if --url leads to another one."""
        if self.wanted_node and self.options.get("url"):
            self._api = one_node.pin(*self.located, self.open_api)

    def node_or_url(self):
        """The same for lines above a result, which must not fail because nobody answers."""
        try:
            return self.node
        except Failure:
            return self.options.get("node") or self.url

    def option(self, name, otherwise=None):
        return self.options.get(name, otherwise)

    # What many commands ask

    def has_vhost(self, vhost=None):
        return self.api.find(path_of("vhosts", self.vhost if vhost is None else vhost)) is not None

    def has_user(self, user):
        return self.api.find(path_of("users", user)) is not None

    def is_ready(self):
        """(True, "") when the node serves clients, or is a working witness or standby node. Otherwise (False, why)."""
        for path in ("/health/ready", "/api/health/checks/ready-to-serve-clients", "/api/overview"):
            try:
                status, body = self.api.exchange("GET", path)
            except Unreachable as error:
                return False, error.text
            if status not in (404, 405):
                why = body.decode(errors="replace").strip() or f"status {status}"
                return (True, "") if is_healthy(status, body) else (False, why)
        return False, f"{self.api.url} is not a node's management API"

    def wait_for_start(self, question, progress=None):
        """Like wait(), but looks for the node again before each attempt: its local socket appears when it starts."""
        def located_again():
            self._located = self._api = self._node = None
            return question()
        return self.wait(located_again, progress)

    def wait(self, question, progress=None):
        """Asks until the answer is (True, ...), and gives the second half; a Failure after the time limit."""
        end = time.monotonic() + self.timeout
        while True:
            try:
                good, text = question()
            except (Unreachable, Refused, TimedOut) as error:
                good, text = False, error.text
            if good:
                if progress:
                    progress.end()
                return text
            if time.monotonic() >= end:
                if progress:
                    progress.end()
                raise TimedOut(text)
            if progress:
                progress.show(text.splitlines()[0] if text else "not ready yet")
            time.sleep(POLL_INTERVAL)
