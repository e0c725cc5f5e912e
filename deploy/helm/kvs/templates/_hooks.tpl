{{- /* SPDX-License-Identifier: MIT

What the hooks share. */ -}}

{{- /* The text of a script as a YAML string. Without its comments, so that a change to them restarts no server. */ -}}
{{- define "kvs.script" -}}
{{ regexReplaceAll "(?m)^ *(#.*)?\n" . "" | quote }}
{{- end }}

{{- /* What scripts/check.sh compares: for each kind with data, the number of its pods and a hash of their template. */ -}}
{{- define "kvs.revision" -}}
scheme: {{ include "kvs.scheme" . }}
{{- range $kind := list "metadata" "storage" }}
{{ $kind }}_replicas: {{ (index $.Values $kind).replicas | quote }}
{{- $server := dict "root" $ "kind" $kind }}{{ include "kvs.server" $server }}
{{ $kind }}_pod: {{ and $server.values.replicas (include "kvs.pod.template" $server | fromYaml) | toJson | sha256sum | quote }}
{{- end }}
{{- end }}

{{- /* Not empty if the rollout of a stateful set waits for a pod that it has replaced. */ -}}
{{- define "kvs.isStuck" -}}
{{- if ne (toString .status.currentRevision) (toString .status.updateRevision) }}
{{- range $i := until (int .spec.replicas) }}
{{- $pod := lookup "v1" "Pod" $.metadata.namespace (printf "%s-%d" $.metadata.name $i) }}
{{- $isReady := false }}
{{- range ($pod.status).conditions }}{{ if eq .type "Ready" }}{{ $isReady = eq .status "True" }}{{ end }}{{ end }}
{{- if and (not $isReady) (eq (dig "metadata" "labels" "controller-revision-hash" "" $pod) $.status.updateRevision) }}yes{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The labels and annotations of a hook's pod. The network policy admits these labels, and no service selects them. */ -}}
{{- define "kvs.hook.metadata" -}}
{{- include "kvs.pod.metadata" (dict "root" .root "values" (.root.Values.hooks | default dict) "annotations" .annotations
      "selector" (printf "%s\napp.kubernetes.io/component: hook" (include "kvs.selector" .root))) }}
{{- end }}

{{- /* A pod that runs `script` once, with the `token` of that name and the variables `env`, on a machine for storage servers.
The secrets may not exist yet. */ -}}
{{- define "kvs.hook.pod" -}}
{{- $placement := include "kvs.placement" (dict "root" .root "values" .root.Values.storage) | fromYaml -}}
restartPolicy: Never
terminationGracePeriodSeconds: 1
{{ include "kvs.pod.common" .root }}
{{ set $placement "affinity" (pick ($placement.affinity | default dict) "nodeAffinity") | toYaml }}
containers:
  - name: kvsctl
    {{- include "kvs.container.common" .root | nindent 4 }}
    command: [/bin/sh, -c, {{ include "kvs.script" (.root.Files.Get .script) }}]
    terminationMessagePolicy: FallbackToLogsOnError
    envFrom:
      - {prefix: OLD_, configMapRef: {name: {{ include "kvs.name" .root }}-release, optional: true}}
    env:
      {{- /* Kubernetes expands $(NAME) in a value, and turns $$ into $. */}}
      {{- range $name, $value := .env }}
      - {name: {{ $name }}, value: {{ quote $value | replace "$" "$$" }}}
      {{- end }}
      - name: KVS_TOKEN
        valueFrom: {secretKeyRef: {name: {{ include "kvs.secret" .root }}, key: {{ .token }}-token, optional: true}}
      {{- if .root.Values.tls.secret }}
      - {name: KVS_CA_FILE, value: /etc/kvs/tls/ca.crt}
      {{- end }}
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {cpu: 500m, memory: 128Mi}
{{- with .root.Values.tls.secret }}
    volumeMounts:
      - {name: tls, mountPath: /etc/kvs/tls}
volumes:
  - name: tls
    secret: {secretName: {{ . }}, optional: true, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- end }}
