# Alert rules for Prometheus: name this file under rule_files. Each fires for a node, for one of its links or for a
# cluster, and says what to do.
groups:
  - name: warren
    rules:
      - alert: WarrenMajorityLost
        expr: warren_members_up <= warren_members / 2
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} sees only {{ $value }} members of its cluster, which is no majority: it serves nobody'
          description: 'Start the members that are missing, and it goes on by itself: warrenctl cluster_status names them. If they are lost for good: docs/operate/recovery.md#a-majority-is-lost-for-good'
      - alert: WarrenMajorityAtRisk
        expr: warren_members_up - 1 <= warren_members / 2 and warren_members_up > warren_members / 2 and warren_members > 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Seen from {{ $labels.instance }}: if one more node fails, the cluster serves nobody'
          description: 'Touch no other node before the missing ones are back: warrenctl cluster_status names them. A server that is lost: docs/operate/cluster.md#replace-a-server'
      - alert: WarrenMemberMissing
        expr: warren_members - warren_members_up > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} misses {{ $value }} of the members'
          description: 'warrenctl cluster_status names it. Start it, or if its server is lost: docs/operate/cluster.md#replace-a-server'
      - alert: WarrenPublishersBlocked
        expr: rabbitmq_alarms_free_disk_space_watermark == 1 or rabbitmq_alarms_memory_used_watermark == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is short of disk or memory: publishers of the whole cluster wait'
          description: 'Consumers go on and make room, so see that they run: warrenctl list_queues name messages consumers. More ways: docs/operate/recovery.md#a-full-disk'
      - alert: WarrenDiskFills
        expr: >-
          rabbitmq_disk_space_available_bytes < 4 * rabbitmq_disk_space_available_limit_bytes
          or predict_linear(rabbitmq_disk_space_available_bytes[6h], 86400) < rabbitmq_disk_space_available_limit_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is nearly full, or will be within a day'
          description: 'See whose messages wait: warrenctl list_queues name message_bytes consumers. What happens when it is full: docs/operate/recovery.md#a-full-disk'
      - alert: WarrenDiskStalled
        expr: warren_disk_stalled == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.instance }} does not respond'
          description: 'Queues with a majority of replicas on other nodes continue. Check the disk: docs/operate/recovery.md#a-hanging-disk'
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
          summary: '{{ $value }} messages were discarded in the last 10 minutes, for the reason {{ $labels.reason }}'
          description: 'warrenctl list_queues name discarded_by_reason names the queues, and warrenctl message_totals also covers delayed and half messages. What each reason means: docs/operate/monitoring.md#discarded-messages'
      # A burst of duplicates after a reconnect is deduplication at work. A steady flow may be new messages being lost.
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
          description: 'warrenctl list_queues name discarded_by_reason names the queues. Check whether a producer has restarted its sequence or reuses keys: docs/use/deduplication.md#by-producer-and-sequence'
      - alert: WarrenCertificateEnds
        expr: warren_certificate_not_after_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.protocol }} at {{ $labels.address }} on {{ $labels.instance }} ends in {{ $value | humanizeDuration }}'
          description: 'Put the new files in the place of the old ones: the node takes them within seconds, without a restart'
      - alert: WarrenLinkDown
        expr: warren_link_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.kind }} link {{ $labels.name }} of {{ $labels.instance }} does not run'
          description: 'warrenctl shovel_status and warrenctl federation_status say why. Nothing is lost meanwhile: docs/operate/links.md#state-and-lag'
      - alert: WarrenLinkLags
        expr: warren_link_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.kind }} link {{ $labels.name }} of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind'
          description: 'warrenctl shovel_status and warrenctl federation_status say what waits. The line or the other side is slow: docs/operate/links.md#state-and-lag'
      - alert: WarrenDownstreamAway
        expr: warren_downstream_up == 0 and warren_downstream_messages > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Cluster {{ $labels.downstream }} does not fetch what waits for it from exchange {{ $labels.exchange }}'
          description: 'The link runs at that cluster: look there. warrenctl federation_status --downstreams says what waits here: docs/operate/links.md#state-and-lag'
