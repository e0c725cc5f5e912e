{{- /* SPDX-License-Identifier: MIT

The secret is created once. Upgrades of the release find it and keep its contents. */ -}}
{{- if not .Values.access.existingSecret }}
{{- $name := include "kvs.secret" . }}
{{- $data := include "kvs.secret.data" . | fromYaml }}
{{- $admin := get $data "admin-token" }}
{{- $viewer := get $data "viewer-token" }}
{{- $shop := get $data "shop-token" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "kvs.labels" . | nindent 4 }}
type: Opaque
data:
  cluster: {{ $data.cluster }}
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
