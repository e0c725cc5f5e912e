{{- /* SPDX-License-Identifier: MIT

Asks the cluster before an upgrade to this revision, and before a rollback to it. The job needs no access to Kubernetes.
What `lookup` finds is out of date at the time of a rollback, so each has its own job. */ -}}
{{- if ne (toString (.Values.hooks).check) "false" }}
{{- $name := include "kvs.name" . }}
{{- $rollback := dict "NAME" $name "KVS_ENDPOINTS" (include "kvs.metadata.urls" . | fromYamlArray | join ",") }}
{{- $_ := set $rollback "NAMESPACE" .Release.Namespace }}
{{- $_ := set $rollback "SELECTOR" (printf "app.kubernetes.io/instance=%s,app.kubernetes.io/name=%s" .Release.Name (include "kvs.app" .)) }}
{{- range $key, $value := include "kvs.revision" . | fromYaml }}
{{- $_ := set $rollback (print "NEW_" $key) $value }}
{{- end }}

{{- $upgrade := deepCopy $rollback }}
{{- $_ := set $rollback "ADVICE" (printf "Helm keeps a refused rollback pending, which blocks upgrades. So first run:\n  kubectl -n %s delete secret -l owner=helm,name=%s,status=pending-rollback"
      .Release.Namespace .Release.Name) }}
{{- with and (not .Values.metadata.replicas) (.Values.metadata.settings).plugins }}
{{- $_ := set $upgrade "SETTINGS_metadata" (dict "plugins" . | toYaml) }}
{{- end }}
{{- $isNeeded := false }}
{{- range $kind := list "metadata" "storage" "dashboard" "config" }}
{{- $server := dict "root" $ "kind" $kind }}{{ include "kvs.server" $server }}
{{- if $server.values.replicas }}
{{- $_ := set $upgrade (print "SETTINGS_" $kind) (include "kvs.settings" $server) }}
{{- if has $kind (list "metadata" "storage") }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $server.full }}
{{- $isNeeded = or $isNeeded .status.readyReplicas (gt (int .status.replicas) (int $server.values.replicas)) }}
{{- if .spec.replicas }}{{ $_ := set $upgrade (printf "OLD_%s_replicas" $kind) .spec.replicas }}{{ end }}
{{- /* Only another revision repairs a stuck rollout. It passes like one that restarts nothing, and scripts/stop.sh waits. */}}
{{- if include "kvs.isStuck" . }}{{ $_ := set $upgrade (printf "OLD_%s_pod" $kind) (get $upgrade (printf "NEW_%s_pod" $kind)) }}{{ end }}
{{- else }}
{{- $isNeeded = true }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- range $event, $env := dict "rollback" $rollback "upgrade" (and $isNeeded $upgrade) }}
{{- if $env }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check-{{ $event }}
  labels: {{- include "kvs.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-{{ $event }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240 # ends it if the image cannot be pulled
  ttlSecondsAfterFinished: 120
  template:
    metadata: {{- include "kvs.hook.metadata" (dict "root" $) | nindent 6 }}
    spec: {{- include "kvs.hook.pod" (dict "root" $ "script" "scripts/check.sh" "token" "viewer" "env" $env) | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
