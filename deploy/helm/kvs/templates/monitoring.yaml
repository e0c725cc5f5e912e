{{- /* SPDX-License-Identifier: MIT */ -}}
{{- if .Values.monitoring.enabled }}
{{- $name := include "kvs.name" . }}
{{- $labels := merge (include "kvs.labels" . | fromYaml) .Values.monitoring.labels | toYaml }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "kvs.selector" . | nindent 6 }}
    matchExpressions: [{key: app.kubernetes.io/component, operator: Exists}]
  endpoints:
    - port: api
      interval: {{ .Values.monitoring.interval }}
      {{- with .Values.tls.secret }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}
        ca: {secret: {name: {{ . }}, key: ca.crt}}
      {{- end }}
      authorization:
        credentials: {name: {{ include "kvs.secret" . }}, key: viewer-token}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  {{- $servers := printf ".*%s.*" (ternary "kvs" $name (contains "kvs" $name)) }}
  {{- .Files.Get "monitoring/alerts.yaml" | replace ".*kvs.*" $servers | replace "deploy/runbooks" .Values.monitoring.runbooks | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-grafana
  labels:
    {{- include "kvs.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  kvs.json: {{ .Files.Get "monitoring/grafana.json" | toJson }}
{{- end }}
