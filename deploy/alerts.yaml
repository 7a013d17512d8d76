# Alert rules for Prometheus; what to do is in each one's description, and in docs/operate/playbooks.md.
# Give each cluster a job of its own whose name begins with "ringcore", as in docs/reference/metrics.md.
# Targets often have a label "service" or "role", and Prometheus then renames Ringcore's to exported_service or exported_role.
# The rules read either name. If a target has another of Ringcore's labels, scrape it with honor_labels: true.
groups:
  - name: ringcore
    rules:
      # A rule is silent when its series are gone. So the first five alert when metrics are missing.
      - alert: RingcoreClusterDown
        expr: group by (job) (up{job=~"ringcore.*"} or last_over_time(ringcore_members[7d])) unless on (job) ringcore_members
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member of the cluster {{ $labels.job }} reports"
          description: All nodes are down, wait for a cluster, or cannot be scraped. See their logs, and the targets of Prometheus. For a cluster that you have retired, silence this for a week.
      - alert: RingcoreNotScraped
        expr: absent(ringcore_members)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Prometheus has no metrics of any Ringcore cluster
          description: No other rule can fire. If the nodes run, compare the scrape configuration with docs/reference/metrics.md.
      - alert: RingcoreMemberMissing
        expr: max by (job) (ringcore_members) - count by (job) (ringcore_members) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} members of the cluster {{ $labels.job }} do not report"
          description: ringcore cluster status says whether they are down. If they are up, add them to the targets of Prometheus, or their trouble raises no alert.
      - alert: RingcoreNodeWaits
        expr: up{job=~"ringcore.*"} == 1 unless on (job, instance) ringcore_members
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs, but belongs to no cluster"
          description: Its log says what it waits for.
      - alert: RingcoreNodeDown
        expr: >- # in a job of another name, a target that has the pods' label or has been a node
          up{job=~"ringcore.*"} == 0 or up{app_kubernetes_io_name="ringcore"} == 0
          or (up == 0 and on (job, instance) last_over_time(ringcore_members[1d]))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Start it again; other replicas serve its data meanwhile. If it is lost for good, ringcore cluster status prints the command.
      - alert: RingcorePeerUnreachable
        expr: ringcore_peers_up < ringcore_members - 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not reach all members"
          description: ringcore cluster status says which. If the node is up, look at the network between the two.
      - alert: RingcoreNodeSlow
        expr: ringcore_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.cause }} of {{ $labels.instance }} is much slower than those of its peers"
          description: Other nodes lead in its place, if not too many are slow. ringcore cluster status has the figures, and says where to look.
      - alert: RingcoreHandlerHangs
        expr: label_replace(ringcore_handler_trouble_seconds{state="hanging"}, "service", "$1", "exported_service", "(.+)")
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.method }} of service {{ $labels.service }} for key {{ $labels.key }} hangs on {{ $labels.instance }}"
          description: Unless it is a query or a task, its partition waits until --handler-limit. ringcore cluster status names the key, also in a cluster with users.
      - alert: RingcoreHandlerFailed
        expr: >-
          label_replace(ringcore_handler_trouble_seconds{state=~"abandoned|crashed"}, "service", "$1", "exported_service", "(.+)")
          or label_replace(ringcore_handler_trouble_seconds{state="long"}, "service", "$1", "exported_service", "(.+)") > 600
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.method }} of service {{ $labels.service }} for key {{ $labels.key }} is {{ $labels.state }} on {{ $labels.instance }}"
          description: It runs for long, was abandoned, or has ended the process. ringcore cluster status says what to do, and docs/services/guide.md#handlers-that-hang-or-crash why.
      - alert: RingcoreTwoClusters
        expr: ringcore_foreign_cluster == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} shares addresses with another cluster"
          description: Clients may get answers from the wrong one. Delete no data directory, and follow docs/operate/playbooks.md#two-clusters-share-addresses.
      - alert: RingcoreNoLeader
        expr: sum by (job) (ringcore_raft_leader) < 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node leads the raft group
          description: Data is served on, but the ring cannot change. Start the voters again; if most are lost for good, ringcore cluster status says how to recover.
      - alert: RingcoreLeaderUnknown
        expr: ringcore_raft_leader_known == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not know who leads"
          description: If only this node says so, it is cut off from the others. Look at the network, and at ringcore cluster status of another node.
      - alert: RingcoreRaftBehind
        expr: >-
          (max by (job) (ringcore_raft_applied_index) - on (job) group_right () ringcore_raft_applied_index) > 1000
          and on (job, instance) ringcore_raft_voter == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The voter {{ $labels.instance }} is {{ $value }} changes behind the others"
          description: Another voter that fails meanwhile may stop changes of the ring. Look at the disk and the processors of the node, and at its network.
      - alert: RingcoreLeaderChanges
        expr: increase(ringcore_raft_leader_changes_total[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen the leader change {{ $value }} times in a quarter of an hour"
          description: Voters hang or lose each other. Look at their disks (ringcore_raft_append_seconds), processors and network.
      - alert: RingcoreRaftDiskSlow
        expr: rate(ringcore_raft_append_seconds_sum[5m]) / rate(ringcore_raft_append_seconds_count[5m]) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes a quarter of a second to write to raft's log"
          description: Its disk is slow. Changes of the ring wait for it; a leader whose disk hangs for seconds gives up leadership.
      - alert: RingcoreUDPLost
        expr: increase(ringcore_gossip_probes_tcp_only_total[10m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reaches another node by TCP and not by UDP"
          description: Let UDP through on the gossip port, both ways. Until then nodes are taken for dead more easily.
      - alert: RingcoreGossipSlow
        expr: ringcore_gossip_health >= 3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not keep up with gossip"
          description: It, or its network, is overloaded. Others may take it for dead; look at its processors.
      - alert: RingcoreRequestsFail
        expr: >-
          sum by (job, service) (label_replace(rate(ringcore_requests_total{code=~"unavailable|quorum_not_met|maybe|deadline|overload|disk_full|internal"}[5m]), "service", "$1", "exported_service", "(.+)"))
          / sum by (job, service) (label_replace(rate(ringcore_requests_total[5m]), "service", "$1", "exported_service", "(.+)")) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "More than 1 % of the requests of service {{ $labels.service }} fail"
          description: ringcore cluster status says what is wrong; by code, ringcore_requests_total.
      - alert: RingcoreSlow
        expr: histogram_quantile(0.99, sum by (job, service, kind, le) (label_replace(rate(ringcore_request_seconds_bucket[5m]), "service", "$1", "exported_service", "(.+)"))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The slowest of a hundred {{ $labels.kind }} requests of {{ $labels.service }} take over half a second"
          description: Look at the disk (fdatasync) and the processors of the nodes, and at transfers under way.
      - alert: RingcoreMethodFails
        expr: >-
          sum by (job, service, method) (label_replace(rate(ringcore_method_calls_total{code=~"service_error|internal|corrupt"}[5m]), "service", "$1", "exported_service", "(.+)"))
          / sum by (job, service, method) (label_replace(rate(ringcore_method_calls_total[5m]), "service", "$1", "exported_service", "(.+)")) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "More than 1 % of the calls of {{ $labels.service }}.{{ $labels.method }} panic or return an undeclared error"
          description: ringcore service describe shows the codes, and the node's log the panics. Errors made with typed.NewError do not count.
      - alert: RingcoreTimersOverdue
        expr: max by (job, service) (label_replace(ringcore_timers_overdue_seconds, "service", "$1", "exported_service", "(.+)")) > 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Timers of service {{ $labels.service }} are {{ $value }} s late"
          description: A partition has no leader, or more timers are due than it can run. See ringcore cluster status and ringcore service pending.
      - alert: RingcoreCallsPaused
        expr: max by (job, service) (label_replace(ringcore_calls_paused, "service", "$1", "exported_service", "(.+)")) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The timers, tasks and incoming messages of service {{ $labels.service }} are paused"
          description: They pile up until ringcore service resume. ringcore cluster status says since when, or on which nodes.
      - alert: RingcoreMessagesWait
        expr: max by (job, service) (label_replace(ringcore_messages_oldest_seconds, "service", "$1", "exported_service", "(.+)")) > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A message of service {{ $labels.service }} has waited for {{ $value }} s"
          description: Its target is unavailable, overloaded or paused. ringcore service pending names the target and the cause.
      - alert: RingcoreCallsParked
        expr: sum by (job, service) (label_replace(ringcore_calls_parked, "service", "$1", "exported_service", "(.+)")) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} calls of service {{ $labels.service }} have failed for good"
          description: ringcore service parked shows their errors. Mend the cause, then ringcore service retry, or drop.
      - alert: RingcoreServiceWarns
        expr: >-
          sum by (job, service, kind) (label_replace(ringcore_service_warnings{kind!~"run_held|run_overdue"}, "service", "$1", "exported_service", "(.+)")) > 0
          unless on (job, service, kind) label_replace(label_replace(ringcore_schedule_behind, "service", "$1", "exported_service", "(.+)") > 0, "kind", "schedule_failed", "", "")
        labels: {severity: warning}
        annotations:
          summary: "Service {{ $labels.service }} warns of {{ $labels.kind }}"
          description: ringcore cluster status names the key, the field and what to do.
      - alert: RingcoreHTTPLimitReached
        expr: rate(ringcore_http_limit_reached_total{limit!~"user_share|body_deadline"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "HTTP clients of {{ $labels.instance }} keep reaching its limit of {{ $labels.limit }}"
          description: The node's log names a peer. If the load is legitimate, add nodes, or raise the limits of open files and memory.
      # The next rules use gauges, which show the very first failure. max_over_time bridges the seconds in which another
      # replica takes a partition's figures over.
      - alert: RingcoreCallsKeepFailing
        expr: max by (job, service, kind, method) (label_replace(max_over_time(ringcore_deferred_failing_seconds[1m]), "service", "$1", "exported_service", "(.+)")) > 0
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.method }} of service {{ $labels.service }} keeps failing"
          description: ringcore cluster status quotes the error. Fix its cause, and the calls that have tries left go on by themselves.
      - alert: RingcoreRunsOutOfTries
        expr: max by (job, service, workflow, method) (label_replace(max_over_time(ringcore_workflow_runs_stuck{state="failed"}[1m]), "service", "$1", "exported_service", "(.+)")) > 0
        labels: {severity: critical}
        annotations:
          summary: "Runs of {{ $labels.workflow }} in service {{ $labels.service }} have failed because {{ $labels.method }} ran out of tries"
          description: A task with typed.Forever would have waited. Fix the cause, then retry the runs before they expire, as in docs/operate/playbooks.md#another-system-was-down.
      - alert: RingcoreRunsHeld
        expr: >- # nodes of older releases only warn
          max by (job, service, workflow, method) (label_replace(max_over_time(ringcore_workflow_runs_stuck{state="held"}[1m]), "service", "$1", "exported_service", "(.+)")) > 0
          or max by (job, service) (label_replace(ringcore_service_warnings{kind="run_held"}, "service", "$1", "exported_service", "(.+)")
          unless on (job, service) label_replace(ringcore_workflow_runs_stuck{state="held"}, "service", "$1", "exported_service", "(.+)")) > 0
        labels: {severity: warning}
        annotations:
          summary: "Service {{ $labels.service }} has held runs{{ with $labels.method }}, because {{ . }} ran out of tries{{ end }}"
          description: ringcore workflow list SERVICE --state held says why. Retry them after an outage. After a deploy they need a Change, Formerly or Earlier, as in docs/operate/playbooks.md#runs-do-not-fit-a-release.
      - alert: RingcoreScheduleBehind
        expr: max by (job, service, schedule) (label_replace(max_over_time(ringcore_schedule_behind[1m]), "service", "$1", "exported_service", "(.+)")) > 0
        labels: {severity: warning}
        annotations:
          summary: "The latest due time of the schedule {{ $labels.schedule }} in service {{ $labels.service }} has no completed run"
          description: ringcore cluster status names the cause. See docs/operate/playbooks.md#a-schedule-is-behind.
      - alert: RingcoreQueueGrows
        expr: >- # with unless, it also fires if nothing is known of the earlier moment
          (max by (job, service, kind, method) (label_replace(ringcore_deferred_oldest_seconds, "service", "$1", "exported_service", "(.+)")) > 120
          unless sum by (job, service, kind, method) (label_replace(ringcore_deferred_waiting, "service", "$1", "exported_service", "(.+)"))
          <= sum by (job, service, kind, method) (label_replace(ringcore_deferred_waiting offset 2m, "service", "$1", "exported_service", "(.+)"))
          or max by (job, service, kind, method) (label_replace(ringcore_deferred_oldest_seconds, "service", "$1", "exported_service", "(.+)")) > 900
          unless sum by (job, service, kind, method) (label_replace(ringcore_deferred_waiting, "service", "$1", "exported_service", "(.+)"))
          <= sum by (job, service, kind, method) (label_replace(ringcore_deferred_waiting offset 15m, "service", "$1", "exported_service", "(.+)")))
          unless on (job, service) label_replace(ringcore_calls_paused, "service", "$1", "exported_service", "(.+)") == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The queue of the {{ $labels.kind }} {{ $labels.method }} of service {{ $labels.service }} grows"
          description: Calls arrive faster than they finish. Start less work, raise the task's AtOnce, or add nodes. For a remote task, add workers.
      - alert: RingcoreBacklogHalfFull
        expr: max by (job, service) (label_replace(max_over_time(ringcore_deferred_backlog_ratio[1m]), "service", "$1", "exported_service", "(.+)")) >= 0.5
        labels: {severity: warning}
        annotations:
          summary: "The backlog of a partition of service {{ $labels.service }} is {{ $value | humanizePercentage }} full"
          description: New work is refused when it is full. ringcore service pending and ringcore service parked show what fills it.
      - alert: RingcoreTombstonesStay
        expr: max by (job, down) (ringcore_tombstones_blocked) > 0
        for: 30m # a round of anti-entropy may be under way
        labels: {severity: warning}
        annotations:
          summary: "Tombstones cannot be collected{{ with $labels.down }} without {{ . }}{{ end }}"
          description: Deleted records use disk space and slow down listings. Start all members, or remove those that are lost. ringcore cluster status says how.
      - alert: RingcoreRunsOverdue
        expr: sum by (job, service) (label_replace(ringcore_service_warnings{kind="run_overdue"}, "service", "$1", "exported_service", "(.+)")) > 0
        labels: {severity: warning}
        annotations:
          summary: "Service {{ $labels.service }} has runs that have timed out, or should have ended by now"
          description: ringcore cluster status names one. ringcore workflow list marks them all, and ringcore workflow show says what one has waited for.
      - alert: RingcorePartitionOverloaded
        expr: max by (job, subject) (max_over_time(ringcore_findings{kind="overloaded"}[1m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A partition of service {{ $labels.subject }} gets more calls than it can run"
          description: ringcore cluster status names the method and the key. Move slow work into a task, or split the key.
      - alert: RingcoreDiskCannotKeepUp
        expr: avg_over_time(ringcore_disk_pressure[5m]) > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} cannot keep up with the writes"
          description: Writes are slowed down, and the excess fails with overload. Write less, give the disk more IOPS or throughput, or add nodes.
      - alert: RingcoreDiskLow
        expr: ringcore_disk_level == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has little room left on its disk"
          description: It takes no partitions any more. Make room, or let a node join.
      - alert: RingcoreDiskCritical
        expr: ringcore_disk_level == 2
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes for want of room"
          description: Reads go on. Make room; it takes writes again by itself.
      - alert: RingcoreLogLost
        expr: ringcore_log_failed == 1 or ringcore_stores_failed > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its disk"
          description: Look at the disk and the system's log, then start the node again.
      - alert: RingcoreDamage
        expr: >- # increase misses what a node with a new address has found before its first scrape
          increase(ringcore_storage_damage_found_total[1h]) > 0
          or (ringcore_storage_damage_found_total > 0 unless last_over_time(ringcore_storage_damage_found_total[1d] offset 1h))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damaged files"
          description: They are rebuilt from other replicas by themselves; the disk is probably failing. See ringcore repairs.
      - alert: RingcoreDamageStays
        expr: ringcore_storage_slots_rebuilding > 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not been able to rebuild damaged partitions for half an hour"
          description: The nodes with the other replicas must be up. With one replica restore a backup.
      - alert: RingcoreHintsStay
        expr: ringcore_hint_stores > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has kept writes for other nodes for an hour"
          description: A node has been down for so long. Start it, or replace it.
      - alert: RingcoreNotCompared
        expr: ringcore_anti_entropy_oldest_seconds > 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a partition that was not compared with its other replicas for a day"
          description: All replicas of it must be up for that. What was deleted keeps its tombstones meanwhile.
      - alert: RingcoreClock
        expr: abs(ringcore_clock_offset_seconds) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value }} s"
          description: Let the nodes keep time by NTP. From half a second on it coordinates no writes.
      - alert: RingcoreClusterTime
        expr: abs(ringcore_cluster_time_offset_seconds) > 5 or abs(ringcore_cluster_time_seconds - timestamp(ringcore_cluster_time_seconds)) > 60
        labels: {severity: critical}
        annotations:
          summary: "The cluster's time at {{ $labels.instance }} is {{ $value }} s from its members' clocks, or from this server's"
          description: Timers fire and values expire by it. Let all nodes keep time by NTP; ringcore cluster status says more.
      - alert: RingcoreClusterTimeStepped
        expr: abs(ringcore_cluster_time_step_seconds) > 60
        labels: {severity: warning}
        annotations:
          summary: "The cluster's time at {{ $labels.instance }} has stepped by {{ $value }} s"
          description: Most members' clocks were set. Check that the new time is right.
      - alert: RingcoreCertificateExpires
        expr: ringcore_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400 # lower it for short-lived certificates
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} expires within two weeks"
          description: Write a renewed certificate over the old one. The node needs no restart.
      - alert: RingcoreCertificateUnusable
        expr: ringcore_tls_reload_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its certificate files, and would not start with them"
          description: ringcore cluster status names the cause.
      - alert: RingcoreArchiveLags
        expr: ringcore_archive_lag_seconds > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.instance }} lacks the writes of the last {{ $value | humanizeDuration }}"
          description: A disaster would lose them. See the log of ringcore backup --follow.
      - alert: RingcoreArchiveFails
        expr: ringcore_archive_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The archiver of {{ $labels.instance }} cannot store a base, check its files or delete expired ones"
          description: ringcore cluster status names the cause.
      - alert: RingcoreArchiveUnrestorable
        expr: ringcore_archive_unrestorable == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "The newest state in the archive of {{ $labels.instance }} cannot be restored"
          description: It has no base yet, or has lost a file. ringcore cluster status says which; the archiver stores a new base.
      - alert: RingcoreArchiveHasGap
        expr: ringcore_archive_gap == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.instance }} lacks some earlier moments"
          description: ringcore cluster status says which. If files were lost, find what deletes or changes them.
      - alert: RingcoreArchiveEnded
        expr: >- # by job, since the nodes may have had other addresses
          ringcore_archive_expected == 0 and on (job) max_over_time(ringcore_archive_expected[1h]) == 1
          and on (job, instance) (ringcore_cluster_role{role="primary", exported_role=""} or ringcore_cluster_role{exported_role="primary"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has had an archive or an archiver, and has none now"
          description: Unless that is meant, start ringcore backup --follow.
      - alert: RingcoreStandbyLags
        expr: ringcore_standby_lag_seconds > 90 # at rest an archive gets a segment every 30 s
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} is {{ $value | humanizeDuration }} behind its primary"
          description: See the logs of ringcore standby follow here, and of ringcore backup --follow at the primary.
      - alert: RingcoreSuperseded
        expr: (ringcore_cluster_role{role="superseded", exported_role=""} or ringcore_cluster_role{exported_role="superseded"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} takes no writes: a standby was promoted in its place"
          description: Send its clients to the new primary. ringcore standby status says what to do.
      - alert: RingcoreRoleUnfinished
        expr: (ringcore_cluster_role{role=~"demoting|restoring", exported_role=""} or ringcore_cluster_role{exported_role=~"demoting|restoring"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been {{ or $labels.exported_role $labels.role }} for an hour"
          description: ringcore standby status says what to do.
      # Whatever the status reports for long, also if no rule above knows of it.
      - alert: RingcoreNeedsAttention
        expr: max by (job, kind, subject) (max_over_time(ringcore_findings{severity!="advice"}[1m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The status of the cluster {{ $labels.job }} reports: {{ $labels.kind }} {{ $labels.subject }}"
          description: ringcore cluster status says what is wrong, and what to do.
