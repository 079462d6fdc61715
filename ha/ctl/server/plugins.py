"""rabbitmq-plugins. Warren's features are built in and always on, so they count as implicitly enabled.

Enabling one adds it to the node's enabled_plugins, which deployment tools compare, and opens its default port.
A plugin whose port is closed does not count as enabled, because Puppet and Chef would then never enable it.
"""

import re

from ..cli.call import Call
from ..cli.formatters import Message, Report
from ..cli.outcome import SOFTWARE, BadUsage, Failure
from ..client import facts
from ..commands import CTL, PLUGINS, command
from .plugin_list import Change, PluginList, warn

SECTION = "Plugin Management"
MONITORING = "Monitoring, observability and health checks"
EVENT_EXCHANGE = "rabbitmq_event_exchange"    # the one feature that is switched on and off, for the whole cluster
# The same names as in config/plugins.c.
BUILT_IN = {
    "rabbitmq_amqp1_0": "AMQP 1.0",
    "rabbitmq_auth_backend_cache": "Cache for the HTTP authentication backend",
    "rabbitmq_auth_backend_http": "HTTP authentication backend",
    "rabbitmq_auth_backend_ldap": "LDAP authentication backend",
    "rabbitmq_auth_backend_oauth2": "OAuth 2 authentication backend",
    "rabbitmq_auth_mechanism_ssl": "Login by client certificate (EXTERNAL)",
    "rabbitmq_consistent_hash_exchange": "Exchange type x-consistent-hash",
    "rabbitmq_delayed_message_exchange": "Exchange type x-delayed-message",
    EVENT_EXCHANGE: "The exchange amq.rabbitmq.event",
    "rabbitmq_federation": "Federation of exchanges and queues",
    "rabbitmq_federation_management": "Federation links in the management API",
    "rabbitmq_federation_prometheus": "Metrics of federation links",
    "rabbitmq_management": "Management API and page",
    "rabbitmq_management_agent": "Metrics of a node for the management API",
    "rabbitmq_message_deduplication": "Message deduplication",
    "rabbitmq_mqtt": "MQTT",
    "rabbitmq_peer_discovery_common": "Peer discovery",
    "rabbitmq_peer_discovery_k8s": "Peer discovery on Kubernetes",
    "rabbitmq_prometheus": "Metrics for Prometheus",
    "rabbitmq_random_exchange": "Exchange type x-random",
    "rabbitmq_recent_history_exchange": "Exchange type x-recent-history",
    "rabbitmq_sharding": "Exchange type x-modulus-hash",
    "rabbitmq_shovel": "Shovels",
    "rabbitmq_shovel_management": "Shovels in the management API",
    "rabbitmq_shovel_prometheus": "Metrics of shovels",
    "rabbitmq_stomp": "STOMP",
    "rabbitmq_stream": "The stream protocol",
    "rabbitmq_stream_management": "Stream connections in the management API",
    "rabbitmq_web_amqp": "AMQP 1.0 over WebSocket",
    "rabbitmq_web_dispatch": "HTTP server",
    "rabbitmq_web_mqtt": "MQTT over WebSocket",
    "rabbitmq_web_stomp": "STOMP over WebSocket",
}
# The listeners that a plugin opens, as in config/plugins.c.
LISTENERS = {f"rabbitmq_{name}": set(protocols.split()) for name, protocols in {
    "federation_management": "http", "federation_prometheus": "http/prometheus", "management": "http", "mqtt": "mqtt",
    "prometheus": "http/prometheus", "shovel_management": "http", "shovel_prometheus": "http/prometheus", "stomp": "stomp",
    "stream": "stream", "stream_management": "stream http", "web_amqp": "http/web-amqp", "web_mqtt": "mqtt http/web-mqtt",
    "web_stomp": "stomp http/web-stomp"}.items()}
# RabbitMQ ships these, so playbooks enable them. They are kept in the list, with a warning, and never run.
LACKING = frozenset(f"rabbitmq_{name}" for name in (
    "auth_backend_internal_loopback aws jms_topic_exchange peer_discovery_aws "
    "peer_discovery_consul peer_discovery_etcd top tracing trust_store web_mqtt_examples web_stomp_examples").split())
SWITCHES = {"enabled": bool, "implicitly-enabled": bool, "minimal": bool, "verbose": bool, "output": str, "online": bool}
LETTERS = {"E": "enabled", "e": "implicitly-enabled", "m": "minimal", "v": "verbose", "o": "output"}
WHERE = {"offline": bool, "online": bool, "all": bool}


