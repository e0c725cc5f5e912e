{{- /* SPDX-License-Identifier: MIT

Metadata, storage, dashboard, config: the same stateful set for each, with different settings. */ -}}
{{- range $kind := list "metadata" "storage" "dashboard" "config" }}
{{- $server := dict "root" $ "kind" $kind }}{{ include "kvs.server" $server }}
{{- $values := $server.values }}
{{- $full := $server.full }}
{{- $selector := $server.selector }}
{{- if $values.replicas }}
---
# A copy of the settings. Each pod has its own, in the annotation kvs/settings.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}
  labels: {{- include "kvs.labels" $ | nindent 4 }}
data:
  kvs.yaml: |
    {{- include "kvs.settings" $server | trim | nindent 4 }}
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
  template: {{- include "kvs.pod.template" $server | nindent 4 }}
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
