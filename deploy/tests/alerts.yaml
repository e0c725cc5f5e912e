# SPDX-License-Identifier: MIT
#
# For `promtool test rules`: each alert fires when it should, and a healthy cluster causes none.
rule_files: [../helm/kvs/monitoring/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster
    interval: 1m
    input_series:
      - {series: 'up{job="kvs-storage", instance="a"}', values: 1x60}
      - {series: 'kvs_ready{job="kvs-storage", instance="a"}', values: 1x60}
      - {series: 'kvs_metadata_partitions_offline{job="kvs-metadata", instance="m"}', values: 0x60}
      - {series: 'kvs_metadata_partitions_under_replicated{job="kvs-metadata", instance="m"}', values: 0x10 5x5 0x45}
      - {series: 'kvs_metadata_partitions_filling{job="kvs-metadata", instance="m"}', values: 0x60}
      - {series: 'kvs_metadata_unclean_elections{job="kvs-metadata", instance="m"}', values: 3x60}
      - {series: 'kvs_backup_late{job="kvs-metadata", instance="m"}', values: 0x10 1x3 0x47}
      - {series: 'kvs_tls_expiry_seconds{job="kvs-storage", instance="a", transport="rest", setting="certificate"}', values: 1296000x60}
      - {series: 'kvs_requests_total{job="kvs-storage", instance="a", status="2xx"}', values: 0+6000x60}
      - {series: 'kvs_requests_total{job="kvs-storage", instance="a", status="5xx"}', values: 0+6x60}
      # Probes of a server that is starting: KvsServerNotReady covers that.
      - {series: 'kvs_requests_total{job="kvs-storage", instance="b", method="health.front", status="5xx"}', values: 0+12x60}
      - {series: 'kvs_storage_memory_bytes{job="kvs-storage", instance="a"}', values: 800x60}
      - {series: 'kvs_storage_memory_limit_bytes{job="kvs-storage", instance="a"}', values: 1000x60}
      - {series: 'kvs_storage_memory_bytes{job="kvs-storage", instance="without"}', values: 800x60}
      - {series: 'kvs_storage_memory_limit_bytes{job="kvs-storage", instance="without"}', values: 0x60}
      - {series: 'kvs_wal_fsync_seconds_bucket{job="kvs-storage", instance="a", le="0.01"}', values: 0+600x60}
      - {series: 'kvs_wal_fsync_seconds_bucket{job="kvs-storage", instance="a", le="+Inf"}', values: 0+600x60}
      - {series: 'kvs_changes_sent_total{job="kvs-storage", instance="a"}', values: 0+10x60}
      # A new server, and one whose short history is not used.
      - {series: 'kvs_wal_kept_since_seconds{job="kvs-storage", instance="a"}', values: 0x60}
      - {series: 'kvs_changes_sent_total{job="kvs-storage", instance="b"}', values: 7x60}
      - {series: 'kvs_wal_kept_since_seconds{job="kvs-storage", instance="b"}', values: 0+60x60}
      - {series: 'kvs_rest_connections_refused_total{job="kvs-storage", instance="a"}', values: 7x60}
      - {series: 'kvs_config_reachable{job="kvs-config", instance="c"}', values: 1x60}
      - {series: 'kvs_config_refused{job="kvs-config", instance="c"}', values: 0x60}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: []}

  - name: a long move causes no alert, but a replica that falls behind during it does
    interval: 1m
    input_series:
      - {series: 'kvs_metadata_partitions_under_replicated{job="kvs-metadata", instance="m"}', values: 4x60}
      - {series: 'kvs_metadata_partitions_filling{job="kvs-metadata", instance="m"}', values: 4x30 3x30}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="KvsPartitionsUnderReplicated"}', eval_time: 29m, exp_samples: []}
      - expr: 'count(ALERTS{alertstate="firing", alertname="KvsPartitionsUnderReplicated"})'
        eval_time: 45m
        exp_samples: [{labels: '{}', value: 1}]

  - name: no server writes the archive
    interval: 1m
    input_series:
      - {series: 'kvs_metadata_archives_late{job="kvs-metadata", instance="m"}', values: 1x10}
      - {series: 'kvs_metadata_archives_late{job="kvs-metadata", instance="n"}', values: 1x10}
    promql_expr_test:
      - expr: 'count(ALERTS{alertstate="firing", alertname="KvsArchiveLate"})'
        eval_time: 9m
        exp_samples: [{labels: '{}', value: 1}]

  - name: everything at once
    interval: 1m
    input_series:
      - {series: 'up{job="kvs-storage", instance="a"}', values: 0x60}
      - {series: 'kvs_ready{job="kvs-storage", instance="a"}', values: 0x60}
      - {series: 'kvs_metadata_partitions_offline{job="kvs-metadata", instance="m"}', values: 2x60}
      - {series: 'kvs_metadata_partitions_under_replicated{job="kvs-metadata", instance="m"}', values: 5x60}
      - {series: 'kvs_metadata_partitions_filling{job="kvs-metadata", instance="m"}', values: 0x60}
      - {series: 'kvs_metadata_unclean_elections{job="kvs-metadata", instance="m"}', values: 0x50 1x10}
      - {series: 'kvs_backup_late{job="kvs-metadata", instance="m"}', values: 1x60}
      - {series: 'kvs_metadata_zone_risks{job="kvs-metadata", instance="m"}', values: 1x60}
      - {series: 'kvs_tls_expiry_seconds{job="kvs-storage", instance="a", transport="rest", setting="certificate"}', values: 1123200x60}
      - {series: 'kvs_tls_expiry_seconds{job="kvs-storage", instance="a", transport="grpc", setting="certificate"}', values: 1123200x60}
      - {series: 'kvs_requests_total{job="kvs-storage", instance="a", status="2xx"}', values: 0+600x60}
      - {series: 'kvs_requests_total{job="kvs-storage", instance="a", status="5xx"}', values: 0+60x60}
      - {series: 'kvs_storage_memory_bytes{job="kvs-storage", instance="a"}', values: 900x60}
      - {series: 'kvs_storage_memory_limit_bytes{job="kvs-storage", instance="a"}', values: 1000x60}
      - {series: 'kubelet_volume_stats_available_bytes{persistentvolumeclaim="data-kvs-storage-0"}', values: 1x60}
      - {series: 'kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="data-kvs-storage-0"}', values: 10x60}
      - {series: 'kvs_wal_fsync_seconds_bucket{job="kvs-storage", instance="a", le="0.01"}', values: 0+500x60}
      - {series: 'kvs_wal_fsync_seconds_bucket{job="kvs-storage", instance="a", le="0.5"}', values: 0+600x60}
      - {series: 'kvs_wal_fsync_seconds_bucket{job="kvs-storage", instance="a", le="+Inf"}', values: 0+600x60}
      - {series: 'kvs_changes_sent_total{job="kvs-storage", instance="a"}', values: 0+10x60}
      - {series: 'kvs_wal_kept_since_seconds{job="kvs-storage", instance="a"}', values: 0+60x60}
      - {series: 'kvs_rest_connections_refused_total{job="kvs-storage", instance="a"}', values: 0+1x60}
      - {series: 'kvs_commands_failed_total{job="kvs-storage", instance="r", kind="write"}', values: 0+10x60}
      - {series: 'kvs_redis_commands_total{job="kvs-storage", instance="r"}', values: 0+100x60}
      - {series: 'kvs_config_reachable{job="kvs-config", instance="c"}', values: 0x60}
      - {series: 'kvs_config_refused{job="kvs-config", instance="c"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="KvsArchiveLate"}', value: 1}
          - {labels: '{alertname="KvsCertificateExpires"}', value: 1}
          - {labels: '{alertname="KvsConfigOld"}', value: 1}
          - {labels: '{alertname="KvsConnectionsRefused"}', value: 1}
          - {labels: '{alertname="KvsDiskFull"}', value: 1}
          - {labels: '{alertname="KvsDiskSlow"}', value: 1}
          - {labels: '{alertname="KvsHistoryShort"}', value: 1}
          - {labels: '{alertname="KvsMemoryHigh"}', value: 1}
          - {labels: '{alertname="KvsPartitionsOffline"}', value: 1}
          - {labels: '{alertname="KvsPartitionsUnderReplicated"}', value: 1}
          - {labels: '{alertname="KvsRequestsFail"}', value: 2}
          - {labels: '{alertname="KvsServerDown"}', value: 1}
          - {labels: '{alertname="KvsServerNotReady"}', value: 1}
          - {labels: '{alertname="KvsUncleanElection"}', value: 1}
          - {labels: '{alertname="KvsZoneRisk"}', value: 1}

  - name: a server that has no address yet
    interval: 1m
    input_series:
      - {series: 'up{job="kvs-storage", instance="a", namespace="n", pod="kvs-storage-0"}', values: 1x9}
      - {series: 'kube_pod_status_phase{instance="k", namespace="n", pod="kvs-storage-0", phase="Pending"}', values: 0x9}
      - {series: 'kube_pod_status_phase{instance="k", namespace="n", pod="kvs-storage-1", phase="Pending"}', values: 1x9}
      - {series: 'kube_pod_status_phase{instance="k", namespace="n", pod="shop-0", phase="Pending"}', values: 1x9}
    alert_rule_test:
      - alertname: KvsServerDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, pod: kvs-storage-1}
            exp_annotations:
              summary: kvs-storage-1 does not respond
              runbook_url: deploy/runbooks/KvsServerDown.md

  - name: a server that does not respond causes one alert, even if Kubernetes also reports its pod
    interval: 1m
    input_series:
      - {series: 'up{job="kvs-storage", instance="a", namespace="n", pod="kvs-storage-0"}', values: 0x9}
      - {series: 'kube_pod_status_phase{instance="k", namespace="n", pod="kvs-storage-0", phase="Pending"}', values: 1x9}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{value: 1}]}

  - name: Prometheus knows no server at all
    interval: 1m
    input_series: []
    alert_rule_test:
      - alertname: KvsServerDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: the whole cluster does not respond
              runbook_url: deploy/runbooks/KvsServerDown.md
