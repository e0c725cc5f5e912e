{{- /* SPDX-License-Identifier: MIT

The example shop is an ordinary client. Its labels differ from those of the servers. */ -}}
{{- if (.Values.shop).enabled }}
{{- $name := include "kvs.name" . }}
{{- $hasAccount := .Values.access.serviceAccountIssuer }}
{{- if $hasAccount }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-shop
  labels: {{- include "kvs.labels" . | nindent 4 }}
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-shop
  labels: {{- include "kvs.labels" . | nindent 4 }}
spec:
  selector: {{- include "kvs.shop" . | nindent 4 }}
  ports:
    - {name: pages, port: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-shop
  labels: {{- include "kvs.labels" . | nindent 4 }}
spec:
  replicas: 1
  selector:
    matchLabels: {{- include "kvs.shop" . | nindent 6 }}
  template:
    {{- $pod := dict "root" . "values" dict "selector" (include "kvs.shop" .) "annotations" (dict "checksum/access" (include "kvs.tokens.checksum" .)) }}
    metadata: {{- include "kvs.pod.metadata" $pod | nindent 6 }}
    spec:
      {{- include "kvs.placement" $pod | nindent 6 }}
      {{- include "kvs.pod.common" . | nindent 6 }}
      {{- if $hasAccount }}
      serviceAccountName: {{ $name }}-shop
      {{- end }}
      containers:
        - name: shop
          {{- include "kvs.container.common" . | nindent 10 }}
          command: [/usr/libexec/kvs/shop, "*:8080"]
          env:
            - {name: KVS_ENDPOINTS, value: "{{ include "kvs.scheme" . }}://{{ $name }}:9200"}
            {{- if $hasAccount }}
            - {name: KVS_TOKEN_FILE, value: /etc/kvs/account/token}
            {{- else }}
            - name: KVS_TOKEN
              valueFrom: {secretKeyRef: {name: {{ include "kvs.secret" . }}, key: shop-token}}
            {{- end }}
            {{- if .Values.tls.secret }}
            - {name: KVS_CA_FILE, value: /etc/kvs/tls/ca.crt}
            {{- end }}
          ports:
            - {name: pages, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /products, port: pages}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 64Mi}
          {{- if or .Values.tls.secret $hasAccount }}
          volumeMounts:
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/kvs/tls}
            {{- end }}
            {{- if $hasAccount }}
            - {name: account, mountPath: /etc/kvs/account}
            {{- end }}
      volumes:
        {{- with .Values.tls.secret }}
        - name: tls
          secret: {secretName: {{ . }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- if $hasAccount }}
        - name: account
          projected: {sources: [{serviceAccountToken: {path: token, audience: kvs}}]}
        {{- end }}
          {{- end }}
{{- end }}
