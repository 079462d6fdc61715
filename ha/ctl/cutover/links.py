"""Moves the vhosts' own shovels and federation upstreams, so that none runs on both brokers at once.

A link is written to the journal, stopped on the source, and later started on one of the brokers. Its record lasts until then.

A federated exchange has its backlog in a queue at the upstream, and the next link continues with that queue. Both brokers would
delete it when the upstream's definition is deleted, and RabbitMQ also when it is changed."""

import contextlib
import json
import pathlib
import time

from ..cli.outcome import Refused
from ..cli.private_file import write_private
from ..cli.state_folder import state_folder
from ..client.api import path_of
from ..migrate.migrate_brokers import Broker, Item, named
from ..migrate.migrate_state import COMPONENT, name_for
from . import link_plan
from .journal import Stopped
from .link_plan import SHOVEL, SUSPENDED, UPSTREAM, UPSTREAM_SET, identity, is_suspended, links_of
from .pair import Pair

RECORD = "link"             # The name of a link's record begins with it.
LIMITS = "limits of links"  # the record of the connection limits that _refuse_connections() has replaced
TRACKING_S = 0.5            # for RabbitMQ to list a connection that it has just admitted
START_ORDER = (UPSTREAM_SET, UPSTREAM, SHOVEL)  # A new set would restart the links of its upstreams.


def probe(pair: Pair) -> None:
    """Raises Stopped if RabbitMQ would refuse a link that returns to it. It has no dry run, and each release knows other keys."""
    links = [] if pair.is_forward else list(filter(link_plan.can_be_inert, links_of(pair.warren)))
    for link in links:
        copy = link_plan.inert(link_plan.translate(link, link_plan.Move(False, "")))
        try:
            _put(pair.rabbit, copy)
        except Refused as refused:
            if refused.status >= 500:
                raise
            raise Stopped(f"RabbitMQ refuses the {link_plan.label(link)}; change or delete it in Warren: {refused.text.strip()}") from None
        finally:
            _delete(pair.rabbit, copy)


def unmoved(pair: Pair) -> list[str]:
    """Describes the links that hand_over() has yet to start on the target, or to delete on the source."""
    links = [*(record[pair.source.title] for record in _saved(pair).values()), *links_of(pair.source)]
    return sorted({f"the {link_plan.label(one)} has not moved; warrenctl migrate finish moves it" for one in links})


def stop(pair: Pair) -> None:
    """Returns when no link runs on the source."""
    links = [one for one in links_of(pair.source) if not is_suspended(one)]
    if links:
        _save(pair, links)
    if upstreams := [one for one in links if one["component"] == UPSTREAM]:
        (_suspend_on_rabbitmq if pair.is_forward else _delete_in_warren)(pair, upstreams)
    restore_limits(pair)
    shovels = [one for one in links if one["component"] == SHOVEL]
    for shovel in shovels:
        _delete(pair.source, shovel)
    if shovels and not pair.is_forward:     # RabbitMQ replies to the deletion only when the shovel has stopped.
        pair.wait(lambda: [*(f"the shovel '{one['name']}' is stopping" for one in pair.warren.listing("/api/shovels")
                             if one.get("type") != "static"),
                           *(f"queue {named(key)} is being deleted with its shovel" for key in pair.warren.queues()
                             if link_plan.is_own_queue(key, shovels))])


def hand_over(pair: Pair) -> None:
    """Starts the links on the target, and deletes what is left of them on the source. An import there can have restored them."""
    stop(pair)
    if saved := _saved(pair):
        _start(pair, pair.target, saved)
        for link in sorted(links_of(pair.source), key=lambda one: -START_ORDER.index(one["component"])):
            _delete(pair.source, link)
        _forget(pair, saved)


def start_on_target(pair: Pair) -> None:
    """The part of hand_over() that needs no source. The step `close` has stopped the links there."""
    if saved := _saved(pair):
        _start(pair, pair.target, saved)
        _forget(pair, saved)


def restart(pair: Pair) -> None:
    """Starts the stopped links on the source: after an abort, or before the reversal of a cut-over that has not handed them over."""
    restore_limits(pair)
    if saved := _saved(pair):
        _start(pair, pair.source, saved)
        _forget(pair, saved)


def restore_limits(pair: Pair) -> None:
    """Ends _refuse_connections(), also that of an interrupted command."""
    if (limits := pair.store.read(LIMITS)) is None:
        return
    for vhost, limit in limits["of"]:
        path = path_of("vhost-limits", vhost, "max-connections")
        if limit is None:
            pair.rabbit.api.find_and_delete(path)
        else:
            pair.rabbit.api.put(path, {"value": limit})
    pair.store.delete(LIMITS, COMPONENT)


# --- stopping federation ---

