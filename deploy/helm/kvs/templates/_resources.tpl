{{- /* SPDX-License-Identifier: MIT

Processors and memory of the servers. */ -}}

{{- /* A size like 2Gi, in MiB. */ -}}
{{- define "kvs.mebibytes" -}}
{{ mul (regexFind "^[0-9]+" .) (get (dict "Mi" 1 "Gi" 1024 "Ti" 1048576) (regexFind "[MGT]i$" .)) }}
{{- end }}

{{- /* Processors like 2, 0.5 or 500m, in thousandths. */ -}}
{{- define "kvs.millicores" -}}
{{ mulf (toString . | trimSuffix "m") (ternary 1 1000 (toString . | hasSuffix "m")) | ceil | int }}
{{- end }}

{{- /* The memory limit of a container, from the values of its kind. */ -}}
{{- define "kvs.memory" -}}
{{ ((.resources).limits).memory | default .memory }}
{{- end }}

{{- /* The reserved processors. Without a value, servers that exist keep theirs. */ -}}
{{- define "kvs.cpu" -}}
{{- $cpu := ((.values.resources).requests).cpu | default .values.cpu }}
{{- if not $cpu }}
{{- $ns := .root.Release.Namespace }}
{{- $pod := or ((lookup "apps/v1" "StatefulSet" $ns .full).spec).template (lookup "v1" "Pod" $ns (printf "%s-0" .full)) }}
{{- range ($pod.spec).containers }}
{{- if eq .name "kvsd" }}{{ $cpu = (.resources.requests).cpu }}{{ end }}
{{- end }}
{{- end }}
{{- $cpu | default (ternary "500m" "100m" (eq .kind "storage")) }}
{{- end }}

{{- define "kvs.resources" -}}
{{- $memory := include "kvs.memory" .values }}
{{- $all := mustMergeOverwrite (dict "requests" (dict "cpu" (include "kvs.cpu" .) "memory" $memory) "limits" (dict "memory" $memory))
      (.values.resources | default dict) }}
{{- range $what, $unit := dict "cpu" "kvs.millicores" "memory" "kvs.mebibytes" }}
{{- $request := get $all.requests $what }}
{{- $limit := get $all.limits $what }}
{{- if and $limit (gt (include $unit $request | int) (include $unit $limit | int)) }}
{{- fail (printf "%s.resources: the %s request %v exceeds the limit %v. Lower the request, or raise the limit" $.kind $what $request $limit) }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}
