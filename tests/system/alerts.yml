# What the rules in docs/grafana/alerts.yml do: promtool test rules. A series is a value per minute.
rule_files: [RULES]
evaluation_interval: 15s
tests:
  - name: three members, then two, then one, seen from a
    interval: 1m
    input_series:
      - {series: 'warren_members{instance="a"}', values: '3x30'}
      - {series: 'warren_members_up{instance="a"}', values: '3x9 2x9 1x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: WarrenMajorityAtRisk}
      - eval_time: 12m
        alertname: WarrenMajorityAtRisk
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'Seen from a: if one more node fails, the cluster serves nobody', description: 'Touch no other node before the missing ones are back: warrenctl cluster_status names them. A server that is lost: docs/operate/cluster.md#replace-a-server'}}]
      - {eval_time: 12m, alertname: WarrenMajorityLost}
      - {eval_time: 25m, alertname: WarrenMajorityAtRisk}
      - eval_time: 25m
        alertname: WarrenMajorityLost
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a sees only 1 members of its cluster, which is no majority: it serves nobody', description: 'Start the members that are missing, and it goes on by itself: warrenctl cluster_status names them. If they are lost for good: docs/operate/recovery.md#a-majority-is-lost-for-good'}}]
      - eval_time: 18m
        alertname: WarrenMemberMissing
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'a misses 1 of the members', description: 'warrenctl cluster_status names it. Start it, or if its server is lost: docs/operate/cluster.md#replace-a-server'}}]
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
  - name: links, disk, certificates, publishers
    interval: 1m
    input_series:
      - {series: 'warren_link_up{instance="a",kind="shovel",name="s"}', values: '1x4 0x30'}
      - {series: 'warren_link_lag_seconds{instance="a",kind="shovel",name="s"}', values: '0x4 0+60x30'}
      - {series: 'warren_downstream_up{instance="a",exchange="x",downstream="south"}', values: '0x30'}
      - {series: 'warren_downstream_messages{instance="a",exchange="x",downstream="south"}', values: '0x9 5x20'}
      - {series: 'warren_certificate_not_after_seconds{instance="a",protocol="https",address="p"}', values: '1209900x30'}
      - {series: 'rabbitmq_disk_space_available_bytes{instance="a"}', values: '1000-10x30'}
      - {series: 'warren_disk_stalled{instance="a"}', values: '0x9 1x20'}
      - {series: 'rabbitmq_disk_space_available_limit_bytes{instance="a"}', values: '50x30'}
      - {series: 'rabbitmq_alarms_memory_used_watermark{instance="a"}', values: '0x9 1x20'}
      - {series: 'rabbitmq_alarms_free_disk_space_watermark{instance="a"}', values: '0x30'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WarrenLinkDown}
      - eval_time: 8m
        alertname: WarrenLinkDown
        exp_alerts: [{exp_labels: {instance: a, kind: shovel, name: s, severity: warning}, exp_annotations: {summary: 'The shovel link s of a does not run', description: 'warrenctl shovel_status and warrenctl federation_status say why. Nothing is lost meanwhile: docs/operate/links.md#state-and-lag'}}]
      - {eval_time: 8m, alertname: WarrenLinkLags}
      - eval_time: 15m
        alertname: WarrenLinkLags
        exp_alerts: [{exp_labels: {instance: a, kind: shovel, name: s, severity: warning}, exp_annotations: {summary: 'The shovel link s of a is 10m 0s behind', description: 'warrenctl shovel_status and warrenctl federation_status say what waits. The line or the other side is slow: docs/operate/links.md#state-and-lag'}}]
      - {eval_time: 9m, alertname: WarrenDownstreamAway}
      - eval_time: 15m
        alertname: WarrenDownstreamAway
        exp_alerts: [{exp_labels: {instance: a, exchange: x, downstream: south, severity: warning}, exp_annotations: {summary: 'Cluster south does not fetch what waits for it from exchange x', description: 'The link runs at that cluster: look there. warrenctl federation_status --downstreams says what waits here: docs/operate/links.md#state-and-lag'}}]
      - {eval_time: 4m, alertname: WarrenCertificateEnds}
      - eval_time: 15m
        alertname: WarrenCertificateEnds
        exp_alerts: [{exp_labels: {instance: a, protocol: https, address: p, severity: warning}, exp_annotations: {summary: 'The certificate of https at p on a ends in 13d 23h 50m 0s', description: 'Put the new files in the place of the old ones: the node takes them within seconds, without a restart'}}]
      - {eval_time: 9m, alertname: WarrenDiskStalled}
      - eval_time: 15m
        alertname: WarrenDiskStalled
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'The disk of a does not respond', description: 'Queues with a majority of replicas on other nodes continue. Check the disk: docs/operate/recovery.md#a-hanging-disk'}}]
      - {eval_time: 5m, alertname: WarrenDiskFills}
      - eval_time: 25m
        alertname: WarrenDiskFills
        exp_alerts: [{exp_labels: {instance: a, severity: warning}, exp_annotations: {summary: 'The disk of a is nearly full, or will be within a day', description: 'See whose messages wait: warrenctl list_queues name message_bytes consumers. What happens when it is full: docs/operate/recovery.md#a-full-disk'}}]
      - {eval_time: 9m, alertname: WarrenPublishersBlocked}
      - eval_time: 15m
        alertname: WarrenPublishersBlocked
        exp_alerts: [{exp_labels: {instance: a, severity: critical}, exp_annotations: {summary: 'a is short of disk or memory: publishers of the whole cluster wait', description: 'Consumers go on and make room, so see that they run: warrenctl list_queues name messages consumers. More ways: docs/operate/recovery.md#a-full-disk'}}]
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
        exp_alerts: [{exp_labels: {cluster_id: north, reason: length_limit, severity: warning}, exp_annotations: {summary: '3 messages were discarded in the last 10 minutes, for the reason length_limit', description: 'warrenctl list_queues name discarded_by_reason names the queues, and warrenctl message_totals also covers delayed and half messages. What each reason means: docs/operate/monitoring.md#discarded-messages'}}]
      - {eval_time: 18m, alertname: WarrenMessagesDiscarded}
      - eval_time: 22m
        alertname: WarrenMessagesDiscarded
        exp_alerts: [{exp_labels: {cluster_id: north, reason: unroutable, severity: warning}, exp_annotations: {summary: '2 messages were discarded in the last 10 minutes, for the reason unroutable', description: 'warrenctl list_queues name discarded_by_reason names the queues, and warrenctl message_totals also covers delayed and half messages. What each reason means: docs/operate/monitoring.md#discarded-messages'}}]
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
        exp_alerts: [{exp_labels: {cluster_id: north, severity: warning}, exp_annotations: {summary: 'Confirmed publishes have been dropped as duplicates for 30 minutes', description: 'warrenctl list_queues name discarded_by_reason names the queues. Check whether a producer has restarted its sequence or reuses keys: docs/use/deduplication.md#by-producer-and-sequence'}}]
