{{/* These helpers read settings as stiled does, see server/internal/core/spelling. */}}

{{/* A setting's name without letter case, dashes and underscores. */}}
{{- define "stile.plainName" -}}
{{- lower . | replace "-" "" | replace "_" "" -}}
{{- end -}}

{{/* Refuses a setting in two spellings, one of which may be a default of the chart. The arguments are a name for the error, and the settings. */}}
{{- define "stile.checkSpellings" -}}
{{- $where := index . 0 -}}
{{- $typedAs := dict -}}
{{- range $setting, $_ := index . 1 -}}
  {{- $plain := include "stile.plainName" $setting -}}
  {{- with get $typedAs $plain -}}
    {{- fail (printf "%s.%s and %[1]s.%[3]s are one setting: give it once, in lower case and with dashes" $where . $setting) -}}
  {{- end -}}
  {{- $_ := set $typedAs $plain $setting -}}
{{- end -}}
{{- end -}}

{{/* The whole seconds of a duration, or 0 if it is malformed or too long. */}}
{{- define "stile.seconds" -}}
{{- /* dateModify reads Go's durations, and adds nothing for any other text. */ -}}
{{- $seconds := toDate "2006Z07" "1970Z" | dateModify . | unixEpoch | float64 -}}
{{- if regexMatch `^(\d+(\.\d{1,6})? *(m|(?i:ms|msecs?|milliseconds?|s|secs?|seconds?|mins?|minutes?|h|hrs?|hours?|d|days?)) *)+$` . -}}
  {{- $lengths := dict "ms" 0.001 "mil" 0.001 "s" 1 "m" 60 "h" 3600 "d" 86400 -}}
  {{- $seconds = 0.0 -}}
  {{- range regexFindAll `[\d.]+ *[a-z]+` (lower .) -1 -}}
    {{- $seconds = regexFind `ms|mil|[a-z]` . | get $lengths | mulf (regexFind `[\d.]+` .) | addf $seconds -}}
  {{- end -}}
{{- end -}}
{{- ternary (int64 $seconds) 0 (lt $seconds 1e9) -}}
{{- end -}}
