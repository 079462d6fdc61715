"""Asks the node, before the first part of a large import, whether the parts can lose messages."""

import typing

from ..cli.outcome import Failure, Refused

CHECK = "/api/cluster/definitions/check?order_only=true"
TOO_LARGE = "the body has more than"        # the node's refusal of a request beyond management.http.max_body_size
UNSAFE = "the import could lose messages"   # See node/http/definitions/import_steps.c.


def fits(api: typing.Any, body: dict[str, typing.Any], query: str = "") -> bool:
    """Returns whether the body fits into one request. Fails if the node finds no safe order for it. Other refusals come
    from brokers without this check, and are left to the import."""
    try:
        api.post(CHECK + query, body)
    except Refused as refused:
        if UNSAFE in refused.text:
            raise Failure(f"{refused.text}\nNothing was imported") from None
        return TOO_LARGE not in refused.text
    return True


def check_bindings_first(api: typing.Any, policies: dict[str, typing.Any], queues: list[typing.Any]) -> None:
    """Fails unless the queues may be bound before the document with the policies is imported."""
    if fits(api, {**policies, "queues": queues}, "&bindings_first=true"):
        return
    if len(queues) < 2:
        raise Failure("the policies must change together, but do not fit into one request; "
                      "raise management.http.max_body_size\nNothing was imported")
    check_bindings_first(api, policies, queues[:len(queues) // 2])
    check_bindings_first(api, policies, queues[len(queues) // 2:])
