"""A large backlog of delayed messages waits on disk."""

import kit
from http_api import Api
from test_damaged_files import fill
from test_forwarding import declare_delayed_exchange, wait_for_messages

RELEASED_MAX = 32768
WAITING = 20000  # More than a Raft group keeps outside sorted runs.


def test_due_messages_wait_on_disk_for_a_full_queue():
    """The excess stays in its exchange through a crash, holds up no other exchange, and arrives once and in order"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1, "checkpoint.log_bytes": "256KiB"}) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        bodies = [b"%d" % number for number in range(1 + RELEASED_MAX + WAITING)]
        kit.wait_for("the feature level", lambda: api.get("/cluster/members")["level"] >= 14)
        api.put("/policies/%2F/full", {"pattern": "^mail$", "definition": {"max-length": 1, "overflow": "reject-publish"}})
        with kit.connected(node) as connection:
            declare_delayed_exchange(connection, "later", "mail")
            kit.publish(connection, "", bodies, "later", window=2000, headers={"x-delay": 1})
        fill(cluster, "queue", [b"other"])  # It causes checkpoints.
        kit.wait_for("an index on disk", lambda: kit.metric(node, "rabbitmq_queue_index_write_ops_total"))
        kit.kill(node)
        kit.start(cluster, node)
        with kit.connected(node) as connection:
            declare_delayed_exchange(connection, "soon", "calls")
            kit.publish(connection, "", [b"call"], "soon", headers={"x-delay": 1})
            wait_for_messages(connection, "calls", 1)
            kit.wait_for("the excess waits", lambda: 0 <= WAITING - kit.metric(node, "warren_messages_postponed") <= 1)
            api.delete("/policies/%2F/full")
            assert [message.body for message in kit.consume(connection, "mail", len(bodies))] == bodies, "the messages"
            assert kit.get(connection, "mail") is None, "a duplicate"
