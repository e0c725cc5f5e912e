{{- /* SPDX-License-Identifier: MIT

Refuses upgrades that would lose the metadata, or form a second quorum. It renders nothing. */ -}}
{{- $name := include "kvs.name" . }}
{{- $metadata := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-metadata" $name) }}
{{- $storage := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-storage" $name) }}
{{- if $storage }}
{{- $before := int $storage.spec.replicas }}
{{- $after := int .Values.storage.replicas }}
{{- if and $metadata (not .Values.metadata.replicas) }}
{{- fail "metadata.replicas cannot become 0: install another release, and move the tables with backup and restore" }}
{{- else if and (not $metadata) .Values.metadata.replicas (first $storage.spec.template.spec.containers).command }}
{{- fail "metadata.replicas must stay 0: install another release, and move the tables with backup and restore" }}
{{- else if not .Values.metadata.replicas }}
{{- if and (ge $before 3) (lt $after 3) }}
{{- fail "storage.replicas must stay at least 3, because these servers hold the metadata" }}
{{- else if and (eq $before 1) (gt $after 1) (not .Values.metadata.join) }}
{{- fail "set metadata.join=true, so that the new servers join the first one" }}
{{- end }}
{{- end }}
{{- end }}
