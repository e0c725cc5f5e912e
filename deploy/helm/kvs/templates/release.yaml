{{- /* SPDX-License-Identifier: MIT

What belongs to the release as a whole: the revision in effect, and metadata.join. A server needs that value only when it starts
without data. It is set to repair a quorum, so it must not restart the remaining members. */ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvs.name" . }}-release
  labels: {{- include "kvs.labels" . | nindent 4 }}
data:
  {{- include "kvs.revision" . | nindent 2 }}
  join: {{ .Values.metadata.join | default false | quote }}
  join_urls: {{ ternary list (include "kvs.metadata.urls" . | fromYamlArray) (not .Values.metadata.join) | toJson | quote }}
