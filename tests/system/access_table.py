"""Who may do what: the one table of access cases. test_access.py runs it against every listener.

A case is a user of USERS and a row of TABLE. The row names the users who are allowed; all others must be refused. A row has one
form of its operation for each protocol that can express it. Every route of node/http/route_table.c needs a row.

The same rows show that nobody learns anything of another tenant (second_tenant.py).

Over HTTP a user without a tag is always refused. Names in braces are filled in from NAMES.
"""

import typing

TEAM, OTHER, NOTHING = r"^(team|mqtt-subscription-team|amq\.default$|amq\.rabbitmq\.)", "^other", "^$"


class User(typing.NamedTuple):
    tags: str
    permissions: tuple[str, str, str] | None    # configure, write, read in the vhost "shop"


USERS = {
    "client": User("", (TEAM, TEAM, TEAM)),
    "manager": User("management", (TEAM, TEAM, TEAM)),
    "watcher": User("monitoring", (TEAM, TEAM, TEAM)),
    "maker": User("policymaker", (TEAM, TEAM, TEAM)),
    "admin": User("administrator", (TEAM, TEAM, TEAM)),
    "configurer": User("policymaker", (TEAM, NOTHING, NOTHING)),
    "writer": User("policymaker", (NOTHING, TEAM, NOTHING)),
    "reader": User("policymaker", (NOTHING, NOTHING, TEAM)),
    "neighbour": User("administrator", (OTHER, OTHER, OTHER)),
    "outsider": User("policymaker", None),
}

# By tag.
EVERYBODY = frozenset(USERS)
ADMINISTRATORS = frozenset({"admin", "neighbour"})
MONITORS = ADMINISTRATORS | {"watcher"}
POLICYMAKERS = ADMINISTRATORS | {"maker", "configurer", "writer", "reader", "outsider"}
# By permission on the objects of the team.
MEMBERS = EVERYBODY - {"outsider"}
FULL = frozenset({"client", "manager", "watcher", "maker", "admin"})
CONFIGURE, WRITE, READ = FULL | {"configurer"}, FULL | {"writer"}, FULL | {"reader"}

NAMES = {"v": "shop", "q": "team.queue", "s": "team.stream", "x": "team.exchange", "super": "team.super"}
DEFINITIONS = {
    "queues": [{"name": "team.queue"}, {"name": "team.target"}, {"name": "other.queue"},
               {"name": "team.stream", "arguments": {"x-queue-type": "stream"}}],
    "exchanges": [{"name": "team.exchange", "type": "direct"}, {"name": "team.topic", "type": "topic"}],
    "bindings": [{"source": "team.exchange", "destination": "team.queue", "destination_type": "queue", "routing_key": "k"}],
}


class Row(typing.NamedTuple):
    allowed: frozenset[str]
    http: str = ""                                      # method and path
    body: typing.Any = None
    amqp: tuple[str, dict[str, typing.Any]] | None = None      # method and fields
    stream: tuple[str, str] | None = None               # command and stream
    stomp: tuple[str, dict[str, str]] | None = None     # command and headers
    amqp10: tuple[typing.Any, ...] | None = None        # "send" or "receive" and an address, or a management request
    mqtt: tuple[str, str] | None = None                 # an action and the beginning of the client ID; the exchange is team.topic
    kafka: tuple[typing.Any, ...] | None = None         # a method of kafka_requests.Connection, and its arguments
    succeeds: bool = True       # False: the request names nothing that exists, so that it changes nothing; it only must not be refused
    public: bool = False        # no login is needed


def routes(allowed: frozenset[str], text: str, public: bool = False) -> list[Row]:
    """Rows for routes that only look at tags and vhosts. `text` has paths, each list behind its methods."""
    rows, methods = [], [""]
    for word in text.split():
        if word[0] != "/":
            methods = word.split(",")
        else:
            rows += [Row(allowed, f"{method} {word}", succeeds=False, public=public) for method in methods]
    return rows


def shovel(source: dict[str, str], destination: dict[str, str]) -> dict[str, typing.Any]:
    remote = "amqp://127.0.0.1:1"
    return {"value": {"src-uri": remote, "src-queue": "any", "dest-uri": f"{remote}/other", "paused": True, **source, **destination}}


def policy(pattern: str, definition: dict[str, typing.Any]) -> dict[str, typing.Any]:
    return {"pattern": pattern, "apply-to": "queues", "definition": definition}


ACTIONS = "POST /api/queues/{v}/{q}/actions"
STREAM_ACTIONS = "POST /api/queues/{v}/{s}/actions"
GET = {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}
MESSAGE = {"routing_key": "k", "properties": {}, "payload": "x", "payload_encoding": "string"}
BINDING = {"queue": "{q}", "exchange": "{x}", "routing_key": "k"}
LOCAL = "amqp:///{v}"


def short(text: str) -> str:
    """Kafka's string, in hexadecimal."""
    return f"{len(text):04x}{text.encode().hex()}"


