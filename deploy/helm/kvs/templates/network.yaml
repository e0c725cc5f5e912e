{{- /* SPDX-License-Identifier: MIT */ -}}
{{- $name := include "kvs.name" . -}}
# For clients: any storage server that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "kvs.labels" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector:
    {{- include "kvs.selector" . | nindent 4 }}
    app.kubernetes.io/component: storage
  ports:
    - {name: api, port: 9200}
---
# Tells a server that is stopping whether any storage server stays: unlike the service above, this name leaves out pods that are ending.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-ready
  labels: {{- include "kvs.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector:
    {{- include "kvs.selector" . | nindent 4 }}
    app.kubernetes.io/component: storage
  ports:
    - {name: health, port: 9208}
{{- if (.Values.redis).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-redis
  labels: {{- include "kvs.labels" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector:
    {{- include "kvs.selector" . | nindent 4 }}
    app.kubernetes.io/component: storage
  ports:
    - {name: redis, port: 6379}
{{- end }}
{{- with .Values.dashboard.ingress }}
{{- if and .host (or $.Values.dashboard.replicas ($.Values.shop).enabled) }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}-dashboard
  labels: {{- include "kvs.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .tlsSecret }}
  tls:
    - {secretName: {{ . }}, hosts: [{{ $.Values.dashboard.ingress.host }}]}
  {{- end }}
  rules:
    - host: {{ .host }}
      http:
        paths:
          {{- if ($.Values.shop).enabled }}
          - path: /shop
            pathType: Prefix
            backend: {service: {name: {{ $name }}-shop, port: {name: pages}}}
          {{- end }}
          {{- if $.Values.dashboard.replicas }}
          - path: /
            pathType: Prefix
            backend: {service: {name: {{ $name }}-dashboard, port: {name: pages}}}
          {{- end }}
{{- end }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "kvs.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "kvs.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from: # the servers of this cluster: all ports
        - podSelector:
            matchLabels: {{- include "kvs.selector" . | nindent 14 }}
    {{- if (.Values.shop).enabled }}
    - from:
        - podSelector:
            matchLabels: {{- include "kvs.shop" . | nindent 14 }}
      ports: [{port: 9200}]
    {{- end }}
    {{- with .Values.networkPolicy.clients }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: 9200}{{ if ($.Values.redis).enabled }}, {port: 6379}{{ end }}]
    {{- end }}
    {{- if .Values.monitoring.enabled }}
    - from: # the Prometheus operator gives its pods this label; they are usually in another namespace
        - namespaceSelector: {}
          podSelector:
            matchLabels: {app.kubernetes.io/name: prometheus}
      ports: [{port: 9200}]
    {{- end }}
    - ports: [{port: 9207}] # web pages have their own login
{{- end }}