def _suspend_on_rabbitmq(pair: Pair, upstreams: list[Item]) -> None:
    """RabbitMQ keeps the upstream's queue only if the link fails, so this closes its local connection, and refuses the next one.

    The upstream is then changed instead of deleted. Otherwise RabbitMQ would forget which of its two exchanges there is bound, and
    after an abort it would miss messages while it declares that one again."""
    vhosts = {one["vhost"] for one in upstreams}
    rabbit = Broker(pair.rabbit.title, pair.rabbit.api, sorted(vhosts))

    def running() -> list[str]:
        """The listing of connections can lack a new one, and the status lacks that of a link that is starting."""
        links = [one for one in rabbit.listing("/api/federation-links") if one["status"] == "running"]
        names = {one["name"] for one in rabbit.listing("/api/connections?disable_stats=true") if one["user"] == link_plan.LOCAL_USER}
        for name in names | {one["local_connection"] for one in links if one.get("local_connection")}:
            rabbit.api.find_and_delete(path_of("connections", name) + "?disable_stats=true")
        return [*(f"a link of upstream {named((one['vhost'], one['upstream']))} is stopping" for one in links),
                *(f"RabbitMQ is closing the connection {name} of a link" for name in sorted(names))]

    _refuse_connections(pair, vhosts)
    running()
    time.sleep(TRACKING_S)
    pair.wait(running)
    for upstream in upstreams:
        _put(pair.rabbit, {**upstream, "value": {**upstream["value"], **SUSPENDED}})


def _refuse_connections(pair: Pair, vhosts: set[str]) -> None:
    restore_limits(pair)
    limits = {one["vhost"]: (one["value"] or {}).get("max-connections") for one in pair.rabbit.listing("/api/vhost-limits")}
    pair.store.write({LIMITS: {"of": [[vhost, limits.get(vhost)] for vhost in sorted(vhosts)]}})
    for vhost in vhosts:
        pair.rabbit.api.put(path_of("vhost-limits", vhost, "max-connections"), {"value": 0})


def _delete_in_warren(pair: Pair, upstreams: list[Item]) -> None:
    def links(is_awaited: bool) -> list[str]:
        return [f"a link of upstream {named((one['vhost'], one['upstream']))} is stopping"
                for one in pair.warren.listing("/api/federation-links") if is_awaited or one.get("resource_cleanup_mode") == "default"]

    for upstream in upstreams:
        _put(pair.warren, {**upstream, "value": {**upstream["value"], "resource-cleanup-mode": "never"}})
    pair.wait(lambda: links(False))
    for upstream in upstreams:
        _delete(pair.warren, upstream)
    pair.wait(lambda: links(True))


# --- definitions and their records ---

def _save(pair: Pair, links: list[Item]) -> None:
    """A record has the link's parameter for each broker. The first record counts, because stopping a link changes its definition."""
    move, known = link_plan.move_of(pair.source, pair.rabbit), pair.store.listing()
    records = {name_for(RECORD, *identity(one)): {pair.source.title: one, pair.target.title: link_plan.translate(one, move)}
               for one in links}
    pair.store.write({name: record for name, record in records.items() if name not in known})
    with contextlib.suppress(OSError):  # With this file, the operator can restore the links without the journal.
        _copy_path(pair).parent.mkdir(parents=True, exist_ok=True)
        write_private(_copy_path(pair), json.dumps({"parameters": [one[pair.source.title] for one in _saved(pair).values()]}))


def _start(pair: Pair, broker: Broker, saved: dict[str, Item]) -> None:
    """A link that the broker has stays, because RabbitMQ would restart it and delete its backlog. Warren's may be half stopped."""
    is_restored = broker is pair.source and broker is pair.warren
    present = set() if is_restored else {identity(one) for one in links_of(broker) if not is_suspended(one)}
    for link in sorted((record[broker.title] for record in saved.values()), key=lambda one: START_ORDER.index(one["component"])):
        if identity(link) not in present:
            _put(broker, link)


def _put(broker: Broker, link: Item) -> None:
    """An import needs no permissions in the link's vhosts, and keeps its owner."""
    broker.api.post("/api/definitions", {"parameters": [link]})


def _delete(broker: Broker, link: Item) -> None:
    broker.api.find_and_delete(path_of("parameters", *identity(link)))


def _saved(pair: Pair) -> dict[str, Item]:
    """Leaves out the vhosts of an earlier cut-over. It reads each record by itself, because a listing hides the passwords."""
    return {name: pair.store.read(name) for name, record in pair.store.listing().items()
            if name.startswith(f"{RECORD} ") and pair.source.covers(record[pair.source.title]["vhost"])}


def _forget(pair: Pair, saved: dict[str, Item]) -> None:
    for name in saved:
        pair.store.delete(name, COMPONENT)
    with contextlib.suppress(OSError):
        _copy_path(pair).unlink()


def _copy_path(pair: Pair) -> pathlib.Path:
    return pathlib.Path(state_folder("cutover"), f"{name_for('links', str(pair.journal.state['cluster_id'])).replace(' ', '-')}.json")