def compact(text: str) -> str:
    return f"{len(text) + 1:02x}{text.encode().hex()}"


ONE, GROUP, PRODUCER = "00000001", short("team.group"), short("team.transaction") + "0000000000000000 0000"
PARTITION = ONE + short("team.stream") + ONE + "00000000"
# The requests that other rows send, and those that concern only the client's own connection.
KAFKA_OTHERS = """Produce Fetch OffsetCommit CreateTopics DeleteTopics AlterConfigs
    ApiVersions SaslHandshake SaslAuthenticate ShareGroupHeartbeat""".split()
# Kafka's other requests, with their key, version and body. Each asks for everything, or concerns the team's objects.
KAFKA_REQUESTS = {
    "Metadata": (3, 1, "ffffffff"),
    "ListOffsets": (2, 1, "ffffffff 00000001" + short("team.stream") + "00000001 00000000 ffffffffffffffff"),
    "OffsetFetch": (9, 2, short("team.group") + "ffffffff"),
    "DescribeGroups": (15, 0, "00000001" + short("team.group")),
    "ListGroups": (16, 0, ""),
    "DescribeAcls": (29, 0, "01 ffff ffff ffff 01 01"),
    "DescribeConfigs": (32, 0, "00000001 02" + short("team.stream") + "ffffffff"),
    "DescribeLogDirs": (35, 0, "ffffffff"),
    "ListPartitionReassignments": (46, 0, "00 00000000 00 00"),
    "DescribeClientQuotas": (48, 0, "00000000 00"),
    "DescribeCluster": (60, 0, "00 00 00"),
    "DescribeProducers": (61, 0, "00 02" + compact("team.stream") + "02 00000000 00 00"),
    "DescribeTransactions": (65, 0, "00 02" + compact("team.transaction") + "00"),
    "ListTransactions": (66, 0, "00 01 01 00"),
    "ConsumerGroupDescribe": (69, 0, "00 02" + compact("team.group") + "00 00"),
    "ConsumerGroupHeartbeat": (68, 0, "00" + compact("team.group") + compact("none") + ONE + "00 00 ffffffff 00 00 00 00"),
    "FindCoordinator": (10, 0, GROUP),
    "JoinGroup": (11, 0, GROUP + "00002710" + short("none") + short("consumer") + ONE + short("range") + "00000000"),
    "Heartbeat": (12, 0, GROUP + ONE + short("none")),
    "LeaveGroup": (13, 0, GROUP + short("none")),
    "SyncGroup": (14, 0, GROUP + ONE + short("none") + "00000000"),
    "DeleteRecords": (21, 0, PARTITION + "0000000000000000 00002710"),
    "InitProducerId": (22, 0, short("team.transaction") + "00002710"),
    "AddPartitionsToTxn": (24, 0, PRODUCER + PARTITION),
    "AddOffsetsToTxn": (25, 0, PRODUCER + GROUP),
    "EndTxn": (26, 0, PRODUCER + "00"),
    "TxnOffsetCommit": (28, 0, short("team.transaction") + GROUP + "0000000000000000 0000" + PARTITION + "0000000000000000 ffff"),
    "CreateAcls": (30, 0, "00000000"),
    "DeleteAcls": (31, 0, "00000000"),
    "CreatePartitions": (37, 0, ONE + short("team.stream") + "00000002 ffffffff 00002710 01"),
    "DeleteGroups": (42, 0, ONE + GROUP),
    "IncrementalAlterConfigs": (44, 0, ONE + "02" + short("team.stream") + "00000000 01"),
    "OffsetDelete": (47, 0, GROUP + PARTITION),
}
# These requests of other protocols need no row. They concern only their own connection, or what a row's request has opened.
OWN_AMQP = """connection.* channel.* access.request basic.cancel* basic.ack basic.nack basic.reject basic.recover* basic.park
    confirm.select tx.*""".split()
OWN_STOMP = "ACK NACK UNSUBSCRIBE COMMIT ABORT DISCONNECT".split()
OWN_STREAM = """peer_properties sasl_* tune close heartbeat exchange_command_versions publish delete_publisher credit unsubscribe
    consumer_update""".split()
