# Prometheus alerting rules for Trine. Scrape /metrics on every node, and add this file to rule_files in prometheus.yml.
groups:
  - name: trine
    rules:
      # The first two rules fire even if no node is running. They cover nodes that were scraped within the last day.
      - alert: TrineNodeDown
        expr: up == 0 and on (job, instance) max_over_time(trine_node_serving[1d])
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "The node is down, or Prometheus cannot reach it."
      - alert: TrineClusterAbsent
        expr: >
          group by (job, namespace) (max_over_time(trine_node_serving[1d]))
          unless group by (job, namespace) (trine_node_serving)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node in the cluster is reporting metrics"
          description: "All nodes are down, or service discovery no longer lists them."
      # These rules cover every reason and warning of 'trine status'. The rules below them give details for some.
      - alert: TrineStatusCritical
        expr: max by (job, namespace) (trine_status) == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The status of the cluster is critical"
          description: "Run 'trine status' to see the reasons and the next steps."
      - alert: TrineStatusDegraded
        expr: max by (job, namespace) (trine_status) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The status of the cluster has not been OK for 15 minutes"
          description: "Run 'trine status' to see the reasons and the next steps."
      - alert: TrineClientsLockedOut
        expr: group by (job, namespace, kind) (trine_status_findings{type="reason", kind=~"advertised_port|certificate_expired"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Clients cannot connect ({{ $labels.kind }})"
          description: "The load balancer does not answer, or a certificate has expired. Run 'trine status' to see which."
      - alert: TrineStatusWarning
        expr: group by (job, namespace, kind) (trine_status_findings{type="warning", kind!="advertised_port"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The status of the cluster has the warning {{ $labels.kind }}"
          description: "Run 'trine status' to see the warning and its remedy."
      - alert: TrineNodeAway
        expr: max by (job, namespace) (trine_nodes - trine_nodes_alive) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} node(s) are down or unreachable"
          description: "Run 'trine status' to identify the nodes. If a node is lost permanently, remove it with 'trine node remove'."
      - alert: TrineRepairPending
        expr: max by (job, namespace) (trine_repair_replicas{state="pending"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas of a node that is down will be recreated on other nodes"
          description: "Run 'trine status' to see when the repair begins. To prevent it, restart the node or run 'trine cluster repair-after off'."
      - alert: TrineRepairBlocked
        expr: max by (job, namespace) (trine_repair_replicas{state="blocked"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas of a node that is down cannot be replaced automatically"
          description: "Run 'trine status' to see why the repair is blocked."
      - alert: TrineNodeNotServing
        expr: trine_node_serving == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the cluster"
          description: "This node cannot serve client requests until it reaches a majority. Check the network between the nodes."
      # Every node reports on every node, so these rules fire even if the affected node cannot be scraped.
      - alert: TrineDiskUnusable
        expr: max by (job, namespace, node_id, condition) (trine_node_condition{condition=~"disk_stalled|disk_full"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node_id }} cannot write to its disk ({{ $labels.condition }})"
          description: "The node cannot store messages or vote. Check the disk, or free up space."
      - alert: TrineDiskSlow
        expr: max by (job, namespace, node_id) (trine_node_condition{condition="disk_slow"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of node {{ $labels.node_id }} is much slower than those of the other nodes"
          description: "The cluster is moving the leaders of queues and partitions to other nodes. Run 'trine status' to see how long writes take."
      - alert: TrineNodeSlow
        expr: max by (job, namespace, node_id, condition) (trine_node_condition{condition=~"network_slow|cpu_slow"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} is much slower than the other nodes ({{ $labels.condition }})"
          description: "The cluster is moving the leaders of queues and partitions to other nodes. Check the node's network and its CPU limit."
      - alert: TrineClockWrong
        expr: max by (job, namespace, node_id) (trine_node_condition{condition="clock_wrong"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of node {{ $labels.node_id }} differs from the cluster time"
          description: "Check the time synchronization (NTP) of the node. Run 'trine status' to see the offset."
      - alert: TrineClusterTimeInDoubt
        expr: max by (job, namespace) (trine_cluster_time_in_doubt) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Retention by age is postponed because the cluster time is in doubt"
          description: "Check the clocks of all nodes. Run 'trine status' to see the reason, and when retention resumes."
      - alert: TrineNodesPartitioned
        expr: max by (job, namespace, node_id, peer_id) (trine_node_unreachable) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node_id }} cannot reach node {{ $labels.peer_id }}"
          description: "Both nodes are running. Check the routes and firewalls between them."
      - alert: TrineNodeFlapping
        expr: max by (job, namespace, node_id) (trine_node_condition{condition="probation"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} has had repeated disk or network faults"
          description: "The cluster temporarily prefers other nodes as leaders. Run 'trine events --kind node' to list the faults."
      - alert: TrineZoneLossNotSurvived
        expr: >
          max by (job, namespace, rack) (trine_zone_streams_at_risk) > 0
          or max by (job, namespace, rack) (trine_zone_metadata_at_risk) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A failure of zone {{ $labels.rack }} would cause an outage or message loss"
          description: "Run 'trine status' to list the affected queues and topics, and to check the placement of nodes in zones."
      - alert: TrineInSyncInOneZone
        expr: max by (job, namespace) (trine_streams_in_one_zone) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queues or partitions have in-sync replicas in only one zone"
          description: "A failure of that zone would lose the most recent messages of these queues and partitions."
      - alert: TrineRiskUnknown
        expr: min by (job, namespace) (trine_streams_risk_unknown) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The fault tolerance of {{ $value }} queues or partitions is unknown"
          description: "The leaders of these queues and partitions are not reporting replica status. Run 'trine status' to find the unresponsive nodes."
      - alert: TrineStreamsDown
        expr: max by (job, namespace) (trine_streams_down) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queues or partitions are unavailable"
          description: "Run 'trine status' to list the unavailable queues and partitions and the nodes that they need."
      - alert: TrineStreamsAtRisk
        expr: max by (job, namespace) (trine_streams_at_risk) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queues or partitions would not survive another node failure"
          description: "Replicas are down, lagging, unable to write, or not yet created. Run 'trine status' to find the cause."
      - alert: TrineCopiesBehind
        expr: trine_copy_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A replica is {{ $value | humanizeDuration }} behind its leader on {{ $labels.instance }}"
          description: "The node that hosts the replica is overloaded, or its disk or network is slow."
      - alert: TrineMessagesLost
        expr: time() - max by (job, namespace) (trine_last_loss_timestamp_seconds{certainty="certain"} > 0) < 3600
        labels: {severity: critical}
        annotations:
          summary: "Acknowledged messages were lost within the last hour"
          description: "Run 'trine events --kind loss' to see the cause and the affected queues and topics."
      - alert: TrineMessagesPossiblyLost
        expr: time() - max by (job, namespace) (trine_last_loss_timestamp_seconds{certainty="possible"} > 0) < 3600
        labels: {severity: warning}
        annotations:
          summary: "Acknowledged messages may have been lost within the last hour"
          description: "Run 'trine events --kind loss' to see the cause and the affected queues and topics."
      - alert: TrineDataDamaged
        expr: trine_disk_streams_damaged > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have corrupt or missing data"
          description: "The node repairs the affected replicas with data from other nodes. If the alert persists, no intact replica is available. Run 'trine status' for details."
      - alert: TrineBucketUnavailable
        expr: trine_tier_available == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the bucket of tiered storage"
          description: "History cannot be read, and the disk keeps all new records. Run 'trine status' to see the error and the time until the disk is full."
      - alert: TrineUploadsFailing
        expr: trine_tier_streams_failing > 0 and trine_tier_available == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Tiered storage is overdue or keeps failing for {{ $value }} partitions on {{ $labels.instance }}"
          description: "Their records stay on disk. Run 'trine status' to see the error, or the transaction that blocks the uploads."
      - alert: TrineRemoteDataDamaged
        expr: trine_tier_objects_damaged > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found {{ $value }} missing or corrupt objects in the bucket"
          description: "Consumers cannot read past these objects. Run 'trine status' to see their offsets, their keys and the remedies."
      - alert: TrineDiskFillsUp
        expr: predict_linear(trine_disk_free_bytes[1h], 4 * 3600) < trine_disk_reserve_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is predicted to fill up within four hours"
          description: "Free up or add disk space. When the disk is almost full, queues and partitions that have no replica on another node reject new messages."
      - alert: TrineFlushesSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(trine_flush_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The p99 disk flush latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "Slow flushes delay acknowledgments to publishers. Check the disk."
      - alert: TrineMemoryShort
        expr: trine_budget_used_bytes / trine_budget_limit_bytes > 0.75
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on memory and is throttling clients"
          description: "Increase --memory-max, or spread the clients across more nodes."
      - alert: TrineNothingConsumed
        expr: >
          sum by (job, namespace, protocol) (deriv(trine_waiting_messages[30m])) > 0
          and sum by (job, namespace, protocol) (rate(trine_messages_out_total[30m])) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.protocol }} backlog is growing and no messages are being consumed"
          description: "Check the consumers. The console shows the backlog of each queue and the lag of each consumer group."
      - alert: TrineTransferFailing
        expr: sum by (job, namespace, kind) (trine_transfers{state="failed"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A {{ $labels.kind }} transfer keeps failing and moves no messages"
          description: "Run 'trine status' to see the shovel or federation link and the reason."
      - alert: TrineLinkDown
        expr: >
          max by (job, namespace, link) (trine_link_info)
          unless on (job, namespace, link) (trine_link_connected == 1 or trine_link_paused == 1 or trine_link_phase{phase="complete"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Link {{ $labels.link }} has no contact with the other cluster, or runs on no node"
          description: "Nothing is being copied. Run 'trine link status {{ $labels.link }}' to see the reason."
      - alert: TrineLinkFenced
        expr: max by (job, namespace, link) (trine_link_phase{phase="fenced"})
        labels: {severity: critical}
        annotations:
          summary: "This cluster is fenced, because the other cluster of link {{ $labels.link }} was promoted"
          description: "The new primary has no standby until you run 'trine link rejoin {{ $labels.link }}' on this cluster."
      - alert: TrineLinkFailing
        expr: max by (job, namespace, link) (trine_link_problems > 0 and trine_link_connected == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} cannot copy some of its data"
          description: "Run 'trine link status {{ $labels.link }}' to see the objects and the reasons."
      - alert: TrineLinkLagging
        expr: max by (job, namespace, link) (trine_link_lag_seconds > 60 and trine_link_ready == 1 and trine_link_paused == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} lags by {{ $value | humanizeDuration }}"
          description: "Writes of that period exist only on the source. Check the network and --outbound-rate-max."
      - alert: TrineLinkPaused
        expr: max by (job, namespace, link) (trine_link_paused) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} has been paused for an hour"
          description: "Nothing is being copied. Run 'trine link resume {{ $labels.link }}' on the destination."
      - alert: TrineHandlerPanicked
        expr: increase(trine_handler_panics_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A request on {{ $labels.instance }} failed because of a bug in Trine"
          description: "The node closed the client's connection. Search its log for 'recovered from a panic', and report the stack."
      - alert: TrineAuthBackendUnavailable
        expr: trine_auth_backend_available == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the authentication backend {{ $labels.backend }}"
          description: "The users of this backend cannot log in. Run 'trine status' to see the error."
      - alert: TrineAuthGroupMissing
        expr: trine_auth_groups_missing > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot find a group of the authentication backend {{ $labels.backend }}"
          description: "The group's deny rules now apply to all users of the directory. Run 'trine status' to see the group."
      - alert: TrineClientsRefused
        expr: sum by (job, namespace, protocol) (rate(trine_refusals_total[5m])) > 0.2
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "Requests from {{ $labels.protocol }} clients are being rejected repeatedly"
          description: "Run 'trine events --kind refused' to see the clients and the reasons."