class State:
    """The plugins of one node, as far as Warren has their features."""

    def __init__(self, call: Call) -> None:
        self.saved = PluginList(call)
        reported = facts.plugins_of(facts.node_of(call)) if self.saved.running else []
        self.has_event_exchange = EVENT_EXCHANGE in reported
        self.available = sorted({*BUILT_IN, *reported})
        self.explicit = set(self.saved.names)
        if self.has_event_exchange:
            self.explicit.add(EVENT_EXCHANGE)
        events_on = self.has_event_exchange if self.saved.running else EVENT_EXCHANGE in self.explicit
        listeners = facts.listeners_of(call, call.node) if self.saved.running else []
        protocols = {listener["protocol"].replace("https", "http").removesuffix("/ssl") for listener in listeners}
        protocols.update(*(LISTENERS.get(name, ()) for name in self.explicit))
        self.enabled = [name for name in self.available
                        if (name != EVENT_EXCHANGE or events_on) and protocols.issuperset(LISTENERS.get(name, ()))]

    def kind(self, name: str) -> str:
        """RabbitMQ's word for the state of a plugin."""
        return "enabled" if name in self.explicit else "implicit" if name in self.enabled else "not_enabled"


def warn_of_lacking(state: State, names: list[str]) -> None:
    """Names each of these plugins whose feature Warren does not have."""
    for name in names:
        if name not in state.available:
            warn(f"{state.saved.path}: the plugin {name} is not available in Warren and is ignored")


def shown_plugins(call: Call, state: State) -> list[str]:
    """Applies the pattern and the switches of `list`."""
    try:
        pattern = re.compile(call.words[0] if call.words else "")
    except re.error as error:
        raise BadUsage(f"the pattern is not a regular expression: {error}") from None
    kinds = ("enabled", "implicit") if call.option("implicitly-enabled") else ("enabled",) if call.option("enabled") else None
    return [name for name in sorted({*state.available, *state.explicit})
            if pattern.search(name) and (kinds is None or state.kind(name) in kinds)]


@command("list", "[pattern] [--verbose] [--minimal] [--enabled] [--implicitly-enabled]", "Lists plugins and their state", SECTION,
         (PLUGINS,), words=(0, 1), switches=SWITCHES, letters=LETTERS,
         banner=lambda call: f'Listing plugins with pattern "{call.words[0] if call.words else ".*"}" ...',
         examples=[("list", "list all built-in plugins"), ("list -E -m -q", "print only the names of explicitly enabled plugins")])
def list_plugins(call: Call) -> Report:
    if call.option("output"):
        call.formatter = call.option("output")
    state = State(call)
    running, names = state.saved.running, shown_plugins(call, state)
    warn_of_lacking(state, state.saved.names)
    version = (call.api.get("/api/overview").get("product_version") or "") if running else ""
    plugins = [{"enabled": state.kind(name), "name": name, "running": running and name in state.enabled, "running_version": version,
                "version": version} for name in names]
    data = {"format": "minimal" if call.option("minimal") else "normal", "status": "running" if running else "node_down",
            "plugins": plugins}
    if call.option("minimal"):
        return Report("\n".join(names), data)
    width = max(map(len, names), default=0)
    status = f"* = running on {call.node}" if running else f"[failed to contact {call.node_or_url()} - status not shown]"
    lines = [" Configured: E = explicitly enabled; e = implicitly enabled", f" | Status: {status}", " |/"]
    for name, plugin in zip(names, plugins):
        mark = {"enabled": "E", "implicit": "e"}.get(state.kind(name), " ") + ("*" if plugin["running"] else " ")
        if call.option("verbose"):
            lines += [f"[{mark}] {name}", f"     Version:     \t{version}", f"     Description: \t{BUILT_IN.get(name, '')}"]
        else:
            lines.append(f"[{mark}] {name:<{width}} {version}")
    return Report("\n".join(lines), data)


def named(call: Call) -> list[str]:
    """The plugins on the command line. --all leaves out the event exchange, which affects the whole cluster."""
    if call.option("all"):
        return [name for name in BUILT_IN if name != EVENT_EXCHANGE]
    if not call.words and call.command.name != "set":
        raise BadUsage("not enough arguments.")
    return list(dict.fromkeys(call.words))


def listed(title: str, names: list[str]) -> list[str]:
    """Nothing if there are no names."""
    return [title, *[f"  {name}" for name in names]] if names else []


def banner(call: Call) -> str:
    """The first lines of enable, disable and set."""
    verb = "Disabling" if call.command.name == "disable" else "Enabling"
    return "\n".join([f"{verb} plugins on node {call.node_or_url()}:", *named(call)])


def refuse_unknown(call: Call, state: State) -> None:
    """As in RabbitMQ, a misspelled name fails. A node that keeps no list cannot record a plugin that it lacks."""
    known = {*state.available, *state.explicit, *(LACKING if state.saved.path else ())}
    unknown = [name for name in named(call) if name not in known]
    if unknown:
        warn(f"not available in Warren: {', '.join(unknown)}. 'rabbitmq-plugins list' shows the built-in plugins")
        raise Failure(f"{{:plugins_not_found, [{', '.join(f':{name}' for name in unknown)}]}}", SOFTWARE)