OWN_AMQP10 = "open begin flow disposition detach end close".split()
OWN_MQTT = "connack pub[ar]* pubcomp suback unsub* ping* disconnect auth".split()
# The performatives that the rows with a "send" or "receive" make.
AMQP10_IN_ROWS = ["attach", "transfer"]
# The commands of warrenctl that read. They run as the first tenant, and must show nothing of the second.
COMMANDS = [
    "browse_messages team.queue", "peek team.queue 1", "explain queue team.queue", "explain message team.exchange k", "trace k",
    "quorum_status team.queue", "stream_status team.stream", "list_stream_tracking team.stream", "list_user_permissions maker",
    "list_user_topic_permissions maker", "list_policies_that_match team.queue", "export_definitions -", "list_kafka_offsets team.group",
    "list_queue_settings team.queue",
    "list_kafka_members team.group", "list_stream_group_consumers --stream team.stream --reference team", "check_port_listener 1",
    "check_protocol_listener amqp", "list_user_limits --global", "list_vhost_limits --global",
    "check_for_quorum_queues_without_an_elected_leader .*", *"""
    alarms certificates check_alarms check_certificate_expiration check_data_integrity check_if_any_deprecated_features_are_used
    check_if_cluster_has_classic_queue_mirroring_policy check_if_degraded check_if_metadata_store_is_initialized
    check_if_metadata_store_is_initialized_with_data check_if_new_quorum_queue_replicas_have_finished_initial_sync
    check_if_node_is_in_service check_if_node_is_mirror_sync_critical check_if_node_is_quorum_critical check_local_alarms check_running
    check_secret_rotation check_virtual_hosts check_zone_loss cluster_status command_line_arguments coordinator_status discover_peers
    environment erlang_version federation_status has_reached_target_cluster_size is_booting is_running list list_bindings list_channels
    list_connections list_consumers list_damaged_messages list_damaged_replicas list_deprecated_features list_exchanges
    list_feature_flags list_global_parameters list_half_messages list_kafka_groups list_kafka_topics list_kafka_transactions
    list_link_cleanups list_mqtt_connections list_mqtt_sessions list_node_auth_attempt_stats list_operator_policies list_parameters
    list_permissions list_policies list_queues list_retained_messages list_stream_connections list_stream_consumer_groups
    list_stream_consumers list_stream_publishers list_topic_permissions list_unresponsive_queues list_users list_vhosts listeners
    log_location log_tail memory_breakdown memory_top message_size_stats message_totals metadata_store_status node_health_check ping
    placement doctor report search_messages server_version shovel_status status tls_versions""".split()]
# The other commands that ask a node. They change something, wait, write files, or are not supported. The rows of their routes cover them.
OTHER_COMMANDS = """
    apply plan
    abort_kafka_transaction activate_free_disk_space_monitoring activate_stream_consumer add_member add_replica add_super_stream add_user
    add_vhost archive authenticate_user await_online_nodes await_online_quorum_plus_one await_online_synchronized_mirror await_settled
    await_startup backup cancel_sync_queue change_cluster_node_type change_password check_port_connectivity clear_global_parameter
    clear_operator_policy clear_parameter clear_password clear_permissions clear_policy clear_preferred_leaders clear_topic_permissions
    clear_user_limits clear_vhost_limits close_all_connections close_all_user_connections close_connection consume_event_stream
    deactivate_free_disk_space_monitoring delete_kafka_group delete_member delete_messages delete_mqtt_session delete_queue delete_replica
    delete_retained_messages delete_shovel delete_stream_tracking delete_super_stream delete_user delete_vhost directories disable
    disable_auth_attempt_source_tracking disable_vhost_deletion_protection discard_damaged_messages download_message drain drain_zone drill
    enable enable_auth_attempt_source_tracking enable_feature_flag enable_vhost_deletion_protection erlang_cookie_hash erlang_cookie_sources
    eval eval_file exec explain_token export_messages force_boot force_checkpoint force_gc force_reset force_standalone_khepri_boot
    forget_cluster_node grow grow_to_count haproxy-config import_definitions import_messages is_enabled join_cluster leave_cluster
    log_tail_stream maybe_stuck migrate move_messages move_queue observer pause_queue post_upgrade purge_queue rebalance
    reclaim_quorum_memory reconcile_vhosts recover remote_shell remove_classic_queue_mirroring_from_policies rename_cluster_node
    cancel_delayed_message list_delayed_messages send_delayed_message clear_schedule list_schedules send_schedule set_schedule
    replace_message replay_messages reset reset_kafka_offsets reset_node_auth_attempt_metrics reset_offset reset_stats_db resolve_hostname
    restart_federation_link restart_shovel restart_stream restart_vhost restore resume_listeners resume_queue return_messages revive
    revive_zone rolling rotate_logs runtime_thread_stats schema_info scrub set set_aside set_cluster_name set_disk_free_limit
    set_global_parameter set_log_level set_operator_policy set_parameter set_permissions set_permissions_globally set_policy
    set_queue_arguments
    set_preferred_leaders set_stream_retention_policy set_topic_permissions set_user_limits set_user_tags set_vhost_limits set_vhost_tags
    set_vm_memory_high_watermark shrink shutdown standby start_app start_links stop stop_app support_bundle suspend_listeners sync_queue
    trace_off trace_on transfer_leadership unpark_messages update_cluster_nodes update_vhost_metadata upgrade wait""".split()

