{{- /* SPDX-License-Identifier: MIT

Metadata, storage, dashboard, config: the same stateful set for each, with different settings. */ -}}
{{- $name := include "kvs.name" . }}
{{- range $kind := list "metadata" "storage" "dashboard" "config" }}
{{- $values := index $.Values $kind }}
{{- $full := printf "%s-%s" $name $kind }}
{{- if $values.replicas }}
{{- $selector := printf "%s\napp.kubernetes.io/component: %s" (include "kvs.selector" $) $kind }}
{{- $server := dict "root" $ "kind" $kind "full" $full "values" $values "selector" $selector }}
{{- $settings := mustMergeOverwrite
      (include "kvs.settings.common" $server | fromYaml)
      (include (printf "kvs.settings.%s" $kind) $ | fromYaml) $values.settings | toYaml }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}
  labels: {{- include "kvs.labels" $ | nindent 4 }}
data:
  kvs.yaml: |
    {{- $settings | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $full }}
  labels:
    {{- include "kvs.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $kind }}
spec:
  {{- if has $kind (list "metadata" "storage") }}
  # DNS names of the individual servers, even before they are ready, because they must find each other.
  clusterIP: None
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: api, port: 9200}
    {{- if eq $kind "dashboard" }}
    - {name: pages, port: 9207}
    {{- end }}
{{- if gt (int $values.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $full }}
  labels: {{- include "kvs.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $full }}
  labels:
    {{- include "kvs.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $kind }}
spec:
  serviceName: {{ $full }}
  replicas: {{ $values.replicas }}
  podManagementPolicy: Parallel # the first start of a quorum needs all members; updates are made one by one
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    {{- $checksum := printf "%s%s%v" $settings (toJson $.Values.access) ($.Values.shop).enabled | sha256sum }}
    metadata: {{- include "kvs.pod.metadata" (set $server "annotations" (dict "checksum/settings" $checksum)) | nindent 6 }}
    spec: {{- include "kvs.pod" $server | nindent 6 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $values.disk }}
{{- end }}
{{- end }}
