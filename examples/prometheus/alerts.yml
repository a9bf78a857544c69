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
