"""Reads a listing of the API in one request, and decodes one item at a time.

Numbered pages are of no use here: they shift when objects come and go, and the node walks the whole listing for each.
"""

import codecs
import json
import typing

from ..cli import escape
from ..cli.call import Call
from ..cli.outcome import Refused

Item = dict[str, typing.Any]

# Every node knows all of these. Other objects are known only to the node that has them.
REPLICATED = ("queues", "exchanges", "bindings")


def items(call: Call, path: str, fields: typing.Iterable[str] = (), of_all_nodes: bool = True) -> typing.Iterator[Item]:
    """Yields each item once, with only these fields if any are given. A vhost that does not exist has no items.

    If a node's items are missing, and `of_all_nodes` is true, the command fails after it has shown its result.
    """
    columns = ",".join(dict.fromkeys(fields))
    try:
        headers, parts = call.api.get_in_parts(f"{path}?columns={columns}" if columns else path)
    except Refused as refused:
        if refused.status == 404 and path.count("/") > 2 and not call.has_vhost():
            return
        raise
    if of_all_nodes and path.split("/")[2] not in REPLICATED:
        call.omitted_nodes = headers.get("warren-omitted-nodes", call.omitted_nodes)
    for item in decode_array(parts):
        yield escape.marked(item)


def own_connections(call: Call) -> list[Item]:
    """Returns the names of the target node's connections."""
    node = call.node
    return [found for found in items(call, "/api/connections", ("name", "node"), of_all_nodes=False) if found["node"] == node]


def decode_array(parts: typing.Iterable[bytes]) -> typing.Iterator[Item]:
    """Yields the objects of a JSON array whose text is cut anywhere. Raises ValueError unless the text is whole and valid."""
    utf8, decoder = codecs.getincrementaldecoder("utf-8")(), json.JSONDecoder()
    text, separator = "", "["
    for part in parts:
        text += utf8.decode(part)
        at = 0
        while text.startswith(separator + "{", at):
            try:
                item, at = decoder.raw_decode(text, at + 1)
            except ValueError:
                break   # The rest of the object is in the next part.
            separator = ","
            yield item
        text = text[at:]
    yield from json.loads(text if separator == "[" else "[{}" + text)[separator != "[":]
