# For `promtool test rules`. Each alert is silent at first, and then fires.
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="orrery", instance="a"}', values: 1 0 1 1 0x9 }
      - { series: 'up{job="other", instance="b"}', values: 0x12 }
    alert_rule_test:
      - { alertname: OrreryNodeDown, eval_time: 5m }
      - alertname: OrreryNodeDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: orrery, instance: a }
            exp_annotations: { summary: a does not answer }

  - interval: 1m
    input_series:
      - { series: 'orrery_raft_has_leader{instance="a"}', values: 1 0 1 0x9 }
    alert_rule_test:
      - { alertname: OrreryNoLeader, eval_time: 3m }
      - alertname: OrreryNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations: { summary: a knows no leader }

  - interval: 1m
    input_series:
      - { series: 'orrery_ready{instance="a"}', values: 1x10 0x20 }
    alert_rule_test:
      - { alertname: OrreryNotReady, eval_time: 20m }
      - alertname: OrreryNotReady
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: a cannot serve statements }

  # The leader changes meanwhile.
  - interval: 1m
    input_series:
      - { series: 'orrery_member_lag_entries{instance="a", member="3"}', values: 900x5 5000x2 stale }
      - { series: 'orrery_member_lag_entries{instance="b", member="3"}', values: _x9 5000x9 }
    alert_rule_test:
      - { alertname: OrreryReplicaLags, eval_time: 10m }
      - alertname: OrreryReplicaLags
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, member: "3" }
            exp_annotations: { summary: Node 3 lags behind its leader }

  - interval: 1m
    input_series:
      - { series: 'orrery_replica_differs{instance="a"}', values: 0 0 1 }
    alert_rule_test:
      - { alertname: OrreryReplicaDiffers, eval_time: 1m }
      - alertname: OrreryReplicaDiffers
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations: { summary: The data of a differ from those of its peers }

  - interval: 1m
    input_series:
      - { series: 'orrery_disk_free_bytes{instance="a"}', values: 1000x60 1000-10x60 }
      - { series: 'orrery_store_disk_bytes{instance="a"}', values: 100x120 }
    alert_rule_test:
      - { alertname: OrreryDiskFillsUp, eval_time: 1h }
      - alertname: OrreryDiskFillsUp
        eval_time: 2h
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: The disk of a will soon be full }

  # Little is free, and nothing grows.
  - interval: 1m
    input_series:
      - { series: 'orrery_disk_free_bytes{instance="a"}', values: 10x20 }
      - { series: 'orrery_store_disk_bytes{instance="a"}', values: 100x20 }
    alert_rule_test:
      - { alertname: OrreryDiskFillsUp, eval_time: 10m }
      - alertname: OrreryDiskFillsUp
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: The disk of a will soon be full }

  - interval: 1m
    input_series:
      - { series: 'orrery_disk_full{instance="a"}', values: 0 0 1 }
    alert_rule_test:
      - { alertname: OrreryDiskFull, eval_time: 1m }
      - alertname: OrreryDiskFull
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations: { summary: The disk of a is full }

  - interval: 1m
    input_series:
      - { series: 'orrery_certificate_expiry_timestamp_seconds{instance="a", file="ca.crt"}', values: 1209900x10 }
    alert_rule_test:
      - { alertname: OrreryCertificateExpires, eval_time: 4m }
      - alertname: OrreryCertificateExpires
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, file: ca.crt }
            exp_annotations: { summary: The certificate ca.crt of a has less than 14 days left }

  # One node sends a backup after 10 hours, and restarts an hour later.
  - interval: 1m
    input_series:
      - { series: 'orrery_backup_last_success_timestamp_seconds{job="orrery", instance="a"}', values: 0x600 36000x60 0x1700 }
      - { series: 'orrery_backup_last_success_timestamp_seconds{job="orrery", instance="b"}', values: 0x2360 }
    alert_rule_test:
      - { alertname: OrreryBackupTooOld, eval_time: 36h }
      - alertname: OrreryBackupTooOld
        eval_time: 38h
        exp_alerts:
          - exp_labels: { severity: warning, job: orrery }
            exp_annotations: { summary: The cluster orrery has had no backup for 26 hours }

  - interval: 1m
    input_series:
      - { series: 'orrery_connections_refused_total{instance="a"}', values: 7x5 8x5 }
    alert_rule_test:
      - { alertname: OrreryConnectionsRefused, eval_time: 5m }
      - alertname: OrreryConnectionsRefused
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: a has no room for more connections }

  - interval: 1m
    input_series:
      - { series: 'orrery_sync_duration_seconds_bucket{instance="a", le="0.1"}', values: 0+95x20 1950+50x19 }
      - { series: 'orrery_sync_duration_seconds_bucket{instance="a", le="0.25"}', values: 0+100x40 }
      - { series: 'orrery_sync_duration_seconds_bucket{instance="a", le="+Inf"}', values: 0+100x40 }
    alert_rule_test:
      - { alertname: OrrerySlowSyncs, eval_time: 20m }
      - alertname: OrrerySlowSyncs
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: One in ten syncs of a takes over 100 ms }

  - interval: 1m
    input_series:
      - { series: 'orrery_log_lines_dropped_total{instance="a"}', values: 7x5 8x5 }
    alert_rule_test:
      - { alertname: OrreryLogLinesDropped, eval_time: 5m }
      - alertname: OrreryLogLinesDropped
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: a loses lines of its log }
