# promtool test rules: what alerts, and what does not.
rule_files: [../../deploy/alerts.yaml]
evaluation_interval: 1m
tests:
  # A node that answers no more is told whatever the scrape configuration calls the job; another program's target is not ours.
  - interval: 1m
    input_series:
      - {series: 'up{job="kubernetes-pods", instance="n1:7402"}', values: 1x9 0x9}
      - {series: 'ringcore_members{job="kubernetes-pods", instance="n1:7402"}', values: 3x9 _x9}
      - {series: 'up{job="other", instance="web:80"}', values: 1x9 0x9}
    alert_rule_test:
      - {eval_time: 9m, alertname: RingcoreNodeDown}
      - eval_time: 15m
        alertname: RingcoreNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kubernetes-pods, instance: "n1:7402"}
            exp_annotations:
              summary: n1:7402 does not answer
              description: Start it again; other replicas serve its data meanwhile. If it is lost for good, ringcore cluster status prints the command.
  # Two clusters are told apart by their job: one without a leader alerts though the other has one.
  - interval: 1m
    input_series:
      - {series: 'ringcore_raft_leader{job="a", instance="n1"}', values: 0x9}
      - {series: 'ringcore_raft_leader{job="b", instance="n1"}', values: 1x9}
    alert_rule_test:
      - eval_time: 5m
        alertname: RingcoreNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: a}
            exp_annotations:
              summary: No node leads the raft group
              description: Data is served on, but the ring cannot change. Start the voters again; if most are lost for good, ringcore cluster status says how to recover.
  # Each trouble with a service, the cluster's time or the archive has its alert. They begin after ten quiet minutes.
  - interval: 1m
    input_series:
      - {series: 'ringcore_handler_trouble_seconds{instance="n1", state="hanging"}', values: _x10 6+60x20}
      - {series: 'ringcore_handler_trouble_seconds{instance="n1", state="crashed"}', values: _x10 6+60x20}
      - {series: 'ringcore_timers_overdue_seconds{instance="n1", service="lots"}', values: 0x9 60+60x20}
      - {series: 'ringcore_calls_paused{instance="n1", service="lots"}', values: 0x9 1x20}
      - {series: 'ringcore_service_warnings{instance="n1", service="lots", kind="field_lost"}', values: 0x9 1x20}
      - {series: 'ringcore_cluster_time_seconds{instance="n1"}', values: 0+60x9 4200+60x20} # an hour ahead of this server
      - {series: 'ringcore_archive_lag_seconds{instance="n1"}', values: 1x9 65+60x20}
      - {series: 'ringcore_archive_unrestorable{instance="n1"}', values: 0x9 1x20}
      - {series: 'ringcore_archive_gap{instance="n1"}', values: 0x9 1x20}
    promql_expr_test:
      - {eval_time: 9m, expr: ALERTS}
      - eval_time: 30m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreHandlerHangs"}', value: 1}
          - {labels: '{alertname="RingcoreHandlerFailed"}', value: 1}
          - {labels: '{alertname="RingcoreTimersOverdue"}', value: 1}
          - {labels: '{alertname="RingcoreCallsPaused"}', value: 1}
          - {labels: '{alertname="RingcoreServiceWarns"}', value: 1}
          - {labels: '{alertname="RingcoreClusterTime"}', value: 1}
          - {labels: '{alertname="RingcoreArchiveLags"}', value: 1}
          - {labels: '{alertname="RingcoreArchiveUnrestorable"}', value: 1}
          - {labels: '{alertname="RingcoreArchiveHasGap"}', value: 1}
  # Runs are held and overdue from minute 10 to 30. Their alerts end long before the warnings do.
  - interval: 1m
    input_series:
      - {series: 'ringcore_service_warnings{instance="n1", service="orders", kind="run_held"}', values: _x10 1x40}
      - {series: 'ringcore_service_warnings_total{instance="n1", service="orders", kind="run_held"}', values: _x10 1+1x20 21x19}
      - {series: 'ringcore_service_warnings_total{instance="n1", service="orders", kind="run_overdue"}', values: _x10 1x4 2x4 3x4 4x4 5x20}
    promql_expr_test:
      - eval_time: 29m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreRunsHeld"}', value: 1}
          - {labels: '{alertname="RingcoreRunsOverdue"}', value: 1}
      - {eval_time: 45m, expr: ALERTS}
