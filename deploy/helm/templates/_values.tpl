{{/* The templates in this file read `config` as the node does (docs/reference/configuration.md), so that the chart's checks agree with it. */}}

{{/* "true" or "false" for any spelling of a boolean, and empty for other values, such as a variable reference. */}}
{{- define "lumesh.boolean" -}}
{{- $word := toString . | trim | lower }}
{{- if has $word (list "true" "yes" "on" "1") }}true{{ else if has $word (list "false" "no" "off" "0") }}false{{ end }}
{{- end }}

{{/* A list setting as a JSON array. A single item may be written without a list. */}}
{{- define "lumesh.items" -}}
{{- if kindIs "slice" . }}{{ toJson . }}{{ else if . }}{{ toJson (list .) }}{{ else }}[]{{ end }}
{{- end }}

{{/* A listener's options as a JSON object, which maps each name to an object with `value` or `valueFile`. */}}
{{- define "lumesh.options" -}}
{{- $options := dict }}
{{- range $item := include "lumesh.items" . | fromJsonArray }}
{{- if or (hasKey $item "value") (hasKey $item "valueFile") (and (hasKey $item "name") (le (len $item) 2)) }}
{{- $_ := set $options (toString $item.name) $item }}
{{- else }}
{{- range $name, $value := $item }}
{{- $_ := set $options $name (kindIs "map" $value | ternary $value (dict "value" $value)) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $options }}
{{- end }}

{{/* The whole seconds in a number or in a duration such as 90s or 1m30s. */}}
{{- define "lumesh.seconds" -}}
{{- $seconds := 0.0 }}
{{- range $part := regexFindAll "[0-9.]+\\s*[a-z]*" (toString . | lower | replace "_" "") -1 }}
{{- $unit := regexFind "(ms|mil|[mhd])" $part }}
{{- $factor := get (dict "" 1 "ms" 0.001 "mil" 0.001 "m" 60 "h" 3600 "d" 86400) (regexMatch "[0-9.]\\s*s" $part | ternary "" $unit) }}
{{- $seconds = addf $seconds (mulf (regexFind "[0-9.]+" $part) $factor) }}
{{- end }}
{{- ceil $seconds | int }}
{{- end }}
