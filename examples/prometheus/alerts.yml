# Alerts for Troupe. `instance` is the server that was asked, `name` the container or virtual machine.
# promtool test rules alerts-test.yml
groups:
  - name: troupe-daemon
    rules:
      - alert: TroupeDown
        expr: up{job="troupe"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} returns no metrics. Instances keep running without the daemon, but are not managed"

      - alert: TroupeRestartsOften
        expr: resets(lxd_uptime_seconds[30m]) > 2
        labels: {severity: critical}
        annotations:
          summary: "The daemon on {{ $labels.instance }} was started {{ $value }} times within half an hour"

      - alert: TroupePartRestarted
        # The counter is told from the first restart on, and that is no increase. `up`: not when Prometheus itself is new here.
        expr: >
          increase(troupe_actor_restarts_total[15m]) > 0
          or (troupe_actor_restarts_total unless troupe_actor_restarts_total offset 15m)
          and on (job, instance) up offset 15m == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.actor }} on {{ $labels.instance }} failed and was started again: the daemon's log says why"

      - alert: TroupeOperationsFail
        expr: >
          sum by (job, instance, kind) (increase(troupe_operations_ended_total{result="failure"}[30m])) > 5
          and sum by (job, instance, kind) (increase(troupe_operations_ended_total{result="failure"}[30m]))
          > 0.5 * sum by (job, instance, kind) (increase(troupe_operations_ended_total[30m]))
        labels: {severity: warning}
        annotations:
          summary: "Most operations {{ $labels.kind }} on {{ $labels.instance }} fail: see troupe operation list --all"

      - alert: TroupeMessagesWait
        expr: troupe_mailbox_waiting_messages > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.actor }} on {{ $labels.instance }} does not keep up: {{ $value }} messages wait"

      - alert: TroupeSubscriptionLags
        expr: troupe_subscription_lag_events > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The subscriber of {{ $labels.subscription }} on {{ $labels.instance }} is {{ $value }} events late, and loses them once they are not kept any more"

  - name: troupe-instances
    rules:
      - alert: TroupePoolNearlyFull
        # Instances on one pool have one file system: one alert for all of them.
        expr: min by (job, instance, device) (lxd_filesystem_avail_bytes / lxd_filesystem_size_bytes) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The storage pool on {{ $labels.device }} of {{ $labels.instance }} has {{ $value | humanizePercentage }} left"

      - alert: TroupeInstanceNearItsMemoryLimit
        expr: lxd_memory_MemAvailable_bytes / lxd_memory_MemTotal_bytes < 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.project }}/{{ $labels.name }} has {{ $value | humanizePercentage }} of its memory left"

      - alert: TroupeInstanceOutOfMemory
        expr: increase(lxd_memory_OOM_kills_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A process in {{ $labels.project }}/{{ $labels.name }} was killed by the OOM killer"

  # Scrape all members of a cluster in one job. `member` is the member that the alert is about.
  # The rules drop `instance` where they can, so that a change of the leader does not restart an alert.
  - name: troupe-cluster
    rules:
      - alert: TroupeClusterMemberOffline
        # Only the leader's view counts: a member that is cut off has an old database.
        expr: max by (job, member) (troupe_cluster_member_online and on (job, instance) troupe_cluster_is_leader == 1) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Cluster member {{ $labels.member }} is offline"

      - alert: TroupeClusterNoQuorum
        expr: troupe_cluster_has_quorum == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum, and refuses changes and network clients"

      - alert: TroupeClusterNoQuorumMargin
        # A cluster with one voter never has a margin.
        expr: max by (job) (troupe_cluster_quorum_margin and troupe_cluster_is_leader == 1 and troupe_cluster_voters >= 3) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The cluster of job {{ $labels.job }} loses its quorum if another voter fails"

      - alert: TroupeClusterMemberLags
        expr: max by (job, member) (troupe_cluster_member_lag_entries) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster member {{ $labels.member }} is {{ $value }} log entries behind the leader"

      - alert: TroupeClusterClockSkew
        expr: max by (job, member) (abs(troupe_cluster_member_clock_skew_seconds)) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of cluster member {{ $labels.member }} differs from the leader's by {{ $value }} seconds"

      - alert: TroupeClusterCertificateExpires
        # 0: the member has not received the certificate yet.
        expr: max by (job) (troupe_cluster_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The cluster certificate of job {{ $labels.job }} expires within 30 days, or has expired: run troupe cluster update-certificate"