TABLE = [
    # Vhosts, queues, exchanges and messages: permissions decide, whatever the tag and the protocol.
    Row(MEMBERS, "GET /api/queues/{v}", amqp=("basic.qos", {}), stream=("open", ""), stomp=("BEGIN", {"transaction": "t"})),
    Row(CONFIGURE, "PUT /api/queues/{v}/{q}", {"durable": True}, ("queue.declare", {"queue": "{q}", "durable": True})),
    Row(CONFIGURE, "PUT /api/queues/{v}/{q}/arguments", {"arguments": {}}),
    Row(CONFIGURE, "PUT /api/queues/{v}/{s}", {"durable": True, "arguments": {"x-queue-type": "stream"}},
        ("queue.declare", {"queue": "{s}", "durable": True, "arguments": {"x-queue-type": "stream"}}), ("create", "{s}")),
    Row(CONFIGURE, "DELETE /api/queues/{v}/{s}", amqp=("queue.delete", {"queue": "{s}"}), stream=("delete", "{s}"),
        kafka=("delete", "{s}")),
    Row(READ, "DELETE /api/queues/{v}/{q}/contents", amqp=("queue.purge", {"queue": "{q}"})),
    Row(READ, "POST /api/queues/{v}/{q}/get", GET, ("basic.get", {"queue": "{q}"}),
        stomp=("SUBSCRIBE", {"destination": "/amq/queue/{q}"})),
    Row(READ, "POST /api/queues/{v}/{s}/get", {**GET, "offset": "first"}, ("basic.consume", {"queue": "{s}"}), ("subscribe", "{s}"),
        ("SUBSCRIBE", {"destination": "/amq/queue/{s}", "ack": "client", "prefetch-count": "1"})),
    Row(READ, "POST /api/queues/{v}/{q}/peek", {"count": 1}),
    Row(READ, "POST /api/queues/{v}/{q}/messages", {"action": "delete", "ids": ["0" * 20 + "-0-0"]}),
    Row(POLICYMAKERS & READ, "POST /api/queues/{v}/{q}/messages", {"action": "return", "ids": ["0" * 20 + "-0-0"]}),
    Row(POLICYMAKERS & READ, "POST /api/queues/{v}/{q}/messages",
        {"action": "replace", "ids": ["0" * 20 + "-0-0"], "payload": "", "payload_encoding": "string"}),
    Row(MEMBERS, "POST /api/messages/{v}/search", {"count": 1}),    # These two leave out what the user may not read.
    Row(MEMBERS, "POST /api/messages/{v}/trace", {"key": "k"}),
    Row(MEMBERS, "POST /api/messages/{v}/delayed", {"action": "delete", "id": "0" * 20 + "-0-0"}),  # test_cancellation.py has the rest.
    Row(WRITE, "POST /api/exchanges/{v}/{x}/publish", MESSAGE, ("basic.publish", {"exchange": "{x}"}), ("declare publisher", "{s}"),
        ("SEND", {"destination": "/exchange/{x}/k"})),
    Row(CONFIGURE, "PUT /api/exchanges/{v}/{x}", {"type": "direct", "durable": True},
        ("exchange.declare", {"exchange": "{x}", "type": "direct", "durable": True})),
    Row(CONFIGURE, "DELETE /api/exchanges/{v}/{x}", amqp=("exchange.delete", {"exchange": "{x}"})),
    Row(READ & WRITE, "POST /api/bindings/{v}/e/{x}/q/{q}", {"routing_key": "k"}, ("queue.bind", BINDING)),
    Row(READ & WRITE, "DELETE /api/bindings/{v}/e/{x}/q/{q}/k", amqp=("queue.unbind", BINDING)),
    Row(READ, "GET /api/stream/{v}/{s}/tracking", stream=("query offset", "{s}")),
    Row(WRITE, "GET /api/stream/{v}/{s}/tracking?type=writer"),
    Row(READ | WRITE, stream=("query publisher sequence", "{s}")),
    Row(READ | WRITE, stream=("metadata", "{s}")),
    Row(READ | WRITE, stream=("partitions", "{x}"), succeeds=False),
    Row(WRITE, stream=("route", "{x}"), succeeds=False),
    Row(READ, stream=("store offset", "{s}")),
    Row(READ, stream=("stats", "{s}")),
    Row(READ, stream=("resolve offset spec", "{s}")),
    *(Row(READ & WRITE, amqp=(method, {"source": "{x}", "destination": "team.topic"})) for method in ("exchange.bind", "exchange.unbind")),
    Row(READ & WRITE & ADMINISTRATORS, "PUT /api/stream/{v}/{s}/tracking/offsets/nobody", {"offset": 0}, succeeds=False),
    Row(READ & WRITE & ADMINISTRATORS, "DELETE /api/stream/{v}/{s}/tracking/offsets/nobody", succeeds=False),
    Row(READ & WRITE & ADMINISTRATORS, "DELETE /api/stream/{v}/{s}/tracking/writers/nobody", succeeds=False),
    Row(FULL, "PUT /api/stream/super-streams/{v}/{super}", {"partitions": 1}, stream=("create super stream", "{super}"),
        kafka=("create", "{super}")),
    Row(CONFIGURE, "DELETE /api/stream/super-streams/{v}/{super}", stream=("delete super stream", "{super}"), succeeds=False),
    Row(CONFIGURE | READ | WRITE, kafka=("find", "{s}")),
    Row(CONFIGURE, kafka=("alter", "{s}")),
    Row(WRITE, kafka=("produce", "{s}")),
    Row(READ, kafka=("fetch", "{s}")),
    Row(READ, kafka=("commit", "{s}", "team.group")),
    Row(frozenset(), kafka=("commit", "{s}", "other.group")),
    *(Row(MEMBERS, kafka=("ask_encoded", *request)) for request in KAFKA_REQUESTS.values()),
    Row(MEMBERS, amqp10=("GET", "/queues/{q}")),
    Row(WRITE, amqp10=("send", "/queues/{q}")),
    Row(WRITE, amqp10=("send", "/exchanges/{x}/k")),
    Row(READ, amqp10=("receive", "/queues/{q}")),
    Row(READ, amqp10=("receive", "/queues/{s}")),
    Row(READ, amqp10=("DELETE", "/queues/{q}/messages")),
    Row(CONFIGURE, amqp10=("PUT", "/queues/{q}", {})),
    Row(CONFIGURE, amqp10=("PUT", "/exchanges/{x}", {})),
    Row(CONFIGURE, amqp10=("DELETE", "/queues/team.absent")),
    Row(CONFIGURE, amqp10=("DELETE", "/exchanges/team.absent")),
    Row(FULL, amqp10=("POST", "/bindings", {"source": "{x}", "destination_queue": "{q}", "binding_key": "k"})),
    Row(FULL, amqp10=("GET", "/bindings?src={x}&dstq={q}&key=k")),
    Row(FULL, amqp10=("DELETE", "/bindings/src={x};dstq={q};key=absent;args=")),
    Row(frozenset(), amqp10=("receive", None)),
    Row(frozenset(), amqp10=("receive", "/exchange/{x}/k")),
    Row(WRITE, stomp=("SEND", {"destination": "/amq/queue/{q}"})),
    Row(CONFIGURE & WRITE, stomp=("SEND", {"destination": "/queue/{q}"})),
    Row(CONFIGURE & READ, stomp=("SUBSCRIBE", {"destination": "/queue/{q}"})),
    Row(FULL, stomp=("SUBSCRIBE", {"destination": "/exchange/{x}/k", "x-queue-name": "team.subscription"})),
    Row(frozenset(), stomp=("SUBSCRIBE", {"destination": "/topic/k", "x-queue-name": "team.subscription"})),
    Row(frozenset(), stomp=("SUBSCRIBE", {"destination": "/exchange/{x}/k", "x-queue-name": "other.queue"})),
    Row(frozenset(), stomp=("SEND", {"destination": "/amq/queue/{q}", "reply-to": "/temp-queue/r"})),
    Row(frozenset(), stomp=("SEND", {"destination": "/queue/team.new", "x-dead-letter-exchange": "other"})),
    Row(MEMBERS, mqtt=("connect", "any")),
    Row(WRITE, mqtt=("publish", "any")),
    Row(WRITE, mqtt=("publish with QoS 2", "any")),
    Row(WRITE, mqtt=("retain", "any")),
    Row(EVERYBODY, "GET /api/mqtt/sessions"),
    Row(MEMBERS, "GET /api/mqtt/sessions/{v}"),
    Row(CONFIGURE & READ, "DELETE /api/mqtt/sessions/{v}/team-none", succeeds=False),
    Row(frozenset(), "DELETE /api/mqtt/sessions/{v}/any", succeeds=False),
    Row(READ, "GET /api/mqtt/retained/{v}"),
    Row(WRITE, "DELETE /api/mqtt/retained/{v}/none", succeeds=False),
    Row(FULL, mqtt=("subscribe", "team")),
    Row(frozenset(), mqtt=("subscribe", "any")),
    Row(CONFIGURE & READ, mqtt=("take over", "team")),      # the session of another user
    Row(frozenset(), mqtt=("take over", "any")),
    Row(EVERYBODY, "GET /api/kafka/groups"),
    Row(MEMBERS, "GET /api/kafka/groups/{v}"),
    Row(READ | MONITORS, "GET /api/kafka/groups/{v}/team.none", succeeds=False),
    Row(CONFIGURE, "DELETE /api/kafka/groups/{v}/team.none", succeeds=False),
    Row(READ, "PUT /api/kafka/groups/{v}/team.group/offsets", {"offsets": [{"topic": "team.stream", "partition": 0, "offset": 0}]}),
    Row(READ, "GET /api/kafka/groups/{v}/team.none/reset?to=earliest", succeeds=False),
    Row(READ, "POST /api/kafka/groups/{v}/team.none/reset", {"to": "earliest"}, succeeds=False),
    Row(EVERYBODY, "GET /api/kafka/transactions"),
    Row(MEMBERS, "GET /api/kafka/transactions/{v}"),
    Row(WRITE, "DELETE /api/kafka/transactions/{v}/team.none", succeeds=False),
    Row(EVERYBODY, "GET /api/kafka/topics"),
    Row(MEMBERS, "GET /api/kafka/topics/{v}"),
    Row(MEMBERS, "GET /api/kafka/topics/{v}/{s}"),
    Row(MEMBERS, "GET /api/kafka/topics/{v}/{s}/partitions"),
    Row(READ, "GET /api/kafka/topics/{v}/{s}/partitions/0/records"),

    # A tag and permissions are both needed.
    Row(MONITORS & FULL, "POST /api/bindings/{v}/e/amq.rabbitmq.event/q/team.target", {"routing_key": "none"},
        ("queue.bind", {"queue": "team.target", "exchange": "amq.rabbitmq.event", "routing_key": "none"}), succeeds=False),
    Row(ADMINISTRATORS & FULL, "POST /api/bindings/{v}/e/amq.rabbitmq.trace/q/team.target", {"routing_key": "none"},
        ("queue.bind", {"queue": "team.target", "exchange": "amq.rabbitmq.trace", "routing_key": "none"}),
        stomp=("SUBSCRIBE", {"destination": "/exchange/amq.rabbitmq.trace/none", "x-queue-name": "team.traces"})),
    Row(POLICYMAKERS & CONFIGURE, ACTIONS, {"action": "pause"}),
    Row(POLICYMAKERS & CONFIGURE, ACTIONS, {"action": "resume"}),
    Row(POLICYMAKERS & READ & WRITE, ACTIONS, {"action": "move", "to": "team.target"}),
    Row(POLICYMAKERS & READ, ACTIONS, {"action": "return"}),    # It leaves the messages whose queues the user may not write to.
    Row(frozenset(), ACTIONS, {"action": "move", "to": "other.queue"}),
    Row(POLICYMAKERS & READ & WRITE, STREAM_ACTIONS, {"action": "replay", "to": "team.target", "id": "test"}),
    Row(frozenset(), STREAM_ACTIONS, {"action": "replay", "to": "other.queue", "id": "test"}),
    Row(POLICYMAKERS & READ, STREAM_ACTIONS, {"action": "replay", "dry_run": True}),
    Row(POLICYMAKERS & READ, "PUT /api/parameters/shovel/{v}/copy", shovel({"src-uri": LOCAL, "src-queue": "{q}"}, {})),
    Row(POLICYMAKERS & WRITE, "PUT /api/parameters/shovel/{v}/copy", shovel({}, {"dest-uri": LOCAL, "dest-exchange": "{x}"})),
    Row(POLICYMAKERS & WRITE, "PUT /api/parameters/shovel/{v}/copy", shovel({}, {"dest-uri": LOCAL, "dest-queue": "{q}"})),
    Row(frozenset(), "PUT /api/parameters/shovel/{v}/copy", shovel({}, {"dest-uri": "amqp://guest:guest@"})),
    Row(ADMINISTRATORS & READ, "PUT /api/parameters/federation-upstream/{v}/up", {"value": {"uri": "amqp://", "queue": "{q}"}}),
    Row(frozenset(), "PUT /api/parameters/federation-upstream/{v}/up", {"value": {"uri": [LOCAL, "amqp:///%2F"]}}),
    Row(frozenset(), "PUT /api/parameters/federation-upstream-set/{v}/set", {"value": [{"upstream": "up", "uri": "amqp:///%2F"}]}),
    Row(POLICYMAKERS & MEMBERS, "PUT /api/policies/{v}/short", policy("^team", {"max-length": 9})),
    Row(ADMINISTRATORS | {"maker"}, "PUT /api/policies/{v}/dead", policy("^team", {"dead-letter-exchange": "{x}"})),
    Row(ADMINISTRATORS, "PUT /api/policies/{v}/dead", policy("^other", {"dead-letter-exchange": "{x}"})),
    Row(ADMINISTRATORS, "PUT /api/policies/{v}/dead", policy("^other", {"dead-letter-routing-key": "{q}"})),
    Row(ADMINISTRATORS, "PUT /api/policies/{v}/dead", policy("^other", {"federation-upstream": "none"})),
    Row(ADMINISTRATORS, "PUT /api/policies/{v}/dead", policy("^team|^declared-later$", {"dead-letter-exchange": "{x}"})),
    Row(ADMINISTRATORS | {"maker"}, "PUT /api/policies/{v}/dead", policy("^(team-a|team-b)$", {"dead-letter-exchange": "{x}"})),
    Row(frozenset(), "PUT /api/parameters/shovel/{v}/copy", shovel({}, {
        "dest-uri": LOCAL, "dest-queue": "{q}", "dest-publish-properties": {"user_id": "guest"}})),
    Row(ADMINISTRATORS, "POST /api/definitions/{v}",
        {"parameters": [{"component": "shovel", "name": "imported", **shovel({"src-uri": "amqp://"}, {})}]}),
    Row(ADMINISTRATORS, "POST /api/definitions/{v}",
        {"parameters": [{"component": "operator_policy", "name": "cap", "value": policy("^team", {"max-length": 9})}]}),
    Row(ADMINISTRATORS, "POST /api/definitions/{v}",
        {"parameters": [{"component": "vhost-limits", "name": "limits", "value": {"max-queues": 999}}]}),
    Row(ADMINISTRATORS, "POST /api/cluster/drills", {"date": "2026-01-01T00:00:00Z", "broken_promises": []}),
    Row(ADMINISTRATORS, "PUT /api/global-parameters/drill-report%202026", {"value": {}}),
    Row(ADMINISTRATORS, "GET /api/global-parameters/mqtt_port_to_vhost_mapping", succeeds=False),
    Row(MONITORS, "GET /api/user-limits/guest"),
    Row(ADMINISTRATORS, "PUT /api/global-parameters/cluster_name", {"value": "renamed"}),
    Row(ADMINISTRATORS, "PUT /api/global-parameters/preferred_leaders", {"value": []}),
    Row(ADMINISTRATORS, "POST /api/this-node/stop", {"force": "not a boolean"}, succeeds=False),

    # The tag decides.
    *routes(EVERYBODY, "GET / /page/app.js /cli /cli/index.html /cli/rabbitmqadmin /health/live /api/auth", public=True),
    *routes(EVERYBODY, "GET /js/oidc-oauth/login-callback.html POST /api/auth/oauth2/start /api/auth/oauth2/token", public=True),
    *routes(EVERYBODY, "GET /manual/a /manual/a/b /manual/a/b/c /manual/a/b/c/d", public=True),
    *routes(EVERYBODY, "GET /api/health/checks/reached-target-cluster-size", public=True),
    *routes(ADMINISTRATORS, "POST /api/auth/explain-token"),
    Row(EVERYBODY, "POST /api/whoami/access", {"checks": [["read", "queue", "any"]]}),
    Row(EVERYBODY - {"client"}, "POST /api/login", "username={user}&password={user}", succeeds=False, public=True),
    *routes(EVERYBODY, """
        GET /api/overview /api/whoami /api/this-node /api/version /api/extensions /api/cluster-name /api/connections
        /api/channels /api/channels/none /api/whoami/access
        /api/connections/none/channels /api/connections/none/sessions
        /api/consumers /api/exchanges /api/queues /api/queues/detailed /api/bindings
        /api/stream/connections /api/stream/publishers /api/stream/consumers /api/half-messages /api/vhosts /api/vhost-limits
        /api/user-limits /api/user-limits/{user} /api/policies /api/operator-policies /api/feature-flags /api/deprecated-features
        /api/deprecated-features/used /api/health/checks/alarms /api/health/checks/local-alarms /api/health/checks/port-listener/1
        /api/health/checks/protocol-listener/amqp /api/health/checks/certificate-expiration/1/days /api/health/checks/virtual-hosts
        /api/health/checks/node-is-quorum-critical /api/health/checks/node-is-mirror-sync-critical /api/health/checks/is-in-service
        /api/health/checks/ready-to-serve-clients /api/health/checks/below-node-connection-limit
        /api/health/checks/metadata-store/initialized
        /api/health/checks/metadata-store/initialized/with-data /api/health/checks/quorum-queues-without-elected-leaders/all-vhosts
        /api/health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/x
        /api/users/none/queues /api/findings
        GET,DELETE /api/connections/none /api/connections/username/none"""),
    *routes(MEMBERS, """
        GET /api/vhosts/{v} /api/vhosts/{v}/connections /api/vhosts/{v}/channels /api/consumers/{v} /api/exchanges/{v}
        /api/exchanges/{v}/{x} /api/exchanges/{v}/{x}/bindings/source /api/exchanges/{v}/{x}/bindings/destination /api/queues/{v}/{q}
        /api/queues/{v}/{q}/bindings /api/queues/quorum/{v}/{q}/status /api/bindings/{v} /api/bindings/{v}/e/{x}/q/{q}
        /api/bindings/{v}/e/{x}/q/{q}/k /api/stream/connections/{v} /api/stream/connections/{v}/none/publishers
        /api/stream/connections/{v}/none/consumers /api/stream/publishers/{v} /api/stream/publishers/{v}/{s} /api/stream/consumers/{v}
        /api/half-messages/{v} /api/vhost-limits/{v} /api/policies/{v} /api/operator-policies/{v}
        /api/health/checks/quorum-queues-without-elected-leaders/vhost/{v}
        /api/health/checks/quorum-queues-without-elected-leaders/vhost/{v}/pattern/x
        POST /api/exchanges/{v}/{x}/route
        GET,DELETE /api/stream/connections/{v}/none"""),
    *routes(frozenset(), "GET /api/aliveness-test/{v}"),     # it needs permissions on the queue aliveness-test
    *routes(POLICYMAKERS, """
        GET /api/parameters /api/parameters/shovel /api/global-parameters
        /api/global-parameters/none"""),
    *routes(ADMINISTRATORS, "PUT,DELETE /api/global-parameters/none"),
    *routes(POLICYMAKERS & MEMBERS, """
        GET /api/parameters/shovel/{v} /api/definitions/{v}
        GET,DELETE /api/policies/{v}/none /api/parameters/shovel/{v}/none
        DELETE /api/shovels/vhost/{v}/none /api/shovels/vhost/{v}/none/restart /api/federation-links/vhost/{v}/none/none/restart"""),
    *routes(POLICYMAKERS | MONITORS, "GET /api/cluster/drills"),
    *routes(MONITORS, """
        GET /metrics /metrics/per-object /metrics/detailed /metrics/memory-breakdown /api/nodes /api/nodes/none /api/nodes/none/memory
        /api/nodes/none/memory/top
        /api/nodes/none/memory/relative /api/healthchecks/node /api/healthchecks/node/none /api/shovels /api/shovels/{v}
        /api/shovels/vhost/{v}/none /api/federation-links /api/federation-links/state/down /api/federation-links/{v}
        /api/link-cleanups /api/missing-links
        /api/federation-links/{v}/state/down /api/federation-downstreams /api/federation-downstreams/{v} /api/cluster/members
        /api/cluster/events /api/cluster/event-exchange /api/cluster/groups /api/this-node/log/levels /api/this-node/limits
        /api/this-node/plugins /api/auth/attempts/none /api/auth/attempts/none/source /api/nodes/none/scrub
        /api/health/checks/data-integrity /api/cluster/damaged-messages /api/standby /api/archive /api/cluster/zones
        /api/cluster/placement /api/cluster/recovery /api/health/checks/degraded /api/health/checks/zone-loss
        /api/health/checks/zone-loss/none /api/cluster/set-aside"""),
    *routes(ADMINISTRATORS, """
        GET /api/nodes/none/log /api/definitions /api/vhosts/{v}/permissions /api/vhosts/{v}/topic-permissions /api/users
        /api/users/without-permissions /api/users/none/permissions /api/users/none/topic-permissions /api/auth/hash_password/x
        /api/permissions /api/topic-permissions /api/cluster/audit /api/this-node/log /api/config/effective /api/standby/fork
        /api/standby/export-note
        POST /api/auth/hash_password
        GET,PUT,DELETE /api/users/none /api/permissions/{v}/none /api/topic-permissions/{v}/none /api/operator-policies/{v}/none
        PUT,DELETE /api/vhosts/spare /api/vhost-limits/{v}/none /api/user-limits/none/none /api/cluster/event-exchange
        PUT /api/cluster-name /api/this-node/log/levels /api/this-node/limits /api/this-node/plugins /api/feature-flags/none/enable
        POST,DELETE /api/vhosts/none/deletion/protection
        GET,POST /api/cluster/groups/none/recreation /api/rebalance/queues
        DELETE /api/cluster/members/none/leave
        POST /api/queues/quorum/{v}/none/replicas/add /api/queues/quorum/{v}/none/leader /api/queues/quorum/replicas/on/none/grow
        /api/definitions /api/cluster/definitions/check /api/cluster/definitions/plan /api/cluster/definitions/apply
        /api/vhosts/{v}/start/none /api/users/bulk-delete /api/cluster/members/none/drain
        /api/cluster/members/none/revive /api/cluster/members/none/leave /api/this-node/log/rotate /api/this-node/listeners/none
        /api/this-node/reset /api/this-node/join /api/nodes/none/scrub /api/cluster/messages/{v}
        /api/cluster/mqtt-sessions/{v} /api/queues/{v}/none/group
        /api/standby/enable /api/standby/follow /api/standby/switchover /api/standby/failover /api/standby/confirm /api/standby/disable
        DELETE /api/queues/quorum/{v}/none/replicas/delete /api/queues/quorum/replicas/on/none/shrink /api/topic-permissions/{v}/none/none
        /api/cluster/members/none /api/reset /api/reset/none /api/auth/attempts/none /api/auth/attempts/none/source
        /api/global-parameters/drill-report%20none /api/cluster/damaged-messages/none /api/cluster/set-aside/none"""),
    *routes(ADMINISTRATORS, """
        PUT /api/archive
        DELETE /api/archive
        GET /api/restore
        POST /api/archive/rebase /api/backup/begin /api/backup/read /api/backup/keep /api/backup/end
        POST /api/backup/segments /api/standby/export-note
        /api/cluster/recovery /api/restore/start /api/restore/exchange /api/restore/resume /api/restore/cancel"""),
]
