# SPDX-License-Identifier: MIT
#
# Rules for Prometheus: add this file to `rule_files`, or install the chart with monitoring.enabled=true. Names of jobs
# and of stateful sets must contain kvs. Each alert has a page in deploy/runbooks, which packages install as
# /usr/share/kvs/runbooks.
groups:
  - name: kvs
    rules:
      - alert: KvsPartitionsOffline
        expr: max by (namespace, job) (kvs_metadata_partitions_offline) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader: their items can neither be read nor written"
          runbook_url: deploy/runbooks/KvsPartitionsOffline.md
      - alert: KvsUncleanElection
        expr: >-
          max by (namespace, job) (kvs_metadata_unclean_elections)
          - max by (namespace, job) (kvs_metadata_unclean_elections offset 15m) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions are led by replicas that may lack acknowledged writes"
          runbook_url: deploy/runbooks/KvsUncleanElection.md
      - alert: KvsZoneRisk
        expr: max by (namespace, job) (kvs_metadata_zone_risks) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The loss of one zone would stop writes
          runbook_url: deploy/runbooks/KvsZoneRisk.md
      - alert: KvsServerDown
        # Prometheus does not see pods without an address, but kube-state-metrics does.
        expr: >-
          up{job=~".*kvs.*"} == 0
          or on (namespace, pod) max by (namespace, pod) (kube_pod_status_phase{phase="Pending",
          pod=~".*kvs.*-(metadata|storage|dashboard|config)-[0-9]+"}) == 1
          or absent(up{job=~".*kvs.*"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.pod $labels.instance "the whole cluster" }} does not respond'
          runbook_url: deploy/runbooks/KvsServerDown.md
      - alert: KvsServerNotReady
        expr: kvs_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running but cannot serve requests"
          runbook_url: deploy/runbooks/KvsServerNotReady.md
      - alert: KvsPartitionsUnderReplicated
        # A planned move is no fault.
        expr: >-
          max by (namespace, job) (
            kvs_metadata_partitions_under_replicated - kvs_metadata_partitions_filling
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have fewer replicas in sync than they should"
          runbook_url: deploy/runbooks/KvsPartitionsUnderReplicated.md
      - alert: KvsRequestsFail
        expr: >-
          sum by (namespace, job, instance) (rate(kvs_requests_total{method!~"(health|host)[.].*", status="5xx"}[5m]))
          / sum by (namespace, job, instance) (rate(kvs_requests_total{method!~"(health|host)[.].*"}[5m])) > 0.01
          or sum by (namespace, job, instance) (rate(kvs_commands_failed_total[5m]))
          / sum by (namespace, job, instance) (rate(kvs_redis_commands_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail"
          runbook_url: deploy/runbooks/KvsRequestsFail.md
      - alert: KvsMemoryHigh
        expr: >-
          (kvs_storage_memory_bytes - kvs_storage_evictable_bytes or kvs_storage_memory_bytes)
          / (kvs_storage_memory_limit_bytes > 0) > 0.85
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit; at the limit, writes are refused"
          runbook_url: deploy/runbooks/KvsMemoryHigh.md
      - alert: KvsDiskFull
        expr: >-
          kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"data-.*kvs.*"}
          / kubelet_volume_stats_capacity_bytes{persistentvolumeclaim=~"data-.*kvs.*"} < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.persistentvolumeclaim }} has {{ $value | humanizePercentage }} free space left; without space, writes are refused"
          runbook_url: deploy/runbooks/KvsDiskFull.md
      - alert: KvsDiskSlow
        expr: >-
          histogram_quantile(0.99,
          sum by (namespace, job, instance, le) (rate(kvs_wal_fsync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "one in a hundred writes waits {{ $value | humanizeDuration }} for the disk of {{ $labels.instance }}"
          runbook_url: deploy/runbooks/KvsDiskSlow.md
      - alert: KvsArchiveLate
        expr: >-
          kvs_backup_late == 1
          or on (namespace, job) max by (namespace, job) (kvs_metadata_archives_late) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the archive of {{ $labels.job }} is late, has stopped or has a second history"
          runbook_url: deploy/runbooks/KvsArchiveLate.md
      - alert: KvsCertificateExpires
        expr: min without (transport) (kvs_tls_expiry_seconds) - time() < 14 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "tls.{{ $labels.setting }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}: then connections fail"
          runbook_url: deploy/runbooks/KvsCertificateExpires.md
      - alert: KvsHistoryShort
        # A new server also has a short history, but not for long. It does not matter if no clients follow tables.
        expr: >-
          time() - kvs_wal_kept_since_seconds < 600
          and on (namespace, job, instance) rate(kvs_changes_sent_total[1h]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps changes for {{ $value | humanizeDuration }}: clients that are disconnected for longer must copy their tables again"
          runbook_url: deploy/runbooks/KvsHistoryShort.md
      - alert: KvsConnectionsRefused
        expr: rate(kvs_rest_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} closes new connections: it has reached connections_max"
          runbook_url: deploy/runbooks/KvsConnectionsRefused.md
      - alert: KvsConfigOld
        expr: kvs_config_reachable == 0 or kvs_config_refused > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves an old configuration: the newest one cannot be fetched or is invalid"
          runbook_url: deploy/runbooks/KvsConfigOld.md
