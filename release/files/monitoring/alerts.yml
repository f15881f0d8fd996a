# Alert rules for Prometheus, over what /metrics of every node has: rule_files in prometheus.yml.
groups:
  - name: trine
    rules:
      # These two need no running node. They remember a node for one day.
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
          summary: "No node of the cluster reports metrics"
          description: "All nodes are down, or service discovery no longer lists them."
      - alert: TrineNodeAway
        expr: max by (job, namespace) (trine_nodes - trine_nodes_alive) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} of the cluster's nodes are not heard"
          description: "trine status says which. One that never comes back is removed with trine node remove."
      - alert: TrineNodeNotServing
        expr: trine_node_serving == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} hears no majority of its cluster"
          description: "Clients that are connected to it wait. Look at the network between the nodes."
      # Every node reports on every node, so these fire also if the affected one cannot be scraped.
      - alert: TrineDiskUnusable
        expr: max by (job, namespace, node_id, condition) (trine_node_condition{condition=~"disk_stalled|disk_full"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node_id }} cannot write to its disk ({{ $labels.condition }})"
          description: "It stores nothing and cannot vote. Check the disk, or free space on it."
      - alert: TrineDiskSlow
        expr: max by (job, namespace, node_id) (trine_node_condition{condition="disk_slow"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of node {{ $labels.node_id }} is much slower than the others"
          description: "Its leaderships move to other nodes. trine status shows its flush latency."
      - alert: TrineNodesPartitioned
        expr: max by (job, namespace, node_id, peer_id) (trine_node_unreachable) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node_id }} cannot reach node {{ $labels.peer_id }}"
          description: "Both are running. Check the routes and firewalls between them."
      - alert: TrineNodeFlapping
        expr: max by (job, namespace, node_id) (trine_node_condition{condition="probation"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} is on a long probation"
          description: "Its disk or network has failed several times in a row. trine events --kind node lists the faults."
      - alert: TrineZoneLossNotSurvived
        expr: >
          max by (job, namespace, rack) (trine_zone_streams_at_risk) > 0
          or max by (job, namespace, rack) (trine_zone_metadata_at_risk) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The loss of zone {{ $labels.rack }} would stop the cluster or replicated queues, or lose messages"
          description: "trine status lists what is affected, and warns if the layout is the cause."
      - alert: TrineInSyncInOneZone
        expr: max by (job, namespace) (trine_streams_in_one_zone) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queues or partitions have in-sync replicas in only one zone"
          description: "Their latest messages would be lost with that zone."
      - alert: TrineRiskUnknown
        expr: min by (job, namespace) (trine_streams_risk_unknown) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No node can tell what {{ $value }} queues or partitions would survive"
          description: "Their leaders do not report on their replicas. trine status names the nodes that do not answer."
      - alert: TrineStreamsDown
        expr: max by (job, namespace) (trine_streams_down) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queues or partitions do not serve"
          description: "trine status lists them, with the nodes that they wait for."
      - alert: TrineStreamsAtRisk
        expr: max by (job, namespace) (trine_streams_at_risk) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queues or partitions would not survive another node's failure"
          description: "Replicas are down, lagging, unable to write or not created. trine status names the cause."
      - alert: TrineCopiesBehind
        expr: trine_copy_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A copy of what {{ $labels.instance }} leads is {{ $value | humanizeDuration }} behind"
          description: "The node that has it is overloaded, or its disk or network is slow."
      - alert: TrineDataDamaged
        expr: trine_disk_streams_damaged > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lacks bytes of {{ $value }} streams"
          description: "It fetches them from other copies. If it stays so, there is none: trine status lists them."
      - alert: TrineDiskFillsUp
        expr: predict_linear(trine_disk_free_bytes[1h], 4 * 3600) < trine_disk_reserve_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours"
          description: "Below the reserve, queues and topics that no other node has take nothing."
      - alert: TrineFlushesSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(trine_flush_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Flushes on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: "Publishers wait for them."
      - alert: TrineMemoryShort
        expr: trine_budget_used_bytes / trine_budget_limit_bytes > 0.75
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} slows its clients down for want of memory"
          description: "Give it more with --memory-max, or spread the clients over more nodes."
      - alert: TrineNothingConsumed
        expr: >
          sum by (job, namespace, protocol) (deriv(trine_waiting_messages[30m])) > 0
          and sum by (job, namespace, protocol) (rate(trine_messages_out_total[30m])) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.protocol }} pile up, and no client takes any"
          description: "The console lists queues by how many wait, and groups by their lag."
      - alert: TrineClientsRefused
        expr: sum by (job, namespace, protocol) (rate(trine_refusals_total[5m])) > 0.2
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "Clients of {{ $labels.protocol }} are refused again and again"
          description: "The console says who, and why."
