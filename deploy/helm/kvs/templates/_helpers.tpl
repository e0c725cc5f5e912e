{{- /* SPDX-License-Identifier: MIT */ -}}
{{- define "kvs.secret" -}}
{{ .Values.access.existingSecret | default (printf "%s-access" (include "kvs.name" .)) }}
{{- end }}

{{- /* The data of that secret, with new values for those that the chart's own lacks. They are noted in .Release, so that all
templates get the same. */ -}}
{{- define "kvs.secret.data" -}}
{{- $note := printf "kvs.secret.%s" (include "kvs.name" .) }}
{{- if not (hasKey .Release $note) }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "kvs.secret" .)).data | default dict }}
{{- if not .Values.access.existingSecret }}
{{- $_ := set $data "cluster" ($data.cluster | default (randAlphaNum 64 | b64enc)) }}
{{- range list "admin-token" "viewer-token" "shop-token" }}
{{- $_ := set $data . (get $data . | default (printf "kvs_%s" (randAlphaNum 43) | b64enc)) }}
{{- end }}
{{- end }}
{{- $_ := set .Release $note $data }}
{{- end }}
{{- get .Release $note | toYaml }}
{{- end }}

{{- define "kvs.tokens.checksum" -}}
{{- pick (include "kvs.secret.data" . | fromYaml) "admin-token" "viewer-token" (ternary "" "shop-token" (not (.Values.shop).enabled)) | toJson | sha256sum }}
{{- end }}

{{- /* Completes a dict of `root` and `kind` to the argument of the templates for servers. It renders nothing. */ -}}
{{- define "kvs.server" -}}
{{- $_ := set . "values" (index .root.Values .kind) }}
{{- $_ = set . "full" (printf "%s-%s" (include "kvs.name" .root) .kind) }}
{{- $_ = set . "selector" (printf "%s\napp.kubernetes.io/component: %s" (include "kvs.selector" .root) .kind) }}
{{- end }}

{{- /* The secret with the keys for a kind of server, if it has data to encrypt. */ -}}
{{- define "kvs.keys" -}}
{{- if has .kind (list "metadata" "storage") }}{{ (.root.Values.encryption).secret | default "" }}{{ end }}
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

{{- /* Where a pod may run. `values` are those of its kind, which replace the common ones. */ -}}
{{- define "kvs.placement" -}}
{{- range $key := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with get $.values $key | default (get $.root.Values $key) }}
{{ toYaml (dict $key .) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The labels and annotations of a pod: the chart's own go before those of its kind, and the common ones. */ -}}
{{- define "kvs.pod.metadata" -}}
{{- $common := .root.Values -}}
labels: {{- merge (fromYaml .selector) (.values.podLabels | default dict) ($common.podLabels | default dict) ($common.commonLabels | default dict) | toYaml | nindent 2 }}
{{- with merge (.annotations | default dict) (.values.podAnnotations | default dict) ($common.podAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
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
