/* The keys of AMQP 0-9-1 and of queues. */
{"heartbeat", KEY_INTEGER, AT(heartbeat), "60", 0, 65535,
 "The heartbeat timeout that the node proposes to clients, in seconds. 0 proposes no heartbeats.",
 .section = "AMQP"},
{"frame_max", KEY_INTEGER, AT(frame_max), "131072", 4096, 248 << 10,
 "The maximum AMQP frame size that the node proposes to clients, in bytes. For 0 or a value above the range, the "
 "node logs a warning and uses the maximum.",
 .clamped = true},
{"channel_max", KEY_INTEGER, AT(channel_max), "2047", 0, 65535,
 "The maximum number of channels per connection. 0 means 65535 channels."},
{"max_message_size", KEY_INTEGER, AT(max_message_size), "134217728", 1, 536870912,
 "The maximum size of a message body, in bytes. A larger message closes the channel with reply code 406."},
{"throttle_large_messages", KEY_BOOLEAN, AT(throttle_large_messages), "true", 0, 0,
 "Slow down messages larger than 1 MiB, and consumers that catch up on a stream, while small messages are being "
 "published, so that the latency of small messages stays low."},
{"handshake_timeout", KEY_INTEGER, AT(handshake_timeout_ms), "10000", 100, 600000,
 "The time that a client has to complete the connection handshake, in milliseconds.", .infinite = true},
{"publish_timeout_ms", KEY_INTEGER, AT(publish_timeout_ms), "10000", 100, 600000,
 "How long a publish or a declaration waits for a quorum, in milliseconds. After the timeout the client receives "
 "an error, but the operation may still take effect."},
{"graceful_close_timeout_ms", KEY_INTEGER, AT(graceful_close_timeout_ms), "5000", 100, 600000,
 "How long a planned stop, a drain or an operator's close of a connection waits for clients to receive their pending "
 "confirms, in milliseconds. It applies to all protocols."},
{"consumer_timeout", KEY_INTEGER, AT(consumer_timeout_ms), "0", 0, INT64_C(315360000000),
 "The delivery acknowledgement timeout, in milliseconds. A consumer that leaves a message unacknowledged for "
 "longer is cancelled. 0 disables the timeout."},
{"consumer_disconnected_timeout", KEY_INTEGER, AT(consumer_disconnected_timeout_ms), "0", 0, INT64_C(315360000000),
 "How long the cluster waits after losing its connections to a node before it requeues the unacknowledged "
 "messages of that node's consumers, in milliseconds. They are requeued after cluster.node_timeout_ms at the "
 "latest; 0 applies only that timeout."},
{"queue_leader_locator", KEY_TEXT, AT(queue_leader_locator), "balanced", 0, 0,
 "How a new queue is assigned to a Raft group, unless a queue argument or a policy specifies it. `client-local` "
 "selects a group that the declaring node leads, if there is one. Every other value selects the group with the "
 "fewest queues.",
 .choices = "balanced|client-local|least-leaders|min-masters|random"},
{"default_queue_type", KEY_TEXT, AT(default_queue_type), "", 0, 0,
 "The x-queue-type of a new queue if neither the declaration nor the virtual host specifies one. Classic and "
 "quorum queues have the same features; the type decides what listings show, which policies match, and whether "
 "`quorum_queue.rabbitmq_defaults` applies.",
 .choices = "classic|quorum", .example = "quorum"},
{"quorum_queue.rabbitmq_defaults", KEY_TEXT, AT(queue_defaults), "3.13", 0, 0,
 "The RabbitMQ version whose defaults new quorum queues get. With `4.2` (also for 4.0 and 4.1) or `4.3`, they have "
 "priorities and a delivery limit of 20. Existing queues do not change.",
 .choices = "3.13|4.2|4.3", .example = "4.2"},
{"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", KEY_BOOLEAN, AT(relaxed_redeclare), "true", 0,
 0,
 "Allow a queue to be redeclared with a different x-queue-type, x-queue-mode or x-queue-version. With `false`, "
 "such a declaration fails with reply code 406. Redeclaring a stream as a queue, or a queue as a stream, always "
 "fails."},
{"initial_frame_max", KEY_INTEGER, AT(initial_frame_max), "4096", 4096, 248 << 10,
 "The maximum frame size before frame_max has been negotiated, in bytes. Increase it if clients use very long "
 "credentials. With the `oauth2` backend, the default is 65536.",
 .clamped = true},
{"quorum_queue.member_placement_tag", KEY_TEXT, AT(placement_tag), "", 0, 0,
 "The name of a node tag (node_tags.NAME). The replicas of all Raft groups are spread across the values of this "
 "tag instead of node.zone.",
 .example = "az"},
