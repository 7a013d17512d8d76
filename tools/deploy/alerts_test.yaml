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
      - &member {series: 'ringcore_members{instance="n1"}', values: 1x100}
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
  # A node of an older release warns of held and overdue runs from minute 10 to 30. One warning is enough.
  - interval: 1m
    input_series:
      - *member
      - {series: 'ringcore_service_warnings{instance="n1", service="orders", kind="run_held"}', values: _x10 1x20 0x20}
      - {series: 'ringcore_service_warnings{instance="n1", service="orders", kind="run_overdue"}', values: _x10 1x20 0x20}
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreRunsHeld"}', value: 1}
          - {labels: '{alertname="RingcoreRunsOverdue"}', value: 1}
      - {eval_time: 31m, expr: ALERTS}
  # An outage from minute 10 to 30 alerts with the first sample. At minute 20 the failed runs pass from n1 to n2, with a gap.
  - interval: 30s
    input_series:
      - *member
      - {series: 'ringcore_deferred_failing_seconds{instance="n1", service="orders", kind="task", method="charge"}', values: _x20 60+30x40 0x20}
      - {series: 'ringcore_workflow_runs_stuck{instance="n1", service="orders", workflow="checkout", state="failed", method="charge"}', values: _x20 500x19 stale}
      - {series: 'ringcore_workflow_runs_stuck{instance="n2", service="orders", workflow="checkout", state="failed", method="charge"}', values: _x41 500x19 0x20}
      - {series: 'ringcore_workflow_runs_stuck{instance="n1", service="orders", workflow="checkout", state="held", method="refund"}', values: _x20 1x40 0x20}
      - {series: 'ringcore_service_warnings{instance="n1", service="orders", kind="run_held"}', values: _x20 1x60}
      - {series: 'ringcore_deferred_backlog_ratio{instance="n1", service="orders"}', values: 0.49x19 0.5x40 0.1x20}
    promql_expr_test:
      - {eval_time: 9m, expr: ALERTS}
      - eval_time: 10m
        expr: count by (alertname, method) (ALERTS{alertstate="firing"})
        exp_samples: &outage
          - {labels: '{alertname="RingcoreCallsKeepFailing", method="charge"}', value: 1}
          - {labels: '{alertname="RingcoreRunsOutOfTries", method="charge"}', value: 1}
          - {labels: '{alertname="RingcoreRunsHeld", method="refund"}', value: 1}
          - {labels: '{alertname="RingcoreBacklogHalfFull"}', value: 1}
      - eval_time: 20m
        expr: count by (alertname, method) (ALERTS{alertstate="firing"})
        exp_samples: *outage
      - {eval_time: 32m, expr: ALERTS}
  # A partition is overloaded from minute 10 to 15.
  - interval: 30s
    input_series:
      - *member
      - {series: 'ringcore_findings{instance="n1", kind="overloaded", severity="warning", subject="orders"}', values: _x20 1x10 stale}
    promql_expr_test:
      - eval_time: 13m
        expr: count by (alertname, subject) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcorePartitionOverloaded", subject="orders"}', value: 1}
      - {eval_time: 18m, expr: ALERTS}
  # A queue grows for 10 minutes, and then shrinks. Neither a quick one nor business refusals alert.
  - interval: 1m
    input_series:
      - *member
      - {series: 'ringcore_deferred_waiting{instance="n1", service="orders", kind="task", method="pack"}', values: 0+100x10 950-50x10}
      - {series: 'ringcore_deferred_oldest_seconds{instance="n1", service="orders", kind="task", method="pack"}', values: 0+40x20}
      - {series: 'ringcore_deferred_waiting{instance="n1", service="orders", kind="task", method="mail"}', values: 0+100x20}
      - {series: 'ringcore_deferred_oldest_seconds{instance="n1", service="orders", kind="task", method="mail"}', values: 2x20}
      - {series: 'ringcore_deferred_tries_total{instance="n1", service="orders", kind="task", method="charge", result="refused"}', values: 0+100x20}
      - {series: 'ringcore_workflow_runs_total{instance="n1", service="orders", workflow="checkout", outcome="failed"}', values: 0+100x20}
    promql_expr_test:
      - eval_time: 8m
        expr: count by (alertname, method) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreQueueGrows", method="pack"}', value: 1}
      - {eval_time: 12m, expr: ALERTS}
  # Bursts come faster than they are worked off. A single one, however long it takes, does not alert.
  - interval: 1m
    input_series:
      - *member
      - {series: 'ringcore_deferred_waiting{instance="n1", service="orders", kind="task", method="pack"}', values: 100-5x4 175-5x4 250-5x4 325-5x4 400-5x4 475-5x4}
      - {series: 'ringcore_deferred_oldest_seconds{instance="n1", service="orders", kind="task", method="pack"}', values: 0+45x29}
      - {series: 'ringcore_deferred_waiting{instance="n1", service="orders", kind="task", method="mail"}', values: 0x9 1000-5x19}
      - {series: 'ringcore_deferred_oldest_seconds{instance="n1", service="orders", kind="task", method="mail"}', values: 0x9 0+60x19}
    promql_expr_test:
      - eval_time: 24m
        expr: count by (alertname, method) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreQueueGrows", method="pack"}', value: 1}
  # Prometheus has no earlier value of an old queue that grows.
  - interval: 1m
    input_series:
      - *member
      - {series: 'ringcore_deferred_waiting{instance="n1", service="orders", kind="task", method="pack"}', values: 1000+100x5}
      - {series: 'ringcore_deferred_oldest_seconds{instance="n1", service="orders", kind="task", method="pack"}', values: 3600+60x5}
    promql_expr_test:
      - eval_time: 3m
        expr: count by (alertname, method) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreQueueGrows", method="pack"}', value: 1}
  # Two nodes name the dead one in one alert.
  - interval: 1m
    input_series:
      - *member
      - {series: 'ringcore_tombstones_blocked{instance="n1", down="n3"}', values: 1x40 stale}
      - {series: 'ringcore_tombstones_blocked{instance="n2", down="n3"}', values: 1x40 stale}
    alert_rule_test:
      - eval_time: 30m
        alertname: RingcoreTombstonesStay
        exp_alerts:
          - exp_labels: {severity: warning, down: n3}
            exp_annotations:
              summary: Tombstones cannot be collected without n3
              description: Deleted records use disk space and slow down listings. Start all members, or remove those that are lost. ringcore cluster status says how.
      - {eval_time: 41m, alertname: RingcoreTombstonesStay}
  # All pods come back with new addresses, and do not answer. The job is shared with another program.
  - interval: 1m
    input_series:
      - {series: 'ringcore_members{job="pods", instance="old"}', values: 1x9 stale}
      - {series: 'up{job="pods", instance="old"}', values: 1x9 stale}
      - {series: 'up{job="pods", instance="new", app_kubernetes_io_name="ringcore"}', values: _x10 0x9}
      - {series: 'up{job="pods", instance="web"}', values: 0x19}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 12m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreClusterDown"}', value: 1}
          - {labels: '{alertname="RingcoreNodeDown"}', value: 1}
  # All targets of one cluster vanish, while another cluster is well.
  - interval: 1m
    input_series:
      - {series: 'ringcore_members{job="a", instance="n1"}', values: 1x9 stale}
      - {series: 'ringcore_members{job="b", instance="n1"}', values: 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 30m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreClusterDown"}', value: 1}
  # Prometheus has never seen a member: one node is down, and one waits.
  - interval: 1m
    input_series:
      - {series: 'up{job="ringcore", instance="n1"}', values: 0x9}
      - {series: 'up{job="ringcore", instance="n2"}', values: 1x9}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreClusterDown"}', value: 1}
          - {labels: '{alertname="RingcoreNodeDown"}', value: 1}
          - {labels: '{alertname="RingcoreNodeWaits"}', value: 1}
  # Prometheus has no target at all.
  - interval: 1m
    input_series: []
    promql_expr_test:
      - eval_time: 11m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreNotScraped"}', value: 1}
  # A schedule falls behind, which raises one alert, and catches up.
  - interval: 1m
    input_series:
      - {series: 'ringcore_members{job="a", instance="n1"}', values: 1x20}
      - {series: 'ringcore_schedule_behind{job="a", instance="n1", service="reports", schedule="nightly"}', values: 0x4 1x4 0x10}
      - {series: 'ringcore_service_warnings{job="a", instance="n1", service="reports", kind="schedule_failed"}', values: 0x4 1x4 0x10}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (alertname, schedule) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreScheduleBehind", schedule="nightly"}', value: 1}
      - {eval_time: 13m, expr: 'ALERTS{alertstate="firing"}'}
  # A member gets a new address, which raises nothing. Later its target vanishes.
  - interval: 1m
    input_series:
      - {series: 'ringcore_members{job="ringcore", instance="n1"}', values: 2x30}
      - {series: 'ringcore_members{job="ringcore", instance="old"}', values: 2x4 stale}
      - {series: 'ringcore_members{job="ringcore", instance="new"}', values: _x6 2x9 stale}
    promql_expr_test:
      - {eval_time: 15m, expr: 'ALERTS{alertstate="firing"}'}
      - eval_time: 22m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreMemberMissing"}', value: 1}
  # A node comes back at a new address, has found damage at its start, and has no archive any more.
  - interval: 1m
    input_series:
      - {series: 'ringcore_members{job="a", instance="new"}', values: _x10 1x9}
      - {series: 'ringcore_archive_expected{job="a", instance="old"}', values: 1x9 stale}
      - {series: 'ringcore_archive_expected{job="a", instance="new"}', values: _x10 0x9}
      - {series: 'ringcore_cluster_role{job="a", instance="new", role="primary"}', values: _x10 1x9}
      - {series: 'ringcore_storage_damage_found_total{job="a", instance="new"}', values: _x10 1x9}
    promql_expr_test:
      - eval_time: 16m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreArchiveEnded"}', value: 1}
          - {labels: '{alertname="RingcoreDamage"}', value: 1}
  # Beside the target's labels service and role, Ringcore's own have the prefix exported_.
  - interval: 1m
    input_series:
      - {series: 'ringcore_calls_parked{job="a", instance="n1", service="web", exported_service="orders"}', values: 2x9}
      - {series: 'ringcore_calls_parked{job="a", instance="n1", service="web", exported_service="mail"}', values: 0x9}
      - {series: 'ringcore_cluster_role{job="a", instance="n1", role="api", exported_role="superseded"}', values: 1x9}
    promql_expr_test:
      - expr: count by (service, exported_role) (ALERTS{job="a"})
        eval_time: 5m
        exp_samples:
          - {labels: '{service="orders"}', value: 1}
          - {labels: '{exported_role="superseded"}', value: 1}
  # A finding that lasts alerts once, whichever nodes report it. Advice does not.
  - interval: 1m
    input_series:
      - *member
      - {series: 'ringcore_findings{instance="n1", kind="tls", severity="warning", subject="n4"}', values: 1x10 stale}
      - {series: 'ringcore_findings{instance="n2", kind="tls", severity="warning", subject="n4"}', values: _x5 1x15 stale}
      - {series: 'ringcore_findings{instance="n1", kind="outgrown", severity="advice"}', values: 1x30}
    promql_expr_test:
      - eval_time: 16m
        expr: count by (alertname, kind, subject) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RingcoreNeedsAttention", kind="tls", subject="n4"}', value: 1}
      - {eval_time: 23m, expr: ALERTS}
