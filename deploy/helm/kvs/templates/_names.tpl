{{- /* SPDX-License-Identifier: MIT

Names and labels. A name has at most 24 characters, because the address of a server contains it twice. One that would be
longer, or not valid for a service, ends in a hash. Charts up to 0.4.0 cut it off instead, and their releases keep that. */ -}}
{{- define "kvs.name" -}}
{{- $app := include "kvs.app" . }}
{{- $whole := ternary .Release.Name (printf "%s-%s" .Release.Name $app) (and (eq $app "kvs") (contains $app .Release.Name)) }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else if regexMatch "^[a-z][a-z0-9-]{0,23}$" $whole }}
{{- $whole }}
{{- else }}
{{- $start := $whole | trimPrefix "kvs-" | replace "." "-" | trunc 11 | trimSuffix "-" }}
{{- include "kvs.name.former" . | default (printf "kvs-%s-%s" $start (sha256sum $whole | trunc 8)) }}
{{- end }}
{{- end }}

{{- /* The name that was cut off, if this release has servers or volumes under it. Without access to the cluster,
as in Argo CD, it may have them. */ -}}
{{- define "kvs.name.former" -}}
{{- $cut := .Release.Name | trunc 24 | trimSuffix "-" }}
{{- $name := ternary $cut (printf "%s-kvs" ($cut | trunc 20 | trimSuffix "-")) (contains "kvs" $cut) }}
{{- $found := or (lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-storage" $name))
      (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-storage-0" $name)) }}
{{- $owner := pick (dig "metadata" "labels" dict $found) "app.kubernetes.io/name" "app.kubernetes.io/instance" }}
{{- $mayHave := and (not (lookup "apps/v1" "StatefulSet" .Release.Namespace "")) (not .Values.nameOverride) (regexMatch "^[a-z][a-z0-9-]*$" $name) }}
{{- if or $mayHave (deepEqual $owner (include "kvs.selector" . | fromYaml)) }}
{{- $name }}
{{- end }}
{{- end }}

{{- define "kvs.app" -}}
{{ .Values.nameOverride | default "kvs" }}
{{- end }}

{{- define "kvs.selector" -}}
app.kubernetes.io/name: {{ include "kvs.app" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kvs.shop" -}}
app.kubernetes.io/name: {{ include "kvs.app" . }}-shop
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- /* Flux appends +REVISION to the version of a chart, and a label cannot contain a plus. */ -}}
{{- define "kvs.labels" -}}
{{- $own := dict "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service
      "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_.") }}
{{- merge $own (include "kvs.selector" . | fromYaml) (omit (.Values.commonLabels | default dict) "app.kubernetes.io/component") | toYaml }}
{{- end }}
