/* The keys of AMQP 0-9-1 and of queues. */
{"heartbeat", KEY_INTEGER, AT(heartbeat), "60", 0, 65535,
 "The heartbeat timeout that the node proposes to clients, in seconds. 0 proposes no heartbeats.",
 .section = "AMQP"},
{"frame_max", KEY_INTEGER, AT(frame_max), "131072", 4096, 248 << 10,
 "The maximum AMQP frame size that the node proposes, in bytes. 0 or a larger value means the maximum.",
 .clamped = true},
{"channel_max", KEY_INTEGER, AT(channel_max), "2047", 0, 65535,
 "The maximum number of channels per connection. 0 means 65535 channels."},
{"max_message_size", KEY_INTEGER, AT(max_message_size), "134217728", 1, 536870912,
 "The maximum size of a message body, in bytes. A larger one closes the channel with code 406."},
{"throttle_large_messages", KEY_BOOLEAN, AT(throttle_large_messages), "true", 0, 0,
 "Slow down messages above 1 MiB, and consumers that catch up on a stream, to keep the latency of small messages "
 "low."},
{"handshake_timeout", KEY_INTEGER, AT(handshake_timeout_ms), "10000", 100, 600000,
 "The time that a client has to complete the connection handshake, in milliseconds.", .infinite = true},
{"publish_timeout_ms", KEY_INTEGER, AT(publish_timeout_ms), "10000", 100, 600000,
 "How long a publish or a declaration waits for a quorum, in milliseconds. After the timeout the client receives "
 "an error, but the operation may still take effect."},
{"graceful_close_timeout_ms", KEY_INTEGER, AT(graceful_close_timeout_ms), "5000", 100, 600000,
 "How long a planned stop, a drain or an operator's close waits for clients to get their confirms, in "
 "milliseconds."},
{"consumer_timeout", KEY_INTEGER, AT(consumer_timeout_ms), "0", 0, INT64_C(315360000000),
 "How long a consumer may leave a message unacknowledged before it is cancelled, in milliseconds. 0 means no "
 "limit."},
{"consumer_disconnected_timeout", KEY_INTEGER, AT(consumer_disconnected_timeout_ms), "0", 0, INT64_C(315360000000),
 "How long the consumers of an unreachable node keep their unacknowledged messages, in milliseconds. With 0, and "
 "at most, it is cluster.node_timeout_ms."},
{"queue_leader_locator", KEY_TEXT, AT(queue_leader_locator), "balanced", 0, 0,
 "The default leader locator. `client-local` puts a new queue into a Raft group that the declaring node leads. "
 "Every other value selects the group with the fewest queues.",
 .choices = "balanced|client-local|least-leaders|min-masters|random"},
{"default_queue_type", KEY_TEXT, AT(default_queue_type), "", 0, 0,
 "The x-queue-type of a new queue if neither its declaration nor its virtual host has one.",
 .choices = "classic|quorum", .example = "quorum"},
{"quorum_queue.rabbitmq_defaults", KEY_TEXT, AT(queue_defaults), "3.13", 0, 0,
 "The RabbitMQ version whose [delivery limit and priorities](compatibility.md#quorum-queue-defaults) new quorum "
 "queues get.",
 .choices = "3.13|4.2|4.3", .example = "4.2"},
{"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", KEY_BOOLEAN, AT(relaxed_redeclare), "true", 0,
 0,
 "Allow a queue to be redeclared with another x-queue-type, x-queue-mode or x-queue-version, except as a stream."},
{"initial_frame_max", KEY_INTEGER, AT(initial_frame_max), "4096", 4096, 248 << 10,
 "The maximum frame size before negotiation, in bytes. Raise it for very long credentials. With the `oauth2` "
 "backend, the default is 65536.",
 .clamped = true},
{"quorum_queue.member_placement_tag", KEY_TEXT, AT(placement_tag), "", 0, 0,
 "The name of a node tag across whose values all replicas are spread, instead of node.zone.",
 .example = "az"},
