# promtool test rules alerts-test.yml
rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - name: a daemon that cannot be asked
    interval: 1m
    input_series:
      - series: up{job="troupe", instance="a:9100"}
        values: 1 1 0 0 0 0
    alert_rule_test:
      - {alertname: TroupeDown, eval_time: 3m}
      - alertname: TroupeDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: troupe, instance: "a:9100"}
            exp_annotations:
              summary: a:9100 returns no metrics. Instances keep running without the daemon, but are not managed

  - name: a daemon that does not stay up, and one that was upgraded
    interval: 1m
    input_series:
      - series: lxd_uptime_seconds{job="troupe", instance="a:9100"}
        values: 500 560 10 70 5 65 8 68
      - series: lxd_uptime_seconds{job="troupe", instance="b:9100"}
        values: 500 560 620 680 5 65 125 185
    alert_rule_test:
      - {alertname: TroupeRestartsOften, eval_time: 5m}
      - alertname: TroupeRestartsOften
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: troupe, instance: "a:9100"}
            exp_annotations:
              summary: The daemon on a:9100 was started 3 times within half an hour

  - name: the first restart of a part, which is told of from then on
    interval: 1m
    input_series:
      - series: up{job="troupe", instance="a:9100"}
        values: 1x60
      - series: troupe_actor_restarts_total{job="troupe", instance="a:9100", actor="scheduler"}
        values: _x29 1x30
      - series: troupe_actor_restarts_total{job="troupe", instance="new:9100", actor="store"} # was there before Prometheus
        values: 4x60
      - series: up{job="troupe", instance="new:9100"}
        values: 1x60
    alert_rule_test:
      - {alertname: TroupePartRestarted, eval_time: 5m}
      - {alertname: TroupePartRestarted, eval_time: 28m}
      - alertname: TroupePartRestarted
        eval_time: 32m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, instance: "a:9100", actor: scheduler}
            exp_annotations:
              summary: "scheduler on a:9100 failed and was started again: the daemon's log says why"
      - {alertname: TroupePartRestarted, eval_time: 50m}

  - name: operations that fail as a rule, and some that do now and then
    interval: 1m
    input_series:
      - series: troupe_operations_ended_total{job="troupe", instance="a:9100", kind="instance.create", result="failure"}
        values: 0+1x30
      - series: troupe_operations_ended_total{job="troupe", instance="a:9100", kind="instance.create", result="success"}
        values: 100x30
      - series: troupe_operations_ended_total{job="troupe", instance="a:9100", kind="instance.boot", result="failure"}
        values: 0+1x30
      - series: troupe_operations_ended_total{job="troupe", instance="a:9100", kind="instance.boot", result="success"}
        values: 0+9x30
    alert_rule_test:
      - alertname: TroupeOperationsFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, instance: "a:9100", kind: instance.create}
            exp_annotations:
              summary: "Most operations instance.create on a:9100 fail: see troupe operation list --all"

  - name: what does not keep up
    interval: 1m
    input_series:
      - series: troupe_mailbox_waiting_messages{job="troupe", instance="a:9100", actor="store"}
        values: 2000x20
      - series: troupe_subscription_lag_events{job="troupe", instance="a:9100", subscription="billing"}
        values: 150000x20
    alert_rule_test:
      - {alertname: TroupeMessagesWait, eval_time: 4m}
      - alertname: TroupeMessagesWait
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, instance: "a:9100", actor: store}
            exp_annotations:
              summary: "store on a:9100 does not keep up: 2000 messages wait"
      - {alertname: TroupeSubscriptionLags, eval_time: 14m}
      - alertname: TroupeSubscriptionLags
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, instance: "a:9100", subscription: billing}
            exp_annotations:
              summary: The subscriber of billing on a:9100 is 150000 events late, and loses them once they are not kept any more

  - name: one alert for a full pool, whatever lies on it
    interval: 1m
    input_series:
      - series: lxd_filesystem_avail_bytes{job="troupe", instance="a:9100", device="/dev/loop1", name="c1", project="default", type="container"}
        values: 5x20
      - series: lxd_filesystem_size_bytes{job="troupe", instance="a:9100", device="/dev/loop1", name="c1", project="default", type="container"}
        values: 100x20
      - series: lxd_filesystem_avail_bytes{job="troupe", instance="a:9100", device="/dev/loop1", name="c2", project="default", type="container"}
        values: 5x20
      - series: lxd_filesystem_size_bytes{job="troupe", instance="a:9100", device="/dev/loop1", name="c2", project="default", type="container"}
        values: 100x20
    alert_rule_test:
      - alertname: TroupePoolNearlyFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, instance: "a:9100", device: /dev/loop1}
            exp_annotations:
              summary: The storage pool on /dev/loop1 of a:9100 has 5% left

  - name: an instance without memory
    interval: 1m
    input_series:
      - series: lxd_memory_MemAvailable_bytes{job="troupe", instance="a:9100", name="c1", project="default", type="container"}
        values: 2x20
      - series: lxd_memory_MemTotal_bytes{job="troupe", instance="a:9100", name="c1", project="default", type="container"}
        values: 100x20
      - series: lxd_memory_OOM_kills_total{job="troupe", instance="a:9100", name="c1", project="default", type="container"}
        values: 0x10 1x10
    alert_rule_test:
      - {alertname: TroupeInstanceOutOfMemory, eval_time: 9m}
      - alertname: TroupeInstanceOutOfMemory
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, instance: "a:9100", name: c1, project: default, type: container}
            exp_annotations:
              summary: A process in default/c1 was killed by the OOM killer
      - alertname: TroupeInstanceNearItsMemoryLimit
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, instance: "a:9100", name: c1, project: default, type: container}
            exp_annotations:
              summary: default/c1 has 2% of its memory left

  - name: an offline member, across a change of the leader; the old view of a member that is cut off does not count
    interval: 1m
    input_series:
      - series: troupe_cluster_is_leader{job="troupe", instance="a:9100"}
        values: 1x3 0x6
      - series: troupe_cluster_is_leader{job="troupe", instance="b:9100"}
        values: 0x3 1x6
      - series: troupe_cluster_is_leader{job="troupe", instance="c:9100"}
        values: 0x10
      - series: troupe_cluster_member_online{job="troupe", instance="a:9100", member="m3"}
        values: 1 1 0x8
      - series: troupe_cluster_member_online{job="troupe", instance="b:9100", member="m3"}
        values: 1 1 0x8
      - series: troupe_cluster_member_online{job="troupe", instance="c:9100", member="m3"}
        values: 1x10
      - series: troupe_cluster_member_online{job="troupe", instance="a:9100", member="m2"}
        values: 1x10
      - series: troupe_cluster_member_online{job="troupe", instance="b:9100", member="m2"}
        values: 1x10
      - series: troupe_cluster_member_online{job="troupe", instance="c:9100", member="m2"}
        values: 0x10
    alert_rule_test:
      - {alertname: TroupeClusterMemberOffline, eval_time: 3m}
      - alertname: TroupeClusterMemberOffline
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, member: m3}
            exp_annotations:
              summary: "Cluster member m3 is offline"

  - name: a member without a quorum, and one that was scraped during an election
    interval: 1m
    input_series:
      - series: troupe_cluster_has_quorum{job="troupe", instance="a:9100"}
        values: 1 1 0x5
      - series: troupe_cluster_has_quorum{job="troupe", instance="b:9100"}
        values: 1 1 0 1x4
    alert_rule_test:
      - {alertname: TroupeClusterNoQuorum, eval_time: 2m}
      - alertname: TroupeClusterNoQuorum
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: troupe, instance: "a:9100"}
            exp_annotations:
              summary: "a:9100 has no quorum, and refuses changes and network clients"

  - name: three voters without a margin, and a cluster with one voter
    interval: 1m
    input_series:
      - series: troupe_cluster_is_leader{job="troupe", instance="a:9100"}
        values: 1x10
      - series: troupe_cluster_voters{job="troupe", instance="a:9100"}
        values: 3x10
      - series: troupe_cluster_quorum_margin{job="troupe", instance="a:9100"}
        values: 1 1 0x8
      - series: troupe_cluster_is_leader{job="pair", instance="x:9100"}
        values: 1x10
      - series: troupe_cluster_voters{job="pair", instance="x:9100"}
        values: 1x10
      - series: troupe_cluster_quorum_margin{job="pair", instance="x:9100"}
        values: 0x10
    alert_rule_test:
      - {alertname: TroupeClusterNoQuorumMargin, eval_time: 6m}
      - alertname: TroupeClusterNoQuorumMargin
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: troupe}
            exp_annotations:
              summary: "The cluster of job troupe loses its quorum if another voter fails"

  - name: a member that lags, and one that catches up
    interval: 1m
    input_series:
      - series: troupe_cluster_member_lag_entries{job="troupe", instance="a:9100", member="m2"}
        values: 1500x10
      - series: troupe_cluster_member_lag_entries{job="troupe", instance="a:9100", member="m3"}
        values: 5000 3000 0x8
    alert_rule_test:
      - {alertname: TroupeClusterMemberLags, eval_time: 4m}
      - alertname: TroupeClusterMemberLags
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, member: m2}
            exp_annotations:
              summary: "Cluster member m2 is 1500 log entries behind the leader"

  - name: a clock that is behind, and one that is within the tolerance
    interval: 1m
    input_series:
      - series: troupe_cluster_member_clock_skew_seconds{job="troupe", instance="a:9100", member="m2"}
        values: -60x10
      - series: troupe_cluster_member_clock_skew_seconds{job="troupe", instance="a:9100", member="m3"}
        values: 1.5x10
    alert_rule_test:
      - {alertname: TroupeClusterClockSkew, eval_time: 4m}
      - alertname: TroupeClusterClockSkew
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe, member: m2}
            exp_annotations:
              summary: "The clock of cluster member m2 differs from the leader's by 60 seconds"

  - name: one alert for a certificate that expires in 30 days and 5 minutes; none for a member that is still joining
    interval: 1m
    input_series:
      - series: troupe_cluster_certificate_expiry_timestamp_seconds{job="troupe", instance="a:9100"}
        values: 2592300x10
      - series: troupe_cluster_certificate_expiry_timestamp_seconds{job="troupe", instance="b:9100"}
        values: 2592300x10
      - series: troupe_cluster_certificate_expiry_timestamp_seconds{job="new", instance="x:9100"}
        values: 0x10
    alert_rule_test:
      - {alertname: TroupeClusterCertificateExpires, eval_time: 4m}
      - alertname: TroupeClusterCertificateExpires
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: troupe}
            exp_annotations:
              summary: "The cluster certificate of job troupe expires within 30 days, or has expired: run troupe cluster update-certificate"
