{{- /* SPDX-License-Identifier: MIT */ -}}
{{- /* Always contains kvs, by which the alerts recognize the servers. */ -}}
{{- define "kvs.name" -}}
{{- $name := .Release.Name | trunc 24 | trimSuffix "-" }}
{{- ternary $name (printf "%s-kvs" ($name | trunc 20 | trimSuffix "-")) (contains "kvs" $name) }}
{{- end }}

{{- define "kvs.selector" -}}
app.kubernetes.io/name: kvs
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "kvs.labels" -}}
{{ include "kvs.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "kvs.secret" -}}
{{ .Values.access.existingSecret | default (printf "%s-access" (include "kvs.name" .)) }}
{{- end }}

{{- define "kvs.scheme" -}}
{{ ternary "https" "http" (ne .Values.tls.secret "") }}
{{- end }}

{{- /* The metadata servers as a list: `form` receives the id and the host of each. If they have no pods of their own,
they are the first three storage servers, or the only one. */ -}}
{{- define "kvs.metadata" -}}
{{- $own := int .root.Values.metadata.replicas }}
{{- $storage := int .root.Values.storage.replicas }}
{{- if and (not $own) (eq $storage 2) }}
{{- fail "with metadata.replicas=0, storage.replicas must be 1, or at least 3: a quorum of two survives no failure" }}
{{- end }}
{{- $name := printf "%s-%s" (include "kvs.name" .root) (ternary "storage" "metadata" (not $own)) }}
{{- range $i := until (int ($own | default (min 3 $storage))) }}
- {{ printf $.form (printf "%s-%d" $name $i) (printf "%s-%d.%s.%s.svc" $name $i $name $.root.Release.Namespace) }}
{{- end }}
{{- end }}

{{- /* The URLs of the metadata servers, as a list. */ -}}
{{- define "kvs.metadata.urls" -}}
{{- include "kvs.metadata" (dict "root" . "form" (printf "%s://%%[2]s:9200" (include "kvs.scheme" .))) }}
{{- end }}

{{- /* Three quarters of a size like 2Gi, in MiB. */ -}}
{{- define "kvs.memoryLimit" -}}
{{- $mib := ternary (mul 1024 (trimSuffix "Gi" . | int)) (trimSuffix "Mi" . | int) (hasSuffix "Gi" .) }}
{{- div (mul 3 $mib) 4 }}MiB
{{- end }}

{{- define "kvs.shop" -}}
app.kubernetes.io/name: kvs-shop
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* Shared by all pods, and their containers. */ -}}
{{- define "kvs.pod.common" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "kvs.container.common" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
