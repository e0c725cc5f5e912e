{{- /* SPDX-License-Identifier: MIT

`helm uninstall` returns while the pods are still ending. A new stateful set cannot create a pod whose name is taken, and
doubles its pause after each attempt, up to many minutes. So an installation that finds such pods first waits for them. */ -}}
{{- $hosts := list }}
{{- range $kind := ternary (list "metadata" "storage" "dashboard" "config") list .Release.IsInstall }}
{{- $server := dict "root" $ "kind" $kind }}{{ include "kvs.server" $server }}
{{- range $i := until (int $server.values.replicas) }}
{{- with ((lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $server.full $i)).status).podIP }}
{{- $hosts = append $hosts (ternary (printf "[%s]" .) . (contains ":" .)) }}
{{- end }}
{{- end }}
{{- end }}
{{- if $hosts }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvs.name" . }}-reinstall
  labels: {{- include "kvs.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240 # ends it if the image cannot be pulled
  ttlSecondsAfterFinished: 120
  template:
    metadata: {{- include "kvs.hook.metadata" (dict "root" .) | nindent 6 }}
    spec: {{- include "kvs.hook.pod" (dict "root" . "script" "scripts/reinstall.sh" "token" "viewer" "env" (dict "HOSTS" (join " " $hosts))) | nindent 6 }}
{{- end }}
