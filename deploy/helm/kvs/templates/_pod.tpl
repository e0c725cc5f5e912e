{{- /* SPDX-License-Identifier: MIT */ -}}
{{- /* The settings are part of the pod, so a server that a rollout has not reached keeps those that fit its image and its memory.
Programs read their tokens at the start, so new ones restart the pods. */ -}}
{{- define "kvs.pod.template" -}}
{{- $checksum := print (include "kvs.tokens.checksum" .root) (toJson .root.Values.access) (.root.Values.shop).enabled | sha256sum -}}
{{- $_ := set . "annotations" (dict "kvs/settings" (include "kvs.settings" . | printf "%s\n") "checksum/access" $checksum) -}}
metadata: {{- include "kvs.pod.metadata" . | nindent 2 }}
spec: {{- include "kvs.pod" . | nindent 2 }}
{{- end }}

{{- define "kvs.pod" -}}
{{- $hasData := has .kind (list "metadata" "storage") -}}
{{- $wait := int ((.root.Values.hooks).stopSeconds | default 300) -}}
{{- $isCombined := not .root.Values.metadata.replicas -}}
{{- $isMetadata := eq .kind (ternary "storage" "metadata" $isCombined) -}}
{{- $secret := ternary .root.Values.metadata.secret .values.secret $isMetadata -}}
{{ include "kvs.pod.common" .root }}
{{- include "kvs.placement" . }}
{{- if and $isMetadata .root.Values.metadata.awsRole }}
serviceAccountName: {{ include "kvs.name" .root }}-archive
{{- end }}
shareProcessNamespace: true # the pod's first process then reaps orphans, such as the ssh of a git that has failed
terminationGracePeriodSeconds: {{ ternary (add $wait 60) 120 $hasData }} # enough for preStop and node.shutdown_timeout
{{- /* Servers that were spread over the machines that exist stay so: there may be fewer than three. */}}
{{- $machines := 3 }}
{{- range ((((lookup "apps/v1" "StatefulSet" .root.Release.Namespace .full).spec).template).spec).topologySpreadConstraints }}
{{- if and (eq .topologyKey "kubernetes.io/hostname") (eq .whenUnsatisfiable "DoNotSchedule") }}{{ $machines = .minDomains | default 1 }}{{ end }}
{{- end }}
{{- $machines = int (default $machines .root.Values.machines) }}
topologySpreadConstraints:
  {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - topologyKey: {{ . }}
    maxSkew: 1
    whenUnsatisfiable: {{ $.root.Values.spread }}
    {{- if and (eq $.root.Values.spread "DoNotSchedule") $hasData }}
    minDomains: {{ ternary (int (default 1 $.root.Values.zones)) $machines (eq . "topology.kubernetes.io/zone") }} # also those that do not exist yet
    {{- end }}
    labelSelector:
      matchLabels: {{- $.selector | nindent 8 }}
  {{- end }}
containers:
  - name: kvsd
    {{- include "kvs.container.common" .root | nindent 4 }}
    {{- if and $isCombined (eq .kind "storage") }}
    {{- $plugins := (mustMergeOverwrite (include "kvs.settings.metadata" .root | fromYaml) .root.Values.metadata.settings).plugins }}
    command: # only the first three get the further arguments, which make them metadata servers, too
      - /bin/sh
      - -c
      - 'case $POD_NAME in *-[012]) ;; *) set -- "$1" ;; esac; exec kvsd "$@"'
      - kvsd
      - --config=/etc/kvs/storage.yaml
      - --set=plugins.service.storage.metadata=[] # this process
      - {{ printf "--set=plugins.consensus.raft=%s" (toJson $plugins.consensus.raft) | replace `"$(JOIN)"` "$(JOIN)" | quote }}
      - {{ printf "--set=plugins.service.metadata=%s" (toJson $plugins.service.metadata) | replace `"$(JOIN_URLS)"` "$(JOIN_URLS)" | quote }}
      {{- with $plugins.service.backup }}
      - {{ printf "--set=plugins.service.backup=%s" (toJson .) | quote }}
      {{- end }}
    {{- else }}
    args: [-c, /etc/kvs/{{ .kind }}.yaml]
    {{- end }}
    env:
      - name: POD_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      {{- if has .kind (list "metadata" "storage") }}
      - name: ZONE # copied from the label of the machine
        valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
      {{- end }}
      {{- if $isMetadata }}
      {{- range ternary (list "join" "join_urls") (list "join") $isCombined }}
      - name: {{ upper . }}
        valueFrom: {configMapKeyRef: {name: {{ include "kvs.name" $.root }}-release, key: {{ . }}}}
      {{- end }}
      {{- end }}
      # For kvsctl in this container.
      - name: KVS_ENDPOINTS
        value: {{ include "kvs.scheme" .root }}://{{ include "kvs.name" .root }}{{ if not $isCombined }}-metadata{{ end }}:9200
      {{- if .root.Values.tls.secret }}
      - {name: KVS_CA_FILE, value: /etc/kvs/tls/ca.crt}
      {{- end }}
      - name: KVS_TOKEN
        valueFrom:
          secretKeyRef:
            name: {{ include "kvs.secret" .root }}
            key: {{ ternary "admin" "viewer" (eq .kind "dashboard") }}-token
    ports:
      - {name: api, containerPort: 9200}
      - {name: health, containerPort: 9208} # never uses TLS
      {{- if eq .kind "metadata" }}
      - {name: raft, containerPort: 9310}
      {{- else if eq .kind "dashboard" }}
      - {name: pages, containerPort: 9207}
      {{- else if and (eq .kind "storage") (.root.Values.redis).enabled }}
      - {name: redis, containerPort: 6379}
      {{- end }}
    startupProbe: # reading the data may take minutes
      httpGet: {path: /healthz, port: health}
      periodSeconds: 2
      failureThreshold: 300
    livenessProbe:
      httpGet: {path: /healthz, port: health}
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: 6
    readinessProbe:
      httpGet:
        path: /readyz
        port: health
        {{- if eq .kind "storage" }}
        # Rollouts and the disruption budget wait until a server that has started is in sync.
        httpHeaders: [{name: KVS-Ready, value: refilled}]
        {{- end }}
      periodSeconds: 5
      timeoutSeconds: 5
      failureThreshold: 2
    lifecycle:
      preStop:
        {{- if $hasData }}
        exec:
          command:
            - timeout
            - {{ quote $wait }}
            - sh
            - -c
            - {{ include "kvs.script" (.root.Files.Get "scripts/stop.sh") }}
            - stop
            - {{ include "kvs.metadata.urls" .root | fromYamlArray | join "," }}
            - {{ include "kvs.name" .root }}-ready
        {{- else }}
        sleep: {seconds: 5}
        {{- end }}
    resources: {{- include "kvs.resources" . | nindent 6 }}
    volumeMounts:
      - {name: data, mountPath: /var/lib/kvs}
      - {name: own-settings, mountPath: /etc/kvs/conf.d}
      - {name: access, mountPath: /etc/kvs/access}
      {{- if .root.Values.access.secret }}
      - {name: identity, mountPath: /etc/kvs/identity}
      {{- end }}
      {{- if .root.Values.access.serviceAccountIssuer }}
      - {name: kubernetes, mountPath: /etc/kvs/kubernetes}
      {{- end }}
      {{- if .root.Values.tls.secret }}
      - {name: tls, mountPath: /etc/kvs/tls}
      {{- end }}
      {{- if include "kvs.keys" . }}
      - {name: encryption, mountPath: /etc/kvs/encryption}
      {{- end }}
      {{- if $secret }}
      - {name: secret, mountPath: /etc/kvs/secret}
      {{- end }}
volumes:
  - name: own-settings
    downwardAPI:
      items: [{path: kvs.yaml, fieldRef: {fieldPath: "metadata.annotations['kvs/settings']"}}]
  - name: access
    secret:
      secretName: {{ include "kvs.secret" .root }}
      defaultMode: 0440
      items:
        - {key: cluster, path: cluster}
        - {key: tokens, path: tokens}
        {{- if eq .kind "dashboard" }}
        - {key: admin-token, path: admin-token}
        {{- else if $hasData }}
        - {key: viewer-token, path: viewer-token}
        {{- end }}
  {{- with .root.Values.access.secret }}
  - name: identity
    secret: {secretName: {{ . }}, defaultMode: 0440}
  {{- end }}
  {{- if .root.Values.access.serviceAccountIssuer }}
  - name: kubernetes # the API server gives its keys to every service account
    projected:
      sources:
        - serviceAccountToken: {path: token}
        - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
  {{- end }}
  {{- with .root.Values.tls.secret }}
  - name: tls
    secret: {secretName: {{ . }}, defaultMode: 0440}
  {{- end }}
  {{- with include "kvs.keys" . }}
  - name: encryption
    secret: {secretName: {{ . }}, defaultMode: 0440, items: [{key: keys, path: keys}]}
  {{- end }}
  {{- if $secret }}
  - name: secret
    secret: {secretName: {{ $secret }}, defaultMode: 0440}
  {{- end }}
{{- end }}
