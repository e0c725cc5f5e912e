{{- /* SPDX-License-Identifier: MIT

Refuses two aliases of this chart that would select each other's pods. Each leaves a note in .Release, which all charts of
a release share. It renders nothing. */ -}}
{{- $note := printf "kvs.owner.%s" (include "kvs.app" .) }}
{{- $owner := get .Release $note | default .Template.BasePath }}
{{- if ne $owner .Template.BasePath }}
{{- fail (printf "%s and %s would share their servers: give the new one a nameOverride" (dir $owner) (dir .Template.BasePath)) }}
{{- end }}
{{- $_ := set .Release $note $owner }}
