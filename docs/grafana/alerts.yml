# Prometheus alert rules for Warren. List this file under rule_files in the Prometheus configuration.
# docs/operate/monitoring.md describes each alert.
groups:
  - name: warren
    rules:
      # The first part knows a job of any name by its metrics of the last day, even if its targets have disappeared.
      # The last two find a target that is down with its whole cluster, or its whole site of a pair, in a job that has others.
      - alert: WarrenNoNodeAnswers
        expr: >-
          (group by (job, namespace) (last_over_time(warren_members[1d])) unless on (job, namespace) warren_members)
          or max by (job, namespace) (up{job="warren"}) == 0
          or group by (job, namespace) (
          last_over_time(rabbitmq_identity_info[1d]) and on (job, instance) (up == 0 and last_over_time(warren_members[1d]))
          unless on (job, instance)
          (last_over_time(rabbitmq_identity_info[1d]) and on (job, rabbitmq_cluster_permanent_id) rabbitmq_identity_info))
          or group by (job, namespace) (
          last_over_time(warren_site_info[1d]) and on (job, instance) up == 0 and on (job, pair) warren_site_info
          unless on (job, instance) (last_over_time(warren_site_info[1d]) and on (job, pair, side) warren_site_info))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No node of a cluster in the job {{ $labels.job }} answers Prometheus'
          description: 'Run warrenctl cluster_status. Start the nodes if they are down, or else repair the connection from Prometheus. If the nodes are permanently lost, see docs/operate/disaster-recovery.md'
      # It leaves out the kinds that have a rule of their own below. Its severity is the finding's.
      - alert: WarrenFinding
        expr: >-
          max by (job, namespace, kind, severity) (warren_findings{
          kind!~"lost_majority|no_leader|node_down|degraded|clients_paused|disk_alarm|memory_alarm|disk_stalled|certificate_expires",
          kind!~"damaged_data|no_good_copy|diverged_replica|last_copy_set_aside|scrub_overdue|parked_messages|parking_blocked",
          kind!~"site_refuses_clients|standby_(behind|problem)|archive_(behind|failing)|link_(down|missing|undeliverable|behind)"}) > 0
        for: 2m
        annotations:
          summary: 'The cluster of the job {{ $labels.job }} has the finding {{ $labels.kind }}'
          description: 'Run warrenctl doctor for the object, the cause and the remedy. See docs/reference/monitoring.md#findings'
      - alert: WarrenMajorityLost
        expr: warren_members_up <= warren_members / 2
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has lost quorum and cannot serve clients (reachable members: {{ $value }})'
          description: 'Run warrenctl cluster_status to find the missing nodes, and start them or repair the network. The cluster then recovers automatically. If the nodes are permanently lost, see docs/operate/recovery.md#lost-majority'
      - alert: WarrenGroupWithoutLeader
        expr: warren_groups_without_leader > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} knows no leader for {{ $value }} of the Raft groups, so their queues are unavailable'
          description: 'Run warrenctl check_for_quorum_queues_without_an_elected_leader --across-all-vhosts to find the queues. Start the missing nodes or repair the network. If the nodes are permanently lost, see docs/operate/recovery.md#all-replicas-of-a-queue-are-lost'
      - alert: WarrenZoneCritical
        expr: warren_zone_critical_groups > 0 and ignoring (lost_zone) count without (lost_zone) (warren_zone_critical_groups) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} reports that the loss of zone {{ $labels.lost_zone }} would stop {{ $value }} of its Raft groups'
          description: 'Run warrenctl check_zone_loss to see which queues would stop. Start any missing nodes, and do not stop nodes in this zone. See docs/operate/replicas.md#check-the-loss-of-a-zone'
      # A node that was drained before it stopped is in maintenance. WarrenMemberMissing still warns of it.
      - alert: WarrenMajorityAtRisk
        expr: >-
          warren_members_up - 1 <= warren_members / 2 and warren_members_up > warren_members / 2 and warren_members > 2
          unless warren_members_up + warren_members_down_drained == warren_members
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} reports that one more node failure would stop the cluster'
          description: 'Do not stop or restart any other node. Run warrenctl cluster_status to find the missing nodes, and start them. If a server is permanently lost, see docs/operate/membership.md#replace-a-failed-server'
      # A server that returns from maintenance has five minutes to catch up.
      - alert: WarrenDegraded
        expr: warren_degraded == 1 unless max_over_time(warren_members_down_drained[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} reports degraded mode: messages are confirmed with fewer copies'
          description: 'Run warrenctl check_if_degraded to find the missing servers, and start them. Do not stop any other node. See docs/operate/witness.md#degraded-mode'
      - alert: WarrenWitnessDown
        expr: warren_witness_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reach the witness {{ $labels.witness }}'
          description: 'Start the witness or repair the network. Until then, the loss of half of the servers stops the cluster. See docs/operate/witness.md'
      - alert: WarrenWitnessAlarm
        expr: (rabbitmq_alarms_free_disk_space_watermark == 1 or rabbitmq_alarms_memory_used_watermark == 1) and warren_witness == 1
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: 'The witness {{ $labels.instance }} is low on disk space or memory'
          description: 'Publishers are not blocked, but the witness may fail. Free disk space or memory on its machine. See docs/operate/witness.md'
      - alert: WarrenMemberMissing
        expr: warren_members - warren_members_up > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reach {{ $value }} of the cluster members'
          description: 'Run warrenctl cluster_status to find the missing nodes, and start them. If a server is permanently lost, see docs/operate/membership.md#replace-a-failed-server'
      - alert: WarrenNodeDrained
        expr: warren_drained == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has been drained for an hour, so it takes no clients and leads no queues'
          description: 'If its maintenance is over, run warrenctl revive on it. See docs/operate/membership.md#drain-a-node'
      - alert: WarrenMarginLost
        expr: warren_stepped_aside == 1 unless warren_witness == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is low on disk space or memory and has stepped aside, so one more sick or failed node can block publishers'
          description: 'The other nodes continue without it. Free disk space or memory on this node, and do not stop any other node. See docs/operate/monitoring.md#resource-alarms'
      - alert: WarrenPublishersBlocked
        expr: >-
          (rabbitmq_alarms_free_disk_space_watermark == 1 or rabbitmq_alarms_memory_used_watermark == 1)
          unless warren_witness == 1 unless warren_stepped_aside == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is low on disk space or memory, and publishers are blocked because too few healthy nodes remain'
          description: 'Free disk space or memory, or let consumers drain the queues. Run warrenctl list_queues name messages consumers to find backlogs. See docs/operate/damage.md#full-disk'
      - alert: WarrenDiskFills
        expr: >-
          rabbitmq_disk_space_available_bytes < 4 * rabbitmq_disk_space_available_limit_bytes
          or predict_linear(rabbitmq_disk_space_available_bytes[6h], 86400) < rabbitmq_disk_space_available_limit_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is nearly full, or will be within a day'
          description: 'Add disk space or reduce the backlog. Run warrenctl list_queues name message_bytes consumers to find the largest queues. See docs/operate/damage.md#full-disk'
      - alert: WarrenDiskStalled
        expr: warren_disk_stalled == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is not responding'
          description: 'Check the disk. Queues with a majority of their replicas on other nodes remain available. See docs/operate/damage.md#stalled-disk'
      - alert: WarrenDamagedFiles
        expr: warren_damaged_files > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has damaged files that have not been repaired'
          description: 'Some data has one copy fewer. Check the disk, and that the other nodes are running. See docs/operate/damage.md#damaged-files'
      - alert: WarrenDamageFound
        expr: increase(warren_scrub_found_files_total[1h]) > 0 or increase(warren_repairs_completed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has found or repaired damage in the last hour'
          description: 'The disk or the memory may be failing. Check them and the kernel log. See docs/operate/damage.md#scrubbing'
      - alert: WarrenNoGoodCopy
        expr: warren_repairs_without_good_copy > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has damaged data of which no replica has a good copy'
          description: 'Run warrenctl list_damaged_messages and list_damaged_replicas. See docs/operate/damage.md#no-good-copy'
      - alert: WarrenLastCopySetAside
        expr: warren_set_aside_last_copies > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has set data aside with messages that the cluster lacks or may lack'
          description: 'Keep the disk. Run warrenctl set_aside, and export and import the messages. See docs/operate/recovery.md#data-that-was-set-aside'
      - alert: WarrenRepairStuck
        expr: warren_repairs_running > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has been repairing a replica for 15 minutes'
          description: 'Check the log of the node, its free disk space, and that the other nodes are running. See docs/operate/damage.md#damaged-files'
      - alert: WarrenReplicasDiffer
        expr: warren_replicas_differing > 0 or increase(warren_replica_mismatches_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has found replicas whose state differs'
          description: 'Search the logs of all nodes for state_differs. See docs/reference/damage.md#replicas-that-differ'
      - alert: WarrenScrubOverdue
        expr: warren_scrub_age_seconds > 2 * (warren_scrub_interval_seconds > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has not completed a scrubbing pass for two intervals'
          description: 'Damage can stay hidden. Raise scrub.rate, or search the log for scrub waits. See docs/operate/damage.md#scrubbing'
      # These reasons usually mean a missing binding, a poison message or consumers that are too slow. The other reasons
      # are routine: a client, an operator, a TTL or a retention setting asked for exactly that removal.
      # A Raft group's counter moves to another instance with its leader. increase() would miss what was discarded during
      # the move, so both rules subtract the lowest value on any instance from the highest.
      - alert: WarrenMessagesDiscarded
        expr: >-
          sum by (cluster_id, reason) (
          max by (cluster_id, group, reason) (max_over_time(warren_messages_discarded_total{reason=~"unroutable|cycle|delivery_limit|length_limit"}[10m]))
          - min by (cluster_id, group, reason) (min_over_time(warren_messages_discarded_total[10m]))
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} messages were discarded in the last 10 minutes (reason: {{ $labels.reason }})'
          description: 'Run warrenctl list_queues name discarded_by_reason to find the queues. For delayed messages and half messages, run warrenctl message_totals. See docs/operate/troubleshooting.md#warren-discarded-the-message'
      - alert: WarrenMessagesParked
        expr: warren_messages_parked > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value }} parked messages, which could not go on'
          description: 'Browse the queues whose names begin with amq.dlq, fix the cause that x-parked-reason gives, and run warrenctl unpark_messages. See docs/use/parked-messages.md#send-parked-messages-on'
      - alert: WarrenParkingBlocked
        expr: warren_parking_blocked > 0
        labels: {severity: warning}
        annotations:
          summary: 'Messages on {{ $labels.instance }} cannot go on, and their parking queue cannot be declared'
          description: 'They wait with their source. Run warrenctl list_vhost_limits --global, and raise max-queues of the virtual host that has reached it. See docs/use/parked-messages.md#the-bound'
      - alert: WarrenHalfMessagesOverdue
        expr: warren_messages_half_overdue > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value }} half messages whose transactions stay open'
          description: 'Run warrenctl list_half_messages, and make sure that their status check queues exist and have consumers. See docs/use/half-messages.md#status-checks'
      # A worker that prefetches the backlog and hangs only moves the age from the first metric to the second.
      # Dead-letter queues count too. To exempt them, scrape /metrics/per-object and add their names to the pattern.
      - alert: WarrenMessagesOld
        expr: >-
          warren_queue_oldest_ready_age_seconds{queue!~"(amq[.]dlq[.]|mqtt-subscription-).*"} > 3600
          or warren_queue_oldest_unacked_age_seconds > 3600
        labels: {severity: warning}
        annotations:
          summary: 'A message on {{ $labels.instance }} has been in its queue for more than an hour'
          description: 'Run warrenctl list_queues name oldest_ready_age_seconds oldest_unacknowledged_age_seconds, and then warrenctl explain queue. See docs/reference/monitoring.md#ages'
      - alert: WarrenKafkaTransactionOld
        expr: warren_kafka_transaction_oldest_seconds > 15 * 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A Kafka transaction on {{ $labels.instance }} has been open for more than 15 minutes'
          description: 'The readers of its partitions wait. Find it with warrenctl list_kafka_transactions, and restart its producer or run warrenctl abort_kafka_transaction. See docs/use/kafka.md#transactions'
      # A burst of duplicates after a reconnect is normal. A steady flow can mean that new messages are being dropped.
      - alert: WarrenDuplicatesPersist
        expr: >-
          sum by (cluster_id) (
          max by (cluster_id, group) (max_over_time(warren_messages_discarded_total{reason="duplicate"}[5m]))
          - min by (cluster_id, group) (min_over_time(warren_messages_discarded_total{reason="duplicate"}[5m]))
          ) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Confirmed publishes have been dropped as duplicates for 30 minutes'
          description: 'Run warrenctl list_queues name discarded_by_reason to find the queues. Check whether a producer has reset its sequence or reuses deduplication keys. See docs/use/deduplication.md'
      # The finding spares short-lived certificates that are renewed in time.
      - alert: WarrenCertificateEnds
        expr: warren_certificate_not_after_seconds - time() < 14 * 86400 and on (instance) warren_findings{kind="certificate_expires"} > 0
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.address }} ({{ $labels.protocol }}) on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: 'Replace the files. The node loads them without a restart. See docs/operate/tls.md#rotate-certificates'
      - alert: WarrenLinkDown
        expr: warren_link_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.kind }} link {{ $labels.name }} on {{ $labels.instance }} is not running'
          description: 'Run warrenctl shovel_status or warrenctl federation_status to see the reason. Queued messages wait at the source until the link recovers. See docs/operate/links.md'
      - alert: WarrenLinkMissing
        expr: >-
          group by (job, namespace, kind, vhost, name, upstream, set_entry) (warren_link_configured)
          unless on (job, namespace, kind, vhost, name, upstream, set_entry) warren_link_up
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'No node runs the link of the {{ $labels.kind }} {{ $labels.name }}{{ with $labels.upstream }} to the upstream {{ . }}{{ end }}'
          description: 'Run warrenctl shovel_status or warrenctl federation_status to see the reason, such as a misspelt upstream in a policy. See docs/operate/links.md#status-and-lag'
      - alert: WarrenLinkLags
        expr: warren_link_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.kind }} link {{ $labels.name }} on {{ $labels.instance }} is {{ $value | humanizeDuration }} behind'
          description: 'Run warrenctl shovel_status or warrenctl federation_status to see the backlog. Check the network and whether the destination is full or slow. See docs/operate/links.md'
      - alert: WarrenLinkUndeliverable
        expr: warren_link_undeliverable_messages > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.kind }} link {{ $labels.name }} on {{ $labels.instance }} cannot deliver {{ $value }} messages'
          description: 'They wait at the source. Read undeliverable_reason in GET /api/shovels or GET /api/federation-links, and remove that cause. See docs/operate/links.md#undeliverable-messages'
      - alert: WarrenCutoverPaused
        expr: warren_cutover_paused == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'A cut-over has kept its clients out of both brokers for a minute'
          description: 'Run warrenctl migrate status. Repeat warrenctl migrate cutover if it no longer runs, or add --abort. See docs/operate/migration.md#if-it-is-interrupted'
      - alert: WarrenLinkLeftQueue
        expr: warren_link_cleanups > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'An ended or changed link of {{ $labels.instance }} has left a queue at its former source'
          description: 'Run warrenctl list_link_cleanups to see the queue and its backlog. Unless a present link may use it, move its messages with a shovel, or delete it. See docs/operate/links.md#federated-exchanges'
      - alert: WarrenDownstreamAway
        expr: warren_downstream_up == 0 and warren_downstream_messages > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Downstream cluster {{ $labels.downstream }} is disconnected and has a backlog from exchange {{ $labels.exchange }}'
          description: 'Check the federation link in the downstream cluster. Run warrenctl federation_status --downstreams in this cluster to see the backlog. See docs/operate/links.md'
      - alert: WarrenArchiveBehind
        expr: warren_archive_age_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The archive of {{ $labels.instance }} is {{ if eq (humanize $value) "+Inf" }}not written{{ else }}{{ $value | humanizeDuration }} behind{{ end }}'
          description: 'Later changes cannot be restored yet. Run warrenctl archive status, and check the object store and that every Raft group has a leader. A restored cluster needs warrenctl archive start with a new prefix. See docs/operate/archive.md#monitor-and-verify'
      - alert: WarrenArchiveAtRisk
        expr: warren_archive_nodes_without_access > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Some nodes in the cluster of {{ $labels.instance }} cannot write the archive'
          description: 'A change of leader can stop the archive. Run warrenctl archive status, which names the nodes and their errors. See docs/operate/archive.md#monitor-and-verify'
      - alert: WarrenStandbyBehind
        expr: warren_standby_rpo_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The standby of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind the primary'
          description: 'A failover would lose this much. Run warrenctl standby status at both sites, and check the network between them. See docs/operate/disaster-recovery.md#monitor-the-pair'
      - alert: WarrenStandbyMissing
        expr: warren_site_info{role=~"primary|standby"} unless on (instance) warren_standby_rpo_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} knows of no standby that can be promoted'
          description: 'Run warrenctl standby status at both sites. The standby has not been set up, cannot be reached, or is still taking its first base copy. See docs/operate/disaster-recovery.md#monitor-the-pair'
      - alert: WarrenStandbyCannotFollow
        expr: warren_standby_problem == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} reports that the standby cannot follow the primary'
          description: 'Run warrenctl standby status for the cause and the remedy. See docs/operate/disaster-recovery.md#monitor-the-pair'
      - alert: WarrenSiteFenced
        expr: warren_site_info{role="fenced"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} belongs to a former primary, and the new primary has no standby'
          description: 'Export the messages that only this site has, and make it the standby. See docs/operate/disaster-recovery.md#failback'
      - alert: WarrenSwitchoverStuck
        expr: warren_site_info{role="demoted"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has stopped serving for a switchover that has not finished'
          description: 'Check the standby and the network between the sites. See docs/operate/disaster-recovery.md#switchover'
      - alert: WarrenPrimaryAwaitsConfirmation
        expr: warren_site_awaiting_confirmation == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} refuses clients after a restart, because it has not heard from its standby'
          description: 'Restore the connection to the standby. If you are sure that it was not promoted, run warrenctl standby confirm. See docs/operate/disaster-recovery.md#restart-of-the-primary'
      # This rule needs a Prometheus that scrapes both sites.
      - alert: WarrenTwoPrimaries
        expr: count by (pair) (count by (pair, side) (warren_site_info{role="primary"})) > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'Both sites of the pair {{ $labels.pair }} are primaries (split brain)'
          description: 'Stop the site with the lower warren_site_timeline, or restore the network between the sites. See docs/operate/disaster-recovery.md#failover'
