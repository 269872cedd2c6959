# Alerting rules for Prometheus. docs/database/alerts.md says what to do about each alert.
# They expect one scrape job for each cluster. Only the first rule has the job's name.
groups:
  - name: orrery
    rules:
      - alert: OrreryNodeDown
        expr: up{job="orrery"} == 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} does not answer" }

      - alert: OrreryNoLeader
        expr: orrery_raft_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} knows no leader" }

      - alert: OrreryNotReady
        expr: orrery_ready == 0
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} cannot serve statements" }

      - alert: OrreryReplicaLags
        expr: max by (job, member) (orrery_member_lag_entries) > 1000
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "Node {{ $labels.member }} lags behind its leader" }

      - alert: OrreryReplicaDiffers
        expr: orrery_replica_differs == 1
        labels: { severity: critical }
        annotations: { summary: "The data of {{ $labels.instance }} differ from those of its peers" }

      - alert: OrreryDiskFillsUp
        expr: >-
          orrery_disk_free_bytes < orrery_store_disk_bytes / 5
          or predict_linear(orrery_disk_free_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "The disk of {{ $labels.instance }} will soon be full" }

      - alert: OrreryDiskFull
        expr: orrery_disk_full == 1
        labels: { severity: critical }
        annotations: { summary: "The disk of {{ $labels.instance }} is full" }

      - alert: OrreryCertificateExpires
        expr: orrery_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations: { summary: "The certificate {{ $labels.file }} of {{ $labels.instance }} has less than 14 days left" }

      # A node forgets its last backup when it restarts, so the rule looks back.
      - alert: OrreryBackupTooOld
        expr: time() - max by (job) (max_over_time(orrery_backup_last_success_timestamp_seconds[26h])) > 26 * 3600
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "The cluster {{ $labels.job }} has had no backup for 26 hours" }

      - alert: OrreryConnectionsRefused
        expr: increase(orrery_connections_refused_total[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has no room for more connections" }

      - alert: OrrerySlowSyncs
        expr: histogram_quantile(0.9, rate(orrery_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "One in ten syncs of {{ $labels.instance }} takes over 100 ms" }

      - alert: OrreryLogLinesDropped
        expr: increase(orrery_log_lines_dropped_total[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} loses lines of its log" }
