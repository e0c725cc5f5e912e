{{- /* SPDX-License-Identifier: MIT

The secret is created once. Upgrades of the release find it and keep its contents. */ -}}
{{- if not .Values.access.existingSecret }}
{{- $name := include "kvs.secret" . }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $cluster := index $old "cluster" | default (randAlphaNum 64 | b64enc) }}
{{- $admin := index $old "admin-token" | default (printf "kvs_%s" (randAlphaNum 43) | b64enc) }}
{{- $viewer := index $old "viewer-token" | default (printf "kvs_%s" (randAlphaNum 43) | b64enc) }}
{{- $shop := index $old "shop-token" | default (printf "kvs_%s" (randAlphaNum 43) | b64enc) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "kvs.labels" . | nindent 4 }}
type: Opaque
data:
  cluster: {{ $cluster }}
  admin-token: {{ $admin }}
  viewer-token: {{ $viewer }}
  {{- if (.Values.shop).enabled }}
  shop-token: {{ $shop }}
  {{- end }}
stringData:
  tokens: |
    admin admin {{ $admin | b64dec | sha256sum }} - *
    viewer viewer {{ $viewer | b64dec | sha256sum }} - *
    {{- if and (.Values.shop).enabled (not .Values.access.serviceAccountIssuer) }}
    example-shop operator {{ $shop | b64dec | sha256sum }} - shop-*
    {{- end }}
    {{- range .Values.access.tokens }}
    {{ . }}
    {{- end }}
{{- end }}
