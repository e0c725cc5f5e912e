{{- /* SPDX-License-Identifier: MIT

The settings of each kind of server, which kvsd merges over the file for that kind in the image,
/etc/kvs/KIND.yaml. When toYaml fails, it returns nothing. It takes U+0085, U+2028 and U+2029 for
line breaks, so settings with those are written as JSON, which can escape them. */ -}}
{{- define "kvs.settings" -}}
{{- $all := mustMergeOverwrite (include "kvs.settings.common" . | fromYaml) (include (printf "kvs.settings.%s" .kind) .root | fromYaml) .values.settings }}
{{- $json := toJson $all | replace "\u0085" `\u0085` }}
{{- $yaml := toYaml $all | required (printf "%s.settings has a control character that Helm cannot write" .kind) }}
{{- ternary $json $yaml (regexMatch `\\u(0085|2028|2029)` $json) }}
{{- end }}

{{- define "kvs.settings.common" -}}
{{- $access := .root.Values.access }}
{{- $plugins := deepCopy (default dict $access.plugins) }}
{{- $grants := default list $access.grants }}
{{- with $access.serviceAccountIssuer }}
{{- $_ := set $plugins "oidc/k8s" (merge (default dict (get $plugins "oidc/k8s")) (dict "issuer" . "audience" "kvs"
      "jwks_url" "https://kubernetes.default.svc/openid/v1/jwks"
      "token_file" "/etc/kvs/kubernetes/token" "ca_file" "/etc/kvs/kubernetes/ca.crt")) }}
{{- if ($.root.Values.shop).enabled }}
{{- $grants = prepend $grants (printf "operator shop-* oidc/k8s user system:serviceaccount:%s:%s-shop"
      $.root.Release.Namespace (include "kvs.name" $.root)) }}
{{- end }}
{{- end }}
node:
  id: ${POD_NAME}
  threads: {{ div (include "kvs.millicores" (include "kvs.cpu" .) | add 999) 1000 | min 64 }}
  {{- if include "kvs.keys" . }}
  encryption: {key_file: /etc/kvs/encryption/keys}
  {{- end }}
  access:
    tokens_file: /etc/kvs/access/tokens
    cluster_secret_file: /etc/kvs/access/cluster
    insecure: {{ empty .root.Values.tls.secret }}
    {{- with $grants }}
    grants: {{ toJson . }}
    {{- end }}
    {{- with $access.trustedProxies }}
    trusted_proxies: {{ toJson . }}
    {{- end }}
    {{- with $access.tcpProxies }}
    tcp_proxies: {{ toJson . }}
    {{- end }}
plugins:
  {{- with $plugins }}
  access: {{ toJson . }}
  {{- end }}
  transport:
    rest:
      listen: ["*:9200", "*:9208/health"]
      advertise: ["{{ include "kvs.scheme" .root }}://${POD_NAME}.{{ .full }}.{{ .root.Release.Namespace }}.svc:9200"]
      {{- if .root.Values.tls.secret }}
      tls: {certificate: /etc/kvs/tls/tls.crt, key: /etc/kvs/tls/tls.key, peer_ca: /etc/kvs/tls/ca.crt}
      {{- end }}
{{- end }}

{{- define "kvs.settings.metadata" -}}
node:
  rack: ${ZONE:-}
plugins:
  consensus:
    raft:
      listen: "*:9310"
      {{- /* From release.yaml. kvsd expands variables in files, and Kubernetes those in arguments. */}}
      join: {{ ternary "$(JOIN)" "${JOIN:-false}" (not .Values.metadata.replicas) }}
      members: {{- include "kvs.metadata" (dict "root" . "form" "%s@%s:9310") | nindent 8 }}
  service:
    metadata:
      cluster_name: {{ .Release.Name | quote }}
      auto_balance: true
      {{- with .Values.leaderZone }}
      leader_zone: {{ quote . }}
      {{- end }}
      {{- if not .Values.metadata.replicas }}
      join: $(JOIN_URLS)
      {{- end }}
{{- end }}

{{- define "kvs.settings.storage" -}}
node:
  rack: ${ZONE:-}
plugins:
  transport:
    grpc: # between storage servers
      listen: "*:9300"
      advertise: ["{{ ternary "grpc" "grpcs" (empty .Values.tls.secret) }}://${POD_NAME}.{{ include "kvs.name" . }}-storage.{{ .Release.Namespace }}.svc:9300"]
      {{- if .Values.tls.secret }}
      tls: {certificate: /etc/kvs/tls/tls.crt, key: /etc/kvs/tls/tls.key, peer_ca: /etc/kvs/tls/ca.crt}
      {{- end }}
    {{- if (.Values.redis).enabled }}
    resp:
      listen: "*:6379"
      {{- /* For clients in cluster mode: the name outlives the pod, and is in the certificate. Outside of Kubernetes it is unknown. */}}
      {{- if or .Values.tls.secret (eq ((.Values.service).type | default "ClusterIP") "ClusterIP") }}
      advertise: ["{{ ternary "redis" "rediss" (empty .Values.tls.secret) }}://${POD_NAME}.{{ include "kvs.name" . }}-storage.{{ .Release.Namespace }}.svc:6379"]
      {{- end }}
      {{- if .Values.tls.secret }}
      tls: {certificate: /etc/kvs/tls/tls.crt, key: /etc/kvs/tls/tls.key}
      {{- end }}
  procedure:
    redis: {}
      {{- $hasJson := ne (toString .Values.redis.json) "false" }}
      {{- $hasSearch := ne (toString .Values.redis.search) "false" }}
      {{- if or $hasJson $hasSearch }}
  command:
        {{- if $hasJson }}
    json: {}
        {{- end }}
        {{- if $hasSearch }}
    search: {}
        {{- end }}
      {{- end }}
    {{- end }}
  service:
    storage:
      metadata: {{- include "kvs.metadata.urls" . | nindent 8 }}
      memory_limit: {{ div (include "kvs.mebibytes" (include "kvs.memory" .Values.storage) | mul 3) 4 }}MiB
{{- end }}

{{- define "kvs.settings.dashboard" -}}
plugins:
  transport:
    rest:
      listen: ["*:9200", "*:9208/health", "*:9207/dashboard"]
  service:
    dashboard:
      name: {{ .Release.Name | quote }}
      cluster: {{- include "kvs.metadata.urls" . | nindent 8 }}
      token_file: /etc/kvs/access/admin-token
      users_file: /var/lib/kvs/users
      {{- if and .Values.access.plugins .Values.dashboard.ingress.host }}
      url: https://{{ .Values.dashboard.ingress.host }}
      {{- end }}
{{- end }}

{{- define "kvs.settings.config" -}}
plugins:
  service:
    config:
      repository: {{ required "config.repository: which git repository?" .Values.config.repository }}
{{- end }}
