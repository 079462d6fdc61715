"""Kafka's topics, with their sizes and the health of their partitions."""

from ..cli import columns
from ..cli.call import Call
from ..cli.formatters import Rows
from ..client.api import path_of, quote
from ..commands import OWN, command
from ..queues.listing import SECTION, check_columns
from .kafka_groups import column_help
from .mqtt_state import rows_of

TOPIC_DEFAULT = ["name", "partitions", "records", "bytes", "state"]
TOPIC = {name: columns.field() for name in (*TOPIC_DEFAULT, "under_replicated_partitions", "offline_partitions", "config")}


@command("list_kafka_topics", "[--vhost <vhost>] [--name <text>] [--no-table-headers] [<column> ...]",
         "Lists Kafka topics with their sizes and the health of their partitions", SECTION, OWN, words=(0, None), switches={"name": str},
         check=lambda call: check_columns(call, TOPIC), banner=lambda call: f"Listing Kafka topics for vhost {call.vhost} ...",
         details=[column_help(TOPIC), ("--name", "list only names that contain this text")],
         examples=[("list_kafka_topics name under_replicated_partitions", "find the topics that lack a replica")])
def list_kafka_topics(call: Call) -> Rows:
    found = call.api.get(f"{path_of('kafka', 'topics', call.vhost)}?name={quote(call.option('name', ''))}")
    return rows_of(call, TOPIC, TOPIC_DEFAULT, found)
