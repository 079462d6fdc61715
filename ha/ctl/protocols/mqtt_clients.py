"""list_mqtt_connections: the connections over MQTT and Web MQTT, with the column names of RabbitMQ's plugin."""

import typing

from ..cli import columns
from ..cli.call import Call
from ..cli.formatters import Rows
from ..cli.values import Atom, Term
from ..client.listings import items
from ..commands import CTL, command
from ..queues.listing import SECTION, check_columns

Found = dict[str, typing.Any]
DEFAULT = ("client_id", "conn_name")


def client_id(row: Found, _: str) -> typing.Any:
    return (row.get("client_properties") or {}).get("client_id", "")


def protocol(row: Found, _: str) -> typing.Any:
    """RabbitMQ prints "MQTT 3-1-1" as {'MQTT',{3,1,1}}."""
    name, _, version = row["protocol"].rpartition(" ")
    return Term(f"{{'{name}',{{{version.replace('-', ',')}}}}}") if version[:1].isdigit() else row["protocol"]


COLUMNS = {**columns.CONNECTION, "client_id": client_id, "conn_name": columns.field("name"), "protocol": protocol,
           "connection": columns.connection_pid, "connection_state": columns.field("state", Atom)}


@command("list_mqtt_connections", "[--no-table-headers] [--verbose] [<column> ...]", "Lists the MQTT and Web MQTT connections of all nodes",
         SECTION, (CTL,), words=(0, None), switches={"verbose": bool}, check=lambda call: check_columns(call, COLUMNS),
         banner=lambda call: "Listing MQTT connections ...",
         details=[("<column>", "must be one of " + ", ".join(sorted(COLUMNS))), ("--verbose", "show all columns")],
         examples=[("list_mqtt_connections client_id user protocol timeout", "show each client's user, MQTT version and keep-alive")])
def list_mqtt_connections(call: Call) -> Rows:
    shown = sorted(COLUMNS) if call.option("verbose") else check_columns(call, COLUMNS) or list(DEFAULT)
    found = (row for row in items(call, "/api/connections") if "MQTT" in row.get("protocol", "").split())
    return Rows(shown, [columns.row_of(COLUMNS, shown, row) for row in found], listing=True)
