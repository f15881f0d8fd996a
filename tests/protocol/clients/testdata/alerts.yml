# What promtool test rules checks.
rule_files: [../../../../release/files/monitoring/alerts.yml]
evaluation_interval: 30s
tests:
  - name: a calm cluster raises no alert
    interval: 30s
    input_series:
      - {series: 'trine_nodes{job="trine",instance="a"}', values: '3x120'}
      - {series: 'trine_nodes_alive{job="trine",instance="a"}', values: '3x120'}
      - {series: 'trine_node_serving{job="trine",instance="a"}', values: '1x120'}
      - {series: 'trine_streams_down{job="trine",instance="a"}', values: '0x120'}
      - {series: 'trine_disk_free_bytes{job="trine",instance="a"}', values: '1000000000000-1000x120'}
      - {series: 'trine_disk_reserve_bytes{job="trine",instance="a"}', values: '100000000x120'}
      - {series: 'trine_waiting_messages{job="trine",instance="a",protocol="kafka"}', values: '0+10x120'}
      - {series: 'trine_messages_out_total{job="trine",instance="a",protocol="kafka"}', values: '0+10x120'}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 55m, exp_samples: [{labels: '{}', value: 0}]}
  - name: a node dies, and queues stop
    interval: 30s
    input_series:
      - {series: 'trine_nodes{job="trine",instance="a"}', values: '3x20'}
      - {series: 'trine_nodes_alive{job="trine",instance="a"}', values: '3x4 2x16'}
      - {series: 'trine_streams_down{job="trine",instance="a"}', values: '0x4 7x16'}
    alert_rule_test:
      - {eval_time: 2m, alertname: TrineNodeAway}
      - eval_time: 5m
        alertname: TrineNodeAway
        exp_alerts:
          - exp_labels: {job: trine, severity: critical}
            exp_annotations:
              summary: "1 node(s) are down or unreachable"
              description: "Run 'trine status' to identify the nodes. If a node is lost permanently, remove it with 'trine node remove'."
      - eval_time: 5m
        alertname: TrineStreamsDown
        exp_alerts:
          - exp_labels: {job: trine, severity: critical}
            exp_annotations:
              summary: "7 queues or partitions are unavailable"
              description: "Run 'trine status' to list the unavailable queues and partitions and the nodes that they need."
  - name: a repair is pending, and then runs except for two replicas
    interval: 30s
    input_series:
      - {series: 'trine_repair_replicas{job="trine",instance="a",state="pending"}', values: '12x60 0x20'}
      - {series: 'trine_repair_replicas{job="trine",instance="a",state="blocked"}', values: '2x80'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 4m, exp_samples: [{labels: '{}', value: 0}]}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TrineRepairPending"}', value: 1}]
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples: [{labels: '{alertname="TrineRepairBlocked"}', value: 1}]
  - name: a disk fills up, and nobody consumes
    interval: 30s
    input_series:
      - {series: 'trine_disk_free_bytes{job="trine",instance="a"}', values: '10000000000-50000000x120'}
      - {series: 'trine_disk_reserve_bytes{job="trine",instance="a"}', values: '100000000x120'}
      - {series: 'trine_waiting_messages{job="trine",instance="a",protocol="kafka"}', values: '0+10x120'}
      - {series: 'trine_messages_out_total{job="trine",instance="a",protocol="kafka"}', values: '5x120'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="TrineDiskFillsUp"}', value: 1}
          - {labels: '{alertname="TrineNothingConsumed"}', value: 1}
  - name: the only node dies, and the pods of another cluster disappear from service discovery
    interval: 30s
    input_series:
      - {series: 'up{job="trine",instance="a"}', values: '1x4 0x20'}
      - {series: 'trine_node_serving{job="trine",instance="a"}', values: '1x4 stale'}
      - {series: 'trine_node_serving{job="pods",namespace="x",instance="b"}', values: '1x4 stale'}
      - {series: 'trine_node_serving{job="pods",namespace="y",instance="c"}', values: '1x24'}
      - {series: 'up{job="pods",namespace="y",instance="not-trine"}', values: '0x24'}
    promql_expr_test:
      - expr: 'count by (alertname, job, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TrineNodeDown",job="trine"}', value: 1}
          - {labels: '{alertname="TrineClusterAbsent",job="trine"}', value: 1}
          - {labels: '{alertname="TrineClusterAbsent",job="pods",namespace="x"}', value: 1}
  - name: a healthy cluster in the same job hides nothing
    interval: 30s
    input_series:
      - {series: 'trine_nodes{job="pods",namespace="x",instance="a"}', values: '3x120'}
      - {series: 'trine_nodes_alive{job="pods",namespace="x",instance="a"}', values: '2x120'}
      - {series: 'trine_waiting_messages{job="pods",namespace="x",instance="a",protocol="kafka"}', values: '0+10x120'}
      - {series: 'trine_messages_out_total{job="pods",namespace="x",instance="a",protocol="kafka"}', values: '5x120'}
      - {series: 'trine_nodes{job="pods",namespace="y",instance="b"}', values: '3x120'}
      - {series: 'trine_nodes_alive{job="pods",namespace="y",instance="b"}', values: '3x120'}
      - {series: 'trine_messages_out_total{job="pods",namespace="y",instance="b",protocol="kafka"}', values: '0+10x120'}
    promql_expr_test:
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="TrineNodeAway",namespace="x"}', value: 1}
          - {labels: '{alertname="TrineNothingConsumed",namespace="x"}', value: 1}
  - name: half-broken nodes raise one alert each, however many nodes report them
    interval: 30s
    input_series:
      - {series: 'trine_node_condition{job="trine",instance="a",node_id="2",condition="disk_stalled"}', values: '0x2 1x20'}
      - {series: 'trine_node_condition{job="trine",instance="b",node_id="2",condition="disk_stalled"}', values: '0x2 1x20'}
      - {series: 'trine_node_condition{job="trine",instance="a",node_id="2",condition="disk_full"}', values: '0x22'}
      - {series: 'trine_node_condition{job="trine",instance="a",node_id="3",condition="disk_slow"}', values: '0x2 1x20'}
      - {series: 'trine_node_condition{job="trine",instance="a",node_id="6",condition="cpu_slow"}', values: '0x2 1x20'}
      - {series: 'trine_node_condition{job="trine",instance="a",node_id="4",condition="probation"}', values: '0x2 1x20'}
      - {series: 'trine_node_condition{job="trine",instance="a",node_id="5",condition="probation"}', values: '0x17 1 0x4'}
      - {series: 'trine_node_unreachable{job="trine",instance="a",node_id="1",peer_id="3"}', values: '1x22'}
    alert_rule_test:
      - eval_time: 5m
        alertname: TrineNodesPartitioned
        exp_alerts:
          - exp_labels: {job: trine, severity: critical, node_id: "1", peer_id: "3"}
            exp_annotations:
              summary: "Node 1 cannot reach node 3"
              description: "Both nodes are running. Check the routes and firewalls between them."
    promql_expr_test:
      - expr: 'count by (alertname, node_id) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="TrineDiskUnusable",node_id="2"}', value: 1}
          - {labels: '{alertname="TrineDiskSlow",node_id="3"}', value: 1}
          - {labels: '{alertname="TrineNodeSlow",node_id="6"}', value: 1}
          - {labels: '{alertname="TrineNodeFlapping",node_id="4"}', value: 1}
          - {labels: '{alertname="TrineNodesPartitioned",node_id="1"}', value: 1}
  - name: a wrong clock, and a time that is in doubt
    interval: 30s
    input_series:
      - {series: 'trine_node_condition{job="trine",instance="a",node_id="2",condition="clock_wrong"}', values: '1x20'}
      - {series: 'trine_cluster_time_in_doubt{job="trine",instance="a"}', values: '1x20'}
    promql_expr_test:
      - expr: 'count by (alertname, node_id) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="TrineClockWrong",node_id="2"}', value: 1}
          - {labels: '{alertname="TrineClusterTimeInDoubt"}', value: 1}
  - name: zones that the cluster would not survive, and risks that no node knows
    interval: 30s
    input_series:
      - {series: 'trine_zone_streams_at_risk{job="trine",instance="a",rack="east"}', values: '4x40'}
      - {series: 'trine_zone_metadata_at_risk{job="trine",instance="a",rack="east"}', values: '1x40'}
      - {series: 'trine_zone_streams_at_risk{job="trine",instance="a",rack="west"}', values: '0x40'}
      - {series: 'trine_zone_metadata_at_risk{job="trine",instance="a",rack="west"}', values: '1x40'}
      - {series: 'trine_zone_streams_at_risk{job="trine",instance="a",rack="north"}', values: '0x40'}
      - {series: 'trine_streams_in_one_zone{job="trine",instance="a"}', values: '4x40'}
      - {series: 'trine_streams_risk_unknown{job="trine",instance="a"}', values: '2x40'}
      - {series: 'trine_streams_risk_unknown{job="trine",instance="b"}', values: '0x20 2x20'}
    alert_rule_test:
      - {eval_time: 9m, alertname: TrineRiskUnknown}
    promql_expr_test:
      - expr: 'count by (alertname, rack) (ALERTS{alertstate="firing"})'
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="TrineZoneLossNotSurvived",rack="east"}', value: 1}
          - {labels: '{alertname="TrineZoneLossNotSurvived",rack="west"}', value: 1}
          - {labels: '{alertname="TrineInSyncInOneZone"}', value: 1}
          - {labels: '{alertname="TrineRiskUnknown"}', value: 1}
  - name: a failing shovel, and a federation link that is only stopped
    interval: 30s
    input_series:
      - {series: 'trine_transfers{job="trine",instance="a",kind="shovel",state="failed"}', values: '1x20'}
      - {series: 'trine_transfers{job="trine",instance="a",kind="federation",state="stopped"}', values: '1x20'}
    promql_expr_test:
      - expr: 'count by (alertname, kind) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="TrineTransferFailing",kind="shovel"}', value: 1}
  - name: links that are disconnected, unplaced, fenced, failing, lagging and paused, and ones that need no attention
    interval: 30s
    input_series:
      - {series: 'trine_link_info{job="trine",instance="a",link="disconnected"}', values: '1x130'}
      - {series: 'trine_link_connected{job="trine",instance="a",link="disconnected"}', values: '0x130'}
      - {series: 'trine_link_problems{job="trine",instance="a",link="disconnected"}', values: '1x130'}
      - {series: 'trine_link_info{job="trine",instance="a",link="unplaced"}', values: '1x130'}
      - {series: 'trine_link_phase{job="trine",instance="a",link="fenced",phase="fenced"}', values: '1x130'}
      - {series: 'trine_link_connected{job="trine",instance="a",link="failing"}', values: '1x130'}
      - {series: 'trine_link_problems{job="trine",instance="a",link="failing"}', values: '2x130'}
      - {series: 'trine_link_lag_seconds{job="trine",instance="a",link="lagging"}', values: '90x130'}
      - {series: 'trine_link_ready{job="trine",instance="a",link="lagging"}', values: '1x130'}
      - {series: 'trine_link_paused{job="trine",instance="a",link="lagging"}', values: '0x130'}
      - {series: 'trine_link_info{job="trine",instance="a",link="paused"}', values: '1x130'}
      - {series: 'trine_link_paused{job="trine",instance="a",link="paused"}', values: '1x130'}
      - {series: 'trine_link_ready{job="trine",instance="a",link="paused"}', values: '1x130'}
      - {series: 'trine_link_lag_seconds{job="trine",instance="a",link="paused"}', values: '90x130'}
      - {series: 'trine_link_info{job="trine",instance="a",link="copying"}', values: '1x130'}
      - {series: 'trine_link_connected{job="trine",instance="b",link="copying"}', values: '1x130'}
      - {series: 'trine_link_ready{job="trine",instance="b",link="copying"}', values: '0x130'}
      - {series: 'trine_link_paused{job="trine",instance="b",link="copying"}', values: '0x130'}
      - {series: 'trine_link_lag_seconds{job="trine",instance="b",link="copying"}', values: '900x130'}
      - {series: 'trine_link_info{job="trine",instance="a",link="complete"}', values: '1x130'}
      - {series: 'trine_link_phase{job="trine",instance="a",link="complete",phase="complete"}', values: '1x130'}
    promql_expr_test:
      - expr: 'count by (alertname, link) (ALERTS{alertstate="firing"})'
        eval_time: 62m
        exp_samples:
          - {labels: '{alertname="TrineLinkDown",link="disconnected"}', value: 1}
          - {labels: '{alertname="TrineLinkDown",link="unplaced"}', value: 1}
          - {labels: '{alertname="TrineLinkFenced",link="fenced"}', value: 1}
          - {labels: '{alertname="TrineLinkFailing",link="failing"}', value: 1}
          - {labels: '{alertname="TrineLinkLagging",link="lagging"}', value: 1}
          - {labels: '{alertname="TrineLinkPaused",link="paused"}', value: 1}
  - name: a recent certain loss, a recent possible one, an old one, and none
    interval: 1m
    input_series:
      - {series: 'trine_last_loss_timestamp_seconds{job="certain",certainty="certain"}', values: '_x65 3800x5'}
      - {series: 'trine_last_loss_timestamp_seconds{job="possible",certainty="possible"}', values: '0x64 3800x5'}
      - {series: 'trine_last_loss_timestamp_seconds{job="old",certainty="certain"}', values: '1x70'}
      - {series: 'trine_last_loss_timestamp_seconds{job="none",certainty="possible"}', values: '0x70'}
    promql_expr_test:
      - expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})'
        eval_time: 68m
        exp_samples:
          - {labels: '{alertname="TrineMessagesLost",job="certain"}', value: 1}
          - {labels: '{alertname="TrineMessagesPossiblyLost",job="possible"}', value: 1}
  - name: a bucket that is unavailable, uploads that fail, a damaged object, and a short outage
    interval: 30s
    input_series:
      - {series: 'trine_tier_available{job="trine",instance="unavailable"}', values: '0x30'}
      - {series: 'trine_tier_streams_failing{job="trine",instance="unavailable"}', values: '4x30'}
      - {series: 'trine_tier_available{job="trine",instance="failing"}', values: '1x30'}
      - {series: 'trine_tier_streams_failing{job="trine",instance="failing"}', values: '1x30'}
      - {series: 'trine_tier_objects_damaged{job="trine",instance="damaged"}', values: '1x30'}
      - {series: 'trine_tier_available{job="trine",instance="brief"}', values: '1x21 0x3 1x5'}
      - {series: 'trine_tier_streams_failing{job="trine",instance="brief"}', values: '0x30'}
      - {series: 'trine_tier_objects_damaged{job="trine",instance="brief"}', values: '0x30'}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="TrineBucketUnavailable",instance="unavailable"}', value: 1}
          - {labels: '{alertname="TrineUploadsFailing",instance="failing"}', value: 1}
          - {labels: '{alertname="TrineRemoteDataDamaged",instance="damaged"}', value: 1}
  - name: an authentication backend that is unavailable, a short outage, and a missing group
    interval: 30s
    input_series:
      - {series: 'trine_auth_backend_available{job="trine",instance="unavailable",backend="ldap"}', values: '0x30'}
      - {series: 'trine_auth_backend_available{job="trine",instance="brief",backend="ldap"}', values: '1x21 0x3 1x5'}
      - {series: 'trine_auth_groups_missing{job="trine",instance="renamed",backend="ldap"}', values: '1x30'}
      - {series: 'trine_auth_groups_missing{job="trine",instance="brief",backend="ldap"}', values: '0x30'}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="TrineAuthBackendUnavailable",instance="unavailable"}', value: 1}
          - {labels: '{alertname="TrineAuthGroupMissing",instance="renamed"}', value: 1}
  - name: a panic in a handler raises an alert for a while
    interval: 30s
    input_series:
      - {series: 'trine_handler_panics_total{job="trine",instance="a"}', values: '0x10 1x60'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="TrineHandlerPanicked"})', eval_time: 7m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 30m, exp_samples: [{labels: '{}', value: 0}]}
  - name: a rolling restart pages nobody
    interval: 30s
    input_series:
      - {series: 'trine_status{job="trine",instance="a"}', values: '0x4 stale 2 1x3 0x2 1x3 0x2 1x3 0x20'}
      - {series: 'trine_status_findings{job="trine",instance="b",kind="listeners_differ",type="warning"}', values: '_x5 1x15 stale'}
    promql_expr_test:
      - {expr: 'count(max_over_time(ALERTS{alertstate="firing"}[20m])) or vector(0)', eval_time: 20m, exp_samples: [{labels: '{}', value: 0}]}
  - name: any reason and any warning raises an alert
    interval: 30s
    input_series:
      - {series: 'trine_status{job="trine",instance="a"}', values: '1x20 2x10 1x40'}
      - {series: 'trine_status_findings{job="trine",instance="a",kind="certificate_expired",type="reason"}', values: '1x70'}
      - {series: 'trine_status_findings{job="trine",instance="a",kind="of_a_later_release",type="warning"}', values: '1x70'}
    promql_expr_test:
      - expr: 'group by (alertname, severity) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples: [{labels: '{alertname="TrineClientsLockedOut",severity="critical"}', value: 1}]
      - expr: 'group by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="TrineClientsLockedOut"}', value: 1}
          - {labels: '{alertname="TrineStatusCritical"}', value: 1}
          - {labels: '{alertname="TrineStatusDegraded"}', value: 1}
      - expr: 'group by (kind) (ALERTS{alertname="TrineStatusWarning",alertstate="firing"})'
        eval_time: 30m
        exp_samples: [{labels: '{kind="of_a_later_release"}', value: 1}]
