{{- /* SPDX-License-Identifier: MIT */ -}}
{{- $name := include "kvs.name" . -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  {{- include "kvs.hook.metadata" (dict "root" . "annotations" (dict "helm.sh/hook" "test" "helm.sh/hook-output-log-policy" "hook-failed"
        "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded")) | nindent 2 }}
spec:
  {{- include "kvs.hook.pod" (dict "root" . "script" "scripts/test.sh" "token" "admin"
        "env" (dict "KVS_ENDPOINTS" (printf "%s://%s:9200" (include "kvs.scheme" .) $name))) | nindent 2 }}