def apply(call: Call, state: State, change: Change) -> Message:
    """Changes the list, switches the event exchange if the command concerns it, and describes the result."""
    online = state.saved.running and not call.option("offline")
    after = set(change(sorted(state.explicit)))
    wants_events = EVENT_EXCHANGE in after

    def for_file(names: list[str]) -> list[str]:
        # The cluster remembers the event exchange. In one node's file it would come back at that node's next start.
        return [name for name in change(names) if name != EVENT_EXCHANGE or name in names or not online]

    state.saved.change(for_file)
    warn_of_lacking(state, sorted(after))
    concerns_events = EVENT_EXCHANGE in named(call) or call.command.name == "set"
    switched = online and concerns_events and wants_events != state.has_event_exchange
    if switched:
        call.api.call("PUT" if wants_events else "DELETE", "/api/cluster/event-exchange")
    started = sorted(after.intersection(state.available) - state.explicit | ({EVENT_EXCHANGE} if switched and wants_events else set()))
    stopped = sorted(state.explicit - after)
    lines = [*listed("The following plugins have been configured:", sorted(after)),
             f"Applying plugin configuration to {call.node_or_url()}...",
             *listed("The following plugins have been enabled:", started), *listed("The following plugins have been disabled:", stopped)]
    if not started and after == state.explicit:
        return Message("\n".join([*lines, "Plugin configuration unchanged."]), "message")
    counts = " and ".join(f"{verb} {len(names)} plugins" for verb, names in (("stopped", stopped), ("started", started)) if names)
    counts = counts or "started 0 plugins"
    lines += ["", f"{counts}." if online else f"set {len(after)} plugins.\nOffline change; changes will take effect at broker restart."]
    if online and set(stopped).intersection(state.available) - {EVENT_EXCHANGE}:
        lines.append("Built-in features remain available. A port that a disabled plugin opened closes when the node restarts.")
    return Message("\n".join(lines), "message")


@command("enable", "<plugin1> [ <plugin2>] | --all [--offline] [--online]", "Enables one or more plugins", SECTION, (PLUGINS,),
         words=(0, None), switches=WHERE, check=named, banner=banner,
         examples=[("enable rabbitmq_stream", "open port 5552, unless the node already has a stream listener")])
def enable(call: Call) -> Message:
    state = State(call)
    refuse_unknown(call, state)
    return apply(call, state, lambda names: list(dict.fromkeys([*names, *named(call)])))


@command("disable", "<plugin1> [ <plugin2>] | --all [--offline] [--online]", "Disables one or more plugins", SECTION, (PLUGINS,),
         words=(0, None), switches=WHERE, check=named, banner=banner)
def disable(call: Call) -> Message:
    return apply(call, State(call), lambda names: [name for name in names if name not in named(call)])


@command("set", "[<plugin1> <plugin2> ...] [--offline] [--online]", "Enables one or more plugins, disables the rest", SECTION, (PLUGINS,),
         words=(0, None), switches=WHERE, check=named, banner=banner)
def set_plugins(call: Call) -> Message:
    state = State(call)
    refuse_unknown(call, state)
    return apply(call, state, lambda _: named(call))


def subject(names: list[str]) -> str:
    """For example "plugins a, b are"."""
    return f"plugins {', '.join(names)} are" if len(names) > 1 else f"plugin {names[0]} is"


@command("is_enabled", "<plugin1> [ <plugin2>]",
         "Health check that exits with a non-zero code if provided plugins are not enabled on target node", MONITORING, (PLUGINS, CTL),
         words=(1, None), switches=WHERE, banner=lambda call: f"Asking node {call.node_or_url()} if {subject(call.words)} enabled...")
def is_enabled(call: Call) -> Message:
    if not call.option("offline"):
        call.options["online"] = True   # A health check fails if the node is down.
    enabled = State(call).enabled
    missing = [name for name in call.words if name not in enabled]
    if missing:
        raise Failure(f"P{subject(missing)[1:]} not enabled on node {call.node_or_url()}. "
                      f"Enabled plugins and dependencies: {', '.join(enabled)}")
    return Message(f"P{subject(call.words)[1:]} enabled on node {call.node_or_url()}", "message")


@command("directories", "", "Displays the path of the enabled plugins file", MONITORING, (PLUGINS,), switches=WHERE,
         banner=lambda call: f"Listing plugin directories used by node {call.node_or_url()}")
def directories(call: Call) -> Report:
    path = PluginList(call).path
    return Report(f"Plugin archives directory: (none)\nPlugin expansion directory: (none)\nEnabled plugins file: {path}",
                  {"enabled_plugins_file": path, "plugins_dir": "", "plugins_expand_dir": ""})
