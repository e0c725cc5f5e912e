{{- /* SPDX-License-Identifier: MIT

Refuses upgrades that would fail halfway, lose data or break the quorum, before anything has changed. It renders nothing. */ -}}
{{- $kubectl := printf "kubectl -n %s" .Release.Namespace }}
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
{{- /* Servers that are ready have not been removed, except perhaps one just now. About the others, check.yaml asks the cluster. */}}
{{- if and (lt $after $before) (gt (sub (($storage.status).readyReplicas | default 0) $after) 1) }}
{{- fail (printf "storage.replicas would stop several servers that still hold data. Run `kvsctl nodes remove` for %[2]s-storage-%[3]d and each higher number, wait until `%[1]s get pods` shows them as not ready, and upgrade again" $kubectl $name $after) }}
{{- end }}
{{- end }}

{{- /* The list of members counts only at the first start of a quorum. */}}
{{- with ($metadata.spec).replicas }}
{{- $after := int $.Values.metadata.replicas }}
{{- if lt $after (int .) }}
{{- fail (printf "metadata.replicas cannot shrink while the servers are in the quorum. Run `kvsctl quorum remove` for %[2]s-metadata-%[3]d and each higher number, then `%[1]s scale statefulset/%[2]s-metadata --replicas=%[3]d`, delete their volumes, and upgrade again" $kubectl $name $after) }}
{{- else if and (gt $after (int .)) (not $.Values.metadata.join) }}
{{- fail (printf "metadata.replicas can only grow with metadata.join=true. After that upgrade, run `kvsctl quorum add POD POD.%s-metadata.%s.svc:9310` for each new pod" $name $.Release.Namespace) }}
{{- end }}
{{- end }}

{{- /* Kubernetes lets nobody change the volume templates of a stateful set. */}}
{{- range $kind := list "metadata" "storage" "dashboard" "config" }}
{{- $values := index $.Values $kind }}
{{- $full := printf "%s-%s" $name $kind }}
{{- with and $values.replicas (lookup "apps/v1" "StatefulSet" $.Release.Namespace $full) }}
{{- $claim := (first .spec.volumeClaimTemplates).spec }}
{{- $size := $claim.resources.requests.storage }}
{{- $growth := sub (include "kvs.mebibytes" $values.disk) (include "kvs.mebibytes" $size) }}
{{- $orphan := printf "run `%s delete statefulset/%s --cascade=orphan`, which leaves the pods running, and upgrade again" $kubectl $full }}
{{- if lt $growth 0 }}
{{- fail (printf "%s.disk must stay at least %s, because volumes cannot shrink" $kind $size) }}
{{- else if gt $growth 0 }}
{{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $values.disk))) | toJson }}
{{- fail (printf "%s.disk is %s, and an upgrade cannot enlarge volumes. Run `%s patch pvc/data-%s-N -p '%s'` for each server N. Then %s" $kind $size $kubectl $full $patch $orphan) }}
{{- else if ne ($claim.storageClassName | default "") ($values.storageClass | default "") }}
{{- fail (printf "%s.storageClass cannot change for existing volumes. To use it for new ones, %s" $kind $orphan) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Servers that differ in TLS or in their secret cannot reach each other, so they cannot change one by one. */}}
{{- if ($storage.spec).replicas }}
{{- $secrets := dict }}
{{- range $storage.spec.template.spec.volumes }}
{{- $_ := set $secrets .name (.secret).secretName }}
{{- end }}
{{- $stop := printf "stop the cluster with `%s scale statefulset -l app.kubernetes.io/instance=%s,app.kubernetes.io/name=%s --replicas=0`, and upgrade again (Helm 4: with --force-conflicts)" $kubectl .Release.Name (include "kvs.app" .) }}
{{- $old := ((lookup "v1" "Secret" .Release.Namespace $secrets.access).data).cluster }}
{{- $new := ((lookup "v1" "Secret" .Release.Namespace (include "kvs.secret" .)).data).cluster }}
{{- if ne (empty $secrets.tls) (empty .Values.tls.secret) }}
{{- fail (printf "tls.secret cannot turn TLS on or off while servers run: %s" $stop) }}
{{- else if and $old (ne $old ($new | default "")) }}
{{- fail (printf "access.existingSecret would change the secret of running servers. Copy the key `cluster` from the secret %s, or %s" $secrets.access $stop) }}
{{- end }}
{{- end }}

{{- /* A server does not start without the keys of its files. */}}
{{- range (((($storage.spec).template).spec).volumes) }}
{{- if and (eq .name "encryption") (not ($.Values.encryption).secret) (not (dig "node" "encryption" "" $.Values.storage.settings)) }}
{{- fail (printf "encryption.secret must stay set, because the volumes are encrypted with the keys in %s. To turn encryption off, install another release, and move the tables with backup and restore" .secret.secretName) }}
{{- end }}
{{- end }}

{{- /* Under another name, the servers would start with new, empty volumes. */}}
{{- range (lookup "apps/v1" "StatefulSet" $.Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/component") "storage")
      (regexMatch (printf "^%s-[0-9]+[.]" $.Chart.Name) (get $labels "helm.sh/chart"))
      (or (ne .metadata.name (printf "%s-storage" $name)) (ne (get $labels "app.kubernetes.io/name") (include "kvs.app" $))) }}
{{- fail (printf "nameOverride and fullnameOverride cannot change, because the volumes belong to %s: install another release, and move the tables with backup and restore" .metadata.name) }}
{{- end }}
{{- end }}
