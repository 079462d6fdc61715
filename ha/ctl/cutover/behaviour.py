"""Gives each vhost in Warren what RabbitMQ does by default: its consumer timeout, its queue type and its defaults of quorum queues."""

import re
import typing

from ..migrate.migrate_brokers import Broker, Item, Rabbit, key_of, setting_of
from ..migrate.migrate_findings import NOTE, Finding, about

DEFAULT_TIMEOUT_MS = 30 * 60 * 1000     # RabbitMQ's consumer_timeout
LONGEST_TIMEOUT_MS = 315_360_000_000    # Warren's
TIMEOUT, DEFAULTS, QUEUE_TYPE = "consumer_timeout", "rabbitmq_defaults", "default_queue_type"   # members of a vhost


class Behaviour(typing.NamedTuple):
    """What RabbitMQ does where nothing else is set."""

    timeout_ms: int | None  # 0 for none, and None if RabbitMQ does not report it
    defaults: str           # as in quorum_queue.rabbitmq_defaults
    queue_type: str


def settings_of(rabbit: Rabbit) -> dict[str, str]:
    """Returns the numbers and atoms of RabbitMQ's core configuration. Older versions do not report it."""
    status, body = rabbit.api.exchange("GET", "/api/config/effective")
    return parse_settings(bytes(body).decode(errors="replace")) if status == 200 else {}


def parse_settings(text: str) -> dict[str, str]:
    """`text` is an Erlang term with a list of settings for each application. Those inside a setting are indented further."""
    section = re.search(r"^[ \[]\{rabbit,.*?(?=^ \{|\Z)", text, re.MULTILINE | re.DOTALL)
    found = re.findall(r"^([^\n]*?[ \[])\{(\w+),\s*(\w+)\}", section[0], re.MULTILINE) if section else []
    depth = min((len(before) for before, _, _ in found), default=0)
    return {name: value for before, name, value in found if len(before) == depth}


def behaviour_of(rabbit: Rabbit) -> Behaviour:
    overview = rabbit.api.get("/api/overview")
    version = tuple(map(int, re.findall(r"\d+", overview["rabbitmq_version"])[:2]))
    return Behaviour(_timeout_ms(rabbit), "3.13" if version < (4, 0) else "4.2" if version < (4, 3) else "4.3",
                     _queue_type(overview) or "classic")


def _timeout_ms(rabbit: Rabbit) -> int | None:
    """From version 3.12, a consumer shows the node's timeout if its queue has none of its own."""
    if settings := settings_of(rabbit):
        shown = [settings.get(TIMEOUT, "undefined")]
    else:
        consumers = [one for one in rabbit.consumers() if TIMEOUT in one]
        queues = rabbit.queues() if consumers else {}
        shown = [str(one[TIMEOUT]) for one in consumers if setting_of(queues.get(key_of(one["queue"]), {}), "consumer-timeout") is None]
    return (min(int(shown[0]), LONGEST_TIMEOUT_MS) if shown[0].isdigit() else 0) if shown else None


def _queue_type(item: Item) -> str | None:
    given = item.get(QUEUE_TYPE) or (item.get("metadata") or {}).get(QUEUE_TYPE)
    return next((name for name in ("classic", "quorum", "stream") if name in str(given)), None)


def changes(behaviour: Behaviour, vhost: Item, present: Item, configuration: Item) -> Item:
    """Returns the members to set in Warren's vhost `present`, so that it behaves like RabbitMQ's `vhost`.

    If RabbitMQ does not report its timeout, one that the operator has given the vhost or Warren's `configuration` stays."""
    wanted: Item = {DEFAULTS: behaviour.defaults}
    if behaviour.timeout_ms is not None:
        wanted[TIMEOUT] = behaviour.timeout_ms
    elif TIMEOUT not in present and not int(configuration[TIMEOUT]):
        wanted[TIMEOUT] = DEFAULT_TIMEOUT_MS
    queue_type = _queue_type(vhost) or behaviour.queue_type
    if queue_type != (_queue_type(present) or _queue_type(configuration) or "classic"):
        wanted[QUEUE_TYPE] = queue_type
    return {name: value for name, value in wanted.items() if present.get(name) != value}


def carry_over(rabbit: Rabbit, warren: Broker, wanted: Item, present: Item) -> tuple[dict[str, Item], list[Finding]]:
    """Returns the members to set in each vhost. `wanted` has RabbitMQ's definitions, and `present` Warren's."""
    behaviour, configuration = behaviour_of(rabbit), warren.api.get("/api/config/effective")
    there = {vhost["name"]: vhost for vhost in present["vhosts"]}
    found = {one["name"]: changes(behaviour, one, there.get(one["name"], {}), configuration) for one in wanted["vhosts"]}
    timeouts = {name: {**there.get(name, {}), **members}.get(TIMEOUT, int(configuration[TIMEOUT])) for name, members in found.items()}
    text = ("these vhosts get RabbitMQ's consumer timeout" if behaviour.timeout_ms is not None else
            "RabbitMQ does not report its consumer timeout; if rabbitmq.conf has another than these vhosts get, run warrenctl "
            "update_vhost_metadata VHOST --consumer-timeout MS")
    return {name: members for name, members in found.items() if members}, [
        *about(NOTE, text, (f"'{name}' ({describe_timeout(timeout_ms)})" for name, timeout_ms in timeouts.items())),
        *about(NOTE, f"new quorum queues get the defaults of RabbitMQ {behaviour.defaults} in these vhosts, whatever "
                     "quorum_queue.rabbitmq_defaults says",
               (f"'{name}'" for name in found if behaviour.defaults != configuration["quorum_queue.rabbitmq_defaults"]))]


def left_behind(rabbit: Rabbit, warren: Broker) -> list[Finding]:
    """Names what changes on the way back, because only RabbitMQ's configuration file and its version decide it there."""
    behaviour, configuration = behaviour_of(rabbit), warren.api.get("/api/config/effective")
    vhosts = [one for one in warren.api.get("/api/vhosts") if warren.covers(one["name"])]
    there = {one["name"]: one for one in rabbit.api.get("/api/vhosts")}
    timeout_ms = DEFAULT_TIMEOUT_MS if behaviour.timeout_ms is None else behaviour.timeout_ms
    timeout = describe_timeout(timeout_ms) + (" by default" if behaviour.timeout_ms is None else "")
    return [
        *about(NOTE, f"these vhosts have another consumer timeout than RabbitMQ's, which is {timeout}",
               (f"'{one['name']}'" for one in vhosts if one.get(TIMEOUT, int(configuration[TIMEOUT])) != timeout_ms)),
        *about(NOTE, f"the quorum queues of these vhosts get the delivery limit and priorities of RabbitMQ {behaviour.defaults}",
               (f"'{one['name']}'" for one in vhosts
                if one.get(DEFAULTS, configuration["quorum_queue.rabbitmq_defaults"]) != behaviour.defaults)),
        *about(NOTE, "these vhosts have another default queue type on RabbitMQ",
               (f"'{one['name']}'" for one in vhosts if (_queue_type(one) or _queue_type(configuration) or "classic") !=
                (_queue_type(there.get(one["name"], one)) or behaviour.queue_type)))]


def describe_timeout(timeout_ms: int) -> str:
    return f"{timeout_ms} ms" if timeout_ms else "none"
