# What the rules in docs/grafana/alerts.yml do: promtool test rules. A series is a value per minute.
rule_files: [RULES]
evaluation_interval: 15s
tests:
  - name: a rolling restart, then both nodes stop, then one returns; another program is down all the time
    interval: 1m
    input_series:
      - {series: 'up{job="warren",instance="a"}', values: '1 0 0 1 1 1 0 0 0 1'}
      - {series: 'up{job="warren",instance="b"}', values: '1 1 1 0 0 1 0 0 0 0'}
      - {series: 'warren_members{job="warren",instance="a"}', values: '2 stale _ 2 2 2 stale _ _ 2'}
      - {series: 'warren_members{job="warren",instance="b"}', values: '2 2 2 stale _ 2 stale'}
      - {series: 'up{job="other",instance="c"}', values: '0x9'}
    alert_rule_test:
      - {eval_time: 2m30s, alertname: WarrenNoNodeAnswers}
      - {eval_time: 4m30s, alertname: WarrenNoNodeAnswers}
      - {eval_time: 6m30s, alertname: WarrenNoNodeAnswers}
      - eval_time: 8m
        alertname: WarrenNoNodeAnswers
        exp_alerts: [{exp_labels: {job: warren, severity: critical}, exp_annotations: {summary: 'No node of a cluster in the job warren answers Prometheus', description: 'Run warrenctl cluster_status. Start the nodes if they are down, or else repair the connection from Prometheus. If the nodes are permanently lost, see docs/operate/disaster-recovery.md'}}]
      - {eval_time: 9m, alertname: WarrenNoNodeAnswers}
  - name: one site has never answered, the targets of another disappear, and a third runs
    interval: 1m
    input_series:
      - {series: 'up{job="warren",instance="a"}', values: '0x4'}
      - {series: 'warren_members{job="south",instance="b"}', values: '1 1 stale'}
      - {series: 'warren_members{job="north",instance="c"}', values: '1x4'}
    alert_rule_test:
      - eval_time: 4m
        alertname: WarrenNoNodeAnswers
        exp_alerts:
          - {exp_labels: {job: warren, severity: critical}, exp_annotations: {summary: 'No node of a cluster in the job warren answers Prometheus', description: 'Run warrenctl cluster_status. Start the nodes if they are down, or else repair the connection from Prometheus. If the nodes are permanently lost, see docs/operate/disaster-recovery.md'}}
          - {exp_labels: {job: south, severity: critical}, exp_annotations: {summary: 'No node of a cluster in the job south answers Prometheus', description: 'Run warrenctl cluster_status. Start the nodes if they are down, or else repair the connection from Prometheus. If the nodes are permanently lost, see docs/operate/disaster-recovery.md'}}
  - name: two clusters share a job, and one loses both nodes in turn; the first had been a cluster by itself
    interval: 1m
    input_series:
      - {series: 'up{job="warren",instance="a"}', values: '1x9'}
      - {series: 'warren_members{job="warren",instance="a"}', values: '1x9'}
      - {series: 'rabbitmq_identity_info{job="warren",instance="a",rabbitmq_cluster_permanent_id="east"}', values: '1x9'}
      - {series: 'up{job="warren",instance="b1"}', values: '1 0x8'}
      - {series: 'warren_members{job="warren",instance="b1"}', values: '1 stale'}
      - {series: 'rabbitmq_identity_info{job="warren",instance="b1",rabbitmq_cluster_permanent_id="west"}', values: '1 stale'}
      - {series: 'up{job="warren",instance="b2"}', values: '1x4 0x4'}
      - {series: 'warren_members{job="warren",instance="b2"}', values: '1x4 stale'}
      - {series: 'rabbitmq_identity_info{job="warren",instance="b2",rabbitmq_cluster_permanent_id="west"}', values: '1x4 stale'}
      - {series: 'rabbitmq_identity_info{job="warren",instance="b1",rabbitmq_cluster_permanent_id="alone"}', values: '1 stale'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenNoNodeAnswers}
      - eval_time: 7m
        alertname: WarrenNoNodeAnswers
        exp_alerts: [{exp_labels: {job: warren, severity: critical}, exp_annotations: {summary: 'No node of a cluster in the job warren answers Prometheus', description: 'Run warrenctl cluster_status. Start the nodes if they are down, or else repair the connection from Prometheus. If the nodes are permanently lost, see docs/operate/disaster-recovery.md'}}]
  - name: the sites of a pair share a job, and the standby loses both nodes in turn
    interval: 1m
    input_series:
      - {series: 'up{job="warren",instance="a"}', values: '1x9'}
      - {series: 'warren_members{job="warren",instance="a"}', values: '1x9'}
      - {series: 'warren_site_info{job="warren",instance="a",role="primary",pair="7",side="1"}', values: '1x9'}
      - {series: 'up{job="warren",instance="b1"}', values: '1 0x8'}
      - {series: 'warren_members{job="warren",instance="b1"}', values: '1 stale'}
      - {series: 'warren_site_info{job="warren",instance="b1",role="standby",pair="7",side="2"}', values: '1 stale'}
      - {series: 'up{job="warren",instance="b2"}', values: '1x4 0x4'}
      - {series: 'warren_members{job="warren",instance="b2"}', values: '1x4 stale'}
      - {series: 'warren_site_info{job="warren",instance="b2",role="standby",pair="7",side="2"}', values: '1x4 stale'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenNoNodeAnswers}
      - eval_time: 7m
        alertname: WarrenNoNodeAnswers
        exp_alerts: [{exp_labels: {job: warren, severity: critical}, exp_annotations: {summary: 'No node of a cluster in the job warren answers Prometheus', description: 'Run warrenctl cluster_status. Start the nodes if they are down, or else repair the connection from Prometheus. If the nodes are permanently lost, see docs/operate/disaster-recovery.md'}}]
  - name: three members, then two, then one, seen from a
    interval: 1m
    input_series:
      - {series: 'warren_members{instance="a"}', values: '3x30'}
      - {series: 'warren_members_up{instance="a"}', values: '3x9 2x9 1x10'}
    alert_rule_test:
      - {eval_time: 10m45s, alertname: WarrenMajorityAtRisk}
      - eval_time: 11m
        alertname: WarrenMajorityAtRisk
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a reports that one more node failure would stop the cluster', description: 'Do not stop or restart any other node. Run warrenctl cluster_status to find the missing nodes, and start them. If a server is permanently lost, see docs/operate/membership.md#replace-a-failed-server'}}]
      - {eval_time: 12m, alertname: WarrenMajorityLost}
      - {eval_time: 25m, alertname: WarrenMajorityAtRisk}
      - eval_time: 25m
        alertname: WarrenMajorityLost
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a has lost quorum and cannot serve clients (reachable members: 1)', description: 'Run warrenctl cluster_status to find the missing nodes, and start them or repair the network. The cluster then recovers automatically. If the nodes are permanently lost, see docs/operate/recovery.md#lost-majority'}}]
      - eval_time: 18m
        alertname: WarrenMemberMissing
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'a cannot reach 1 of the cluster members', description: 'Run warrenctl cluster_status to find the missing nodes, and start them. If a server is permanently lost, see docs/operate/membership.md#replace-a-failed-server'}}]
  - name: a single message is parked, and sent on
    interval: 1m
    input_series:
      - {series: 'warren_messages_parked{instance="a"}', values: '0 0 1 1 0 0'}
    alert_rule_test:
      - {eval_time: 1m, alertname: WarrenMessagesParked}
      - eval_time: 2m
        alertname: WarrenMessagesParked
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'a has 1 parked messages, which could not go on', description: 'Browse the queues whose names begin with amq.dlq, fix the cause that x-parked-reason gives, and run warrenctl unpark_messages. See docs/use/parked-messages.md#send-parked-messages-on'}}]
      - {eval_time: 5m, alertname: WarrenMessagesParked}
  - name: a message cannot be parked, and a link cannot deliver another
    interval: 1m
    input_series:
      - {series: 'warren_parking_blocked{instance="a"}', values: '0 0 1 1 1 1 0'}
      - {series: 'warren_link_undeliverable_messages{instance="a",kind="shovel",name="s"}', values: '0 0 1 1 1 1 0'}
    alert_rule_test:
      - {eval_time: 1m, alertname: WarrenParkingBlocked}
      - eval_time: 2m
        alertname: WarrenParkingBlocked
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'Messages on a cannot go on, and their parking queue cannot be declared', description: 'They wait with their source. Run warrenctl list_vhost_limits --global, and raise max-queues of the virtual host that has reached it. See docs/use/parked-messages.md#the-bound'}}]
      - {eval_time: 3m, alertname: WarrenLinkUndeliverable}
      - eval_time: 5m
        alertname: WarrenLinkUndeliverable
        exp_alerts: [{exp_labels: {instance: a, kind: shovel, name: s, severity: warning}, exp_annotations: {summary: 'The shovel link s on a cannot deliver 1 messages', description: 'They wait at the source. Read undeliverable_reason in GET /api/shovels or GET /api/federation-links, and remove that cause. See docs/operate/links.md#undeliverable-messages'}}]
  - name: a cut-over pauses briefly, and another stays paused
    interval: 1m
    input_series:
      - {series: 'warren_cutover_paused{instance="a"}', values: '0 1 0 1 1 0'}
    alert_rule_test:
      - {eval_time: 1m, alertname: WarrenCutoverPaused}
      - eval_time: 4m
        alertname: WarrenCutoverPaused
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'A cut-over has kept its clients out of both brokers for a minute', description: 'Run warrenctl migrate status. Repeat warrenctl migrate cutover if it no longer runs, or add --abort. See docs/operate/migration.md#if-it-is-interrupted'}}]
      - {eval_time: 5m, alertname: WarrenCutoverPaused}
  - name: a finding that two nodes see is one alert; a short one, and one with a rule of its own, are none
    interval: 1m
    input_series:
      - {series: 'warren_findings{job="w",instance="a",kind="hung_consumer",severity="warning"}', values: '0 1 0 1x4 0'}
      - {series: 'warren_findings{job="w",instance="b",kind="hung_consumer",severity="warning"}', values: '0 0 0 1x4 0'}
      - {series: 'warren_findings{job="w",instance="b",kind="link_down",severity="warning"}', values: '1x9'}
    alert_rule_test:
      - {eval_time: 3m, alertname: WarrenFinding}
      - eval_time: 6m
        alertname: WarrenFinding
        exp_alerts: [{exp_labels: {job: w, kind: hung_consumer, severity: warning}, exp_annotations: {summary: 'The cluster of the job w has the finding hung_consumer', description: 'Run warrenctl doctor for the object, the cause and the remedy. See docs/reference/monitoring.md#findings'}}]
      - {eval_time: 8m, alertname: WarrenFinding}
  - name: transactions stay open for ten minutes
    interval: 1m
    input_series:
      - {series: 'warren_messages_half_overdue{instance="a"}', values: '2x10 0x5'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenHalfMessagesOverdue}
      - eval_time: 6m
        alertname: WarrenHalfMessagesOverdue
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'a has 2 half messages whose transactions stay open', description: 'Run warrenctl list_half_messages, and make sure that their status check queues exist and have consumers. See docs/use/half-messages.md#status-checks'}}]
      - {eval_time: 12m, alertname: WarrenHalfMessagesOverdue}
  - name: a worker prefetches an old backlog and hangs
    interval: 1m
    input_series:
      - {series: 'warren_queue_oldest_ready_age_seconds{instance="a"}', values: '3000+60x15 0x20'}
      - {series: 'warren_queue_oldest_unacked_age_seconds{instance="a"}', values: '0x14 3900+60x10 0x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: WarrenMessagesOld}
      - eval_time: 15m
        alertname: WarrenMessagesOld
        exp_alerts: &old [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'A message on a has been in its queue for more than an hour', description: 'Run warrenctl list_queues name oldest_ready_age_seconds oldest_unacknowledged_age_seconds, and then warrenctl explain queue. See docs/reference/monitoring.md#ages'}}]
      - {eval_time: 20m, alertname: WarrenMessagesOld, exp_alerts: *old}
      - {eval_time: 30m, alertname: WarrenMessagesOld}
  - name: a Kafka transaction stays open for twenty minutes
    interval: 1m
    input_series:
      - {series: 'warren_kafka_transaction_oldest_seconds{instance="a"}', values: '0+60x20 0x5'}
    alert_rule_test:
      - {eval_time: 15m, alertname: WarrenKafkaTransactionOld}
      - eval_time: 18m
        alertname: WarrenKafkaTransactionOld
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'A Kafka transaction on a has been open for more than 15 minutes', description: 'The readers of its partitions wait. Find it with warrenctl list_kafka_transactions, and restart its producer or run warrenctl abort_kafka_transaction. See docs/use/kafka.md#transactions'}}]
      - {eval_time: 22m, alertname: WarrenKafkaTransactionOld}
  - name: one of five is away, and a node alone has nobody to miss
    interval: 1m
    input_series:
      - {series: 'warren_members{instance="a"}', values: '5x30'}
      - {series: 'warren_members_up{instance="a"}', values: '4x30'}
      - {series: 'warren_members{instance="alone"}', values: '1x30'}
      - {series: 'warren_members_up{instance="alone"}', values: '1x30'}
    alert_rule_test:
      - {eval_time: 20m, alertname: WarrenMajorityAtRisk}
      - {eval_time: 20m, alertname: WarrenMajorityLost}
  - name: two Raft groups lose their leaders
    interval: 1m
    input_series:
      - {series: 'warren_groups_without_leader{instance="a"}', values: '0x4 2x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenGroupWithoutLeader}
      - eval_time: 7m
        alertname: WarrenGroupWithoutLeader
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a knows no leader for 2 of the Raft groups, so their queues are unavailable', description: 'Run warrenctl check_for_quorum_queues_without_an_elected_leader --across-all-vhosts to find the queues. Start the missing nodes or repair the network. If the nodes are permanently lost, see docs/operate/recovery.md#all-replicas-of-a-queue-are-lost'}}]
  - name: a zone becomes critical, and another cluster has only one zone
    interval: 1m
    input_series:
      - {series: 'warren_zone_critical_groups{instance="a",lost_zone="east"}', values: '0x4 3x20'}
      - {series: 'warren_zone_critical_groups{instance="a",lost_zone="west"}', values: '0x25'}
      - {series: 'warren_zone_critical_groups{instance="b",lost_zone="east"}', values: '17x25'}
    alert_rule_test:
      - {eval_time: 12m, alertname: WarrenZoneCritical}
      - eval_time: 17m
        alertname: WarrenZoneCritical
        exp_alerts: [{exp_labels: {instance: a, lost_zone: east, severity: warning}, exp_annotations: {summary: 'a reports that the loss of zone east would stop 3 of its Raft groups', description: 'Run warrenctl check_zone_loss to see which queues would stop. Start any missing nodes, and do not stop nodes in this zone. See docs/operate/replicas.md#check-the-loss-of-a-zone'}}]
  - name: links, disk, certificates, publishers
    interval: 1m
    input_series:
      - {series: 'warren_link_up{instance="a",kind="shovel",name="s"}', values: '1x4 0x30'}
      - {series: 'warren_link_lag_seconds{instance="a",kind="shovel",name="s"}', values: '0x4 0+60x30'}
      - {series: 'warren_link_cleanups{instance="a"}', values: '0x4 1x30'}
      - {series: 'warren_downstream_up{instance="a",exchange="x",downstream="south"}', values: '0x30'}
      - {series: 'warren_downstream_messages{instance="a",exchange="x",downstream="south"}', values: '0x9 5x20'}
      - {series: 'warren_certificate_not_after_seconds{instance="a",protocol="https",address="p"}', values: '1209900x30'}
      - {series: 'warren_findings{instance="a",kind="certificate_expires"}', values: '1x30'}
      - {series: 'warren_certificate_not_after_seconds{instance="short-lived",protocol="https",address="p"}', values: '86400x30'}
      - {series: 'rabbitmq_disk_space_available_bytes{instance="a"}', values: '1000-10x30'}
      - {series: 'warren_disk_stalled{instance="a"}', values: '0x9 1x20'}
      - {series: 'rabbitmq_disk_space_available_limit_bytes{instance="a"}', values: '50x30'}
      - {series: 'rabbitmq_alarms_memory_used_watermark{instance="a"}', values: '0x9 1x20'}
      - {series: 'rabbitmq_alarms_free_disk_space_watermark{instance="a"}', values: '0x30'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenLinkDown}
      - eval_time: 8m
        alertname: WarrenLinkDown
        exp_alerts: [{exp_labels: {instance: a, kind: shovel, name: s, severity: warning}, exp_annotations: {summary: 'The shovel link s on a is not running', description: 'Run warrenctl shovel_status or warrenctl federation_status to see the reason. Queued messages wait at the source until the link recovers. See docs/operate/links.md'}}]
      - {eval_time: 8m, alertname: WarrenLinkLags}
      - eval_time: 15m
        alertname: WarrenLinkLags
        exp_alerts: [{exp_labels: {instance: a, kind: shovel, name: s, severity: warning}, exp_annotations: {summary: 'The shovel link s on a is 10m 0s behind', description: 'Run warrenctl shovel_status or warrenctl federation_status to see the backlog. Check the network and whether the destination is full or slow. See docs/operate/links.md'}}]
      - {eval_time: 15m, alertname: WarrenLinkLeftQueue}
      - eval_time: 25m
        alertname: WarrenLinkLeftQueue
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'An ended or changed link of a has left a queue at its former source', description: 'Run warrenctl list_link_cleanups to see the queue and its backlog. Unless a present link may use it, move its messages with a shovel, or delete it. See docs/operate/links.md#federated-exchanges'}}]
      - {eval_time: 9m, alertname: WarrenDownstreamAway}
      - eval_time: 15m
        alertname: WarrenDownstreamAway
        exp_alerts: [{exp_labels: {instance: a, exchange: x, downstream: south, severity: warning}, exp_annotations: {summary: 'Downstream cluster south is disconnected and has a backlog from exchange x', description: 'Check the federation link in the downstream cluster. Run warrenctl federation_status --downstreams in this cluster to see the backlog. See docs/operate/links.md'}}]
      - {eval_time: 4m, alertname: WarrenCertificateEnds}
      - eval_time: 15m
        alertname: WarrenCertificateEnds
        exp_alerts: [{exp_labels: {instance: a, protocol: https, address: p, severity: warning}, exp_annotations: {summary: 'The certificate of p (https) on a expires in 13d 23h 50m 0s', description: 'Replace the files. The node loads them without a restart. See docs/operate/tls.md#rotate-certificates'}}]
      - {eval_time: 9m, alertname: WarrenDiskStalled}
      - eval_time: 15m
        alertname: WarrenDiskStalled
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'The disk of a is not responding', description: 'Check the disk. Queues with a majority of their replicas on other nodes remain available. See docs/operate/damage.md#stalled-disk'}}]
      - {eval_time: 5m, alertname: WarrenDiskFills}
      - eval_time: 25m
        alertname: WarrenDiskFills
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'The disk of a is nearly full, or will be within a day', description: 'Add disk space or reduce the backlog. Run warrenctl list_queues name message_bytes consumers to find the largest queues. See docs/operate/damage.md#full-disk'}}]
      - {eval_time: 9m, alertname: WarrenPublishersBlocked}
      - eval_time: 15m
        alertname: WarrenPublishersBlocked
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a is low on disk space or memory, and publishers are blocked because too few healthy nodes remain', description: 'Free disk space or memory, or let consumers drain the queues. Run warrenctl list_queues name messages consumers to find backlogs. See docs/operate/damage.md#full-disk'}}]
  - name: a node steps aside, until a second alarm blocks the publishers
    interval: 1m
    input_series:
      - {series: 'rabbitmq_alarms_free_disk_space_watermark{instance="a"}', values: '0x4 1x20'}
      - {series: 'warren_stepped_aside{instance="a"}', values: '0x4 1x9 0x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenMarginLost}
      - eval_time: 10m
        alertname: WarrenMarginLost
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a is low on disk space or memory and has stepped aside, so one more sick or failed node can block publishers', description: 'The other nodes continue without it. Free disk space or memory on this node, and do not stop any other node. See docs/operate/monitoring.md#resource-alarms'}}]
      - {eval_time: 10m, alertname: WarrenPublishersBlocked}
      - {eval_time: 20m, alertname: WarrenMarginLost}
  - name: old discards, a leader that moves and returns, routine reasons and a second cluster raise no alert
    interval: 1m
    input_series:
      - {series: 'warren_messages_discarded_total{instance="a",cluster_id="north",group="1",reason="unroutable"}', values: '500x4 stale _x4 500x20'}
      - {series: 'warren_messages_discarded_total{instance="b",cluster_id="north",group="1",reason="unroutable"}', values: '_x6 500x3 stale'}
      - {series: 'warren_messages_discarded_total{instance="c",cluster_id="south",group="1",reason="unroutable"}', values: '7x30'}
      - {series: 'warren_messages_discarded_total{instance="a",cluster_id="north",group="2",reason="expired"}', values: '0+100x30'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenMessagesDiscarded}
      - {eval_time: 7m, alertname: WarrenMessagesDiscarded}
      - {eval_time: 12m, alertname: WarrenMessagesDiscarded}
      - {eval_time: 20m, alertname: WarrenMessagesDiscarded}
  - name: discards under one leader, and discards between the last scrape of one leader and the first of the next
    interval: 1m
    input_series:
      - {series: 'warren_messages_discarded_total{instance="a",cluster_id="north",group="1",reason="length_limit"}', values: '0x4 3x40'}
      - {series: 'warren_messages_discarded_total{instance="a",cluster_id="north",group="2",reason="unroutable"}', values: '500x19 stale'}
      - {series: 'warren_messages_discarded_total{instance="b",cluster_id="north",group="2",reason="unroutable"}', values: '_x21 502x20'}
    alert_rule_test:
      - eval_time: 6m
        alertname: WarrenMessagesDiscarded
        exp_alerts: [{exp_labels: {cluster_id: north, reason: length_limit, severity: warning}, exp_annotations: {summary: '3 messages were discarded in the last 10 minutes (reason: length_limit)', description: 'Run warrenctl list_queues name discarded_by_reason to find the queues. For delayed messages and half messages, run warrenctl message_totals. See docs/operate/troubleshooting.md#warren-discarded-the-message'}}]
      - {eval_time: 18m, alertname: WarrenMessagesDiscarded}
      - eval_time: 22m
        alertname: WarrenMessagesDiscarded
        exp_alerts: [{exp_labels: {cluster_id: north, reason: unroutable, severity: warning}, exp_annotations: {summary: '2 messages were discarded in the last 10 minutes (reason: unroutable)', description: 'Run warrenctl list_queues name discarded_by_reason to find the queues. For delayed messages and half messages, run warrenctl message_totals. See docs/operate/troubleshooting.md#warren-discarded-the-message'}}]
      - {eval_time: 35m, alertname: WarrenMessagesDiscarded}
  - name: a steady flow of duplicates, and a burst in another cluster
    interval: 1m
    input_series:
      - {series: 'warren_messages_discarded_total{instance="a",cluster_id="north",group="1",reason="duplicate"}', values: '0+5x40'}
      - {series: 'warren_messages_discarded_total{instance="c",cluster_id="south",group="1",reason="duplicate"}', values: '0x2 900x38'}
    alert_rule_test:
      - {eval_time: 20m, alertname: WarrenDuplicatesPersist}
      - eval_time: 35m
        alertname: WarrenDuplicatesPersist
        exp_alerts: [{exp_labels: {cluster_id: north, severity: warning}, exp_annotations: {summary: 'Confirmed publishes have been dropped as duplicates for 30 minutes', description: 'Run warrenctl list_queues name discarded_by_reason to find the queues. Check whether a producer has reset its sequence or reuses deduplication keys. See docs/use/deduplication.md'}}]
  - name: damage, repairs and scrubbing; node b scrubs only on request, and has repaired a file at once
    interval: 1m
    input_series:
      - {series: 'warren_damaged_files{instance="a"}', values: '0x9 1x30'}
      - {series: 'warren_repairs_completed_total{instance="a"}', values: '0x9 1x90'}
      - {series: 'warren_repairs_without_good_copy{instance="a"}', values: '0x9 1x30'}
      - {series: 'warren_repairs_running{instance="a"}', values: '0x9 1x90'}
      - {series: 'warren_replica_mismatches_total{instance="a"}', values: '0x9 1x90'}
      - {series: 'warren_scrub_age_seconds{instance="a"}', values: '0+60x120'}
      - {series: 'warren_scrub_interval_seconds{instance="a"}', values: '600x120'}
      - {series: 'warren_scrub_age_seconds{instance="b"}', values: '0+60x120'}
      - {series: 'warren_scrub_interval_seconds{instance="b"}', values: '0x120'}
      - {series: 'warren_damaged_files{instance="b"}', values: '0x13 1 0x30'}
      - {series: 'warren_set_aside_last_copies{instance="a"}', values: '0x9 2x20 0x10'}
      - {series: 'warren_set_aside_last_copies{instance="b"}', values: '0x13 1 0x30'}
    alert_rule_test:
      - {eval_time: 14m, alertname: WarrenLastCopySetAside}
      - eval_time: 16m
        alertname: WarrenLastCopySetAside
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a has set data aside with messages that the cluster lacks or may lack', description: 'Keep the disk. Run warrenctl set_aside, and export and import the messages. See docs/operate/recovery.md#data-that-was-set-aside'}}]
      - {eval_time: 32m, alertname: WarrenLastCopySetAside}
      - {eval_time: 14m, alertname: WarrenDamagedFiles}
      - eval_time: 16m
        alertname: WarrenDamagedFiles
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a has damaged files that have not been repaired', description: 'Some data has one copy fewer. Check the disk, and that the other nodes are running. See docs/operate/damage.md#damaged-files'}}]
      - {eval_time: 9m, alertname: WarrenDamageFound}
      - eval_time: 11m
        alertname: WarrenDamageFound
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'a has found or repaired damage in the last hour', description: 'The disk or the memory may be failing. Check them and the kernel log. See docs/operate/damage.md#scrubbing'}}]
      - {eval_time: 9m, alertname: WarrenNoGoodCopy}
      - eval_time: 11m
        alertname: WarrenNoGoodCopy
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a has damaged data of which no replica has a good copy', description: 'Run warrenctl list_damaged_messages and list_damaged_replicas. See docs/operate/damage.md#no-good-copy'}}]
      - {eval_time: 24m, alertname: WarrenRepairStuck}
      - eval_time: 75m
        alertname: WarrenRepairStuck
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'a has been repairing a replica for 15 minutes', description: 'Check the log of the node, its free disk space, and that the other nodes are running. See docs/operate/damage.md#damaged-files'}}]
      - {eval_time: 9m, alertname: WarrenReplicasDiffer}
      - eval_time: 11m
        alertname: WarrenReplicasDiffer
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a has found replicas whose state differs', description: 'Search the logs of all nodes for state_differs. See docs/reference/damage.md#replicas-that-differ'}}]
      - {eval_time: 70m, alertname: WarrenScrubOverdue}
      - eval_time: 90m
        alertname: WarrenScrubOverdue
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'a has not completed a scrubbing pass for two intervals', description: 'Damage can stay hidden. Raise scrub.rate, or search the log for scrub waits. See docs/operate/damage.md#scrubbing'}}]
      - {eval_time: 80m, alertname: WarrenDamageFound}
      - {eval_time: 80m, alertname: WarrenReplicasDiffer}
  - name: the standby c is cut off at 10 minutes and promoted at 20; at 30, the old primary (a and b) is fenced; z has no standby
    interval: 1m
    input_series:
      - {series: 'warren_site_info{instance="a",role="primary",pair="p",side="0"}', values: '1x29 stale'}
      - {series: 'warren_site_info{instance="b",role="primary",pair="p",side="0"}', values: '1x29 stale'}
      - {series: 'warren_site_info{instance="a",role="fenced",pair="p",side="0"}', values: '_x30 1x10'}
      - {series: 'warren_site_info{instance="c",role="standby",pair="p",side="1"}', values: '1x19 stale'}
      - {series: 'warren_site_info{instance="c",role="primary",pair="p",side="1"}', values: '_x20 1x20'}
      - {series: 'warren_site_info{instance="z",role="alone",pair="0",side="0"}', values: '1x40'}
      - {series: 'warren_standby_rpo_seconds{instance="a"}', values: '0.3x9 60+60x19 stale'}
      - {series: 'warren_standby_rpo_seconds{instance="b"}', values: '0.3x29 stale'}
      - {series: 'warren_standby_rpo_seconds{instance="c"}', values: '0.3x19 stale'}
    alert_rule_test:
      - {eval_time: 9m, alertname: WarrenStandbyBehind}
      - eval_time: 12m
        alertname: WarrenStandbyBehind
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'The standby of a is 3m 0s behind the primary', description: 'A failover would lose this much. Run warrenctl standby status at both sites, and check the network between them. See docs/operate/disaster-recovery.md#monitor-the-pair'}}]
      - {eval_time: 19m, alertname: WarrenTwoPrimaries}
      - eval_time: 21m
        alertname: WarrenTwoPrimaries
        exp_alerts: [{exp_labels: {pair: p, severity: critical}, exp_annotations: {summary: 'Both sites of the pair p are primaries (split brain)', description: 'Stop the site with the lower warren_site_timeline, or restore the network between the sites. See docs/operate/disaster-recovery.md#failover'}}]
      - {eval_time: 31m, alertname: WarrenTwoPrimaries}
      - {eval_time: 29m, alertname: WarrenSiteFenced}
      - eval_time: 32m
        alertname: WarrenSiteFenced
        exp_alerts: [{exp_labels: {instance: a, role: fenced, pair: p, side: "0", severity: warning}, exp_annotations: {summary: 'a belongs to a former primary, and the new primary has no standby', description: 'Export the messages that only this site has, and make it the standby. See docs/operate/disaster-recovery.md#failback'}}]
      - {eval_time: 24m, alertname: WarrenStandbyMissing}
      - eval_time: 26m
        alertname: WarrenStandbyMissing
        exp_alerts: [{exp_labels: {instance: c, role: primary, pair: p, side: "1", severity: warning}, exp_annotations: {summary: 'c knows of no standby that can be promoted', description: 'Run warrenctl standby status at both sites. The standby has not been set up, cannot be reached, or is still taking its first base copy. See docs/operate/disaster-recovery.md#monitor-the-pair'}}]
  - name: an archive whose store is away
    interval: 1m
    input_series:
      - {series: 'warren_archive_age_seconds{instance="a"}', values: '1x9 60+60x9'}
    alert_rule_test:
      - {eval_time: 12m, alertname: WarrenArchiveBehind}
      - eval_time: 14m
        alertname: WarrenArchiveBehind
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'The archive of a is 5m 0s behind', description: 'Later changes cannot be restored yet. Run warrenctl archive status, and check the object store and that every Raft group has a leader. A restored cluster needs warrenctl archive start with a new prefix. See docs/operate/archive.md#monitor-and-verify'}}]
  - name: a restored cluster that writes no archive
    interval: 1m
    input_series:
      - {series: 'warren_archive_age_seconds{instance="a"}', values: 'Inf Inf Inf Inf'}
    alert_rule_test:
      - eval_time: 3m
        alertname: WarrenArchiveBehind
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'The archive of a is not written', description: 'Later changes cannot be restored yet. Run warrenctl archive status, and check the object store and that every Raft group has a leader. A restored cluster needs warrenctl archive start with a new prefix. See docs/operate/archive.md#monitor-and-verify'}}]
  - name: a new node without the key of the archive
    interval: 1m
    input_series:
      - {series: 'warren_archive_nodes_without_access{instance="a"}', values: '0 1x9'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenArchiveAtRisk}
      - eval_time: 7m
        alertname: WarrenArchiveAtRisk
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'Some nodes in the cluster of a cannot write the archive', description: 'A change of leader can stop the archive. Run warrenctl archive status, which names the nodes and their errors. See docs/operate/archive.md#monitor-and-verify'}}]
  - name: a site that needs its operator
    interval: 1m
    input_series:
      - {series: 'warren_site_info{instance="a",role="demoted",pair="p",side="0"}', values: '_x5 1x5'}
      - {series: 'warren_site_awaiting_confirmation{instance="a"}', values: '0x4 1x5'}
      - {series: 'warren_standby_problem{instance="a"}', values: '0x4 1x5'}
    alert_rule_test:
      - {eval_time: 5m, alertname: WarrenSwitchoverStuck}
      - eval_time: 7m
        alertname: WarrenSwitchoverStuck
        exp_alerts: [{exp_labels: {instance: a, role: demoted, pair: p, side: "0", severity: critical}, exp_annotations: {summary: 'a has stopped serving for a switchover that has not finished', description: 'Check the standby and the network between the sites. See docs/operate/disaster-recovery.md#switchover'}}]
      - {eval_time: 4m, alertname: WarrenPrimaryAwaitsConfirmation}
      - eval_time: 7m
        alertname: WarrenPrimaryAwaitsConfirmation
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a refuses clients after a restart, because it has not heard from its standby', description: 'Restore the connection to the standby. If you are sure that it was not promoted, run warrenctl standby confirm. See docs/operate/disaster-recovery.md#restart-of-the-primary'}}]
      - {eval_time: 4m, alertname: WarrenStandbyCannotFollow}
      - eval_time: 7m
        alertname: WarrenStandbyCannotFollow
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a reports that the standby cannot follow the primary', description: 'Run warrenctl standby status for the cause and the remedy. See docs/operate/disaster-recovery.md#monitor-the-pair'}}]
  - name: a pair is degraded, then misses its witness, which then has a full disk
    interval: 1m
    input_series:
      - {series: 'warren_degraded{instance="a"}', values: '1x5 0x20'}
      - {series: 'warren_witness_up{instance="a",witness="w"}', values: '1x9 0x4 1x10'}
      - {series: 'warren_witness{instance="w"}', values: '1x25'}
      - {series: 'rabbitmq_alarms_free_disk_space_watermark{instance="w"}', values: '0x19 1x5'}
    alert_rule_test:
      - {eval_time: 45s, alertname: WarrenDegraded}
      - eval_time: 1m
        alertname: WarrenDegraded
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a reports degraded mode: messages are confirmed with fewer copies', description: 'Run warrenctl check_if_degraded to find the missing servers, and start them. Do not stop any other node. See docs/operate/witness.md#degraded-mode'}}]
      - {eval_time: 6m, alertname: WarrenDegraded}
      - {eval_time: 10m, alertname: WarrenWitnessDown}
      - eval_time: 11m
        alertname: WarrenWitnessDown
        exp_alerts: [{exp_labels: {instance: a, witness: w, severity: warning}, exp_annotations: {summary: 'a cannot reach the witness w', description: 'Start the witness or repair the network. Until then, the loss of half of the servers stops the cluster. See docs/operate/witness.md'}}]
      - {eval_time: 19m, alertname: WarrenWitnessAlarm}
      - eval_time: 22m
        alertname: WarrenWitnessAlarm
        exp_alerts: [{exp_labels: {instance: w, severity: warning}, exp_annotations: {summary: 'The witness w is low on disk space or memory', description: 'Publishers are not blocked, but the witness may fail. Free disk space or memory on its machine. See docs/operate/witness.md'}}]
      - {eval_time: 22m, alertname: WarrenPublishersBlocked}
