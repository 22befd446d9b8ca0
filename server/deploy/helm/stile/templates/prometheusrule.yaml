{{- if .Values.prometheusRule.enabled }}
{{- $alerts := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- $groups := required "files/alerts.yaml has no rules: it must be a copy of server/deploy/prometheus/alerts.yaml" $alerts.groups }}
{{- /* Each metric gets this release's job, or two releases would both raise every alert. */}}
{{- $job := printf "job=%q" (include "stile.job" .) }}
{{- $disabled := .Values.prometheusRule.disabledAlerts | default list }}
{{- $unknown := $disabled }}
{{- range $groups }}
  {{- $kept := list }}
  {{- range .rules }}
    {{- $unknown = without $unknown .alert }}
    {{- if not (has .alert $disabled) }}
      {{- $kept = append $kept . }}
    {{- end }}
    {{- $expr := replace `job="stile"` $job .expr }}
    {{- $expr = regexReplaceAll `\b(stile_\w+)\{` $expr (printf "${1}{%s," $job) }}
    {{- $expr = regexReplaceAll `\b(stile_\w+)([^\w{]|$)` $expr (printf "${1}{%s}${2}" $job) }}
    {{- $_ := set . "expr" $expr }}
  {{- end }}
  {{- $_ := set . "rules" $kept }}
{{- end }}
{{- with $unknown }}
  {{- fail (printf "prometheusRule.disabledAlerts has %s, but there is no such alert: see the names in the chart's files/alerts.yaml" (join ", " .)) }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "stile.name" . }}
  {{- include "stile.metadataWith" (list . .Values.prometheusRule.labels) | nindent 2 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
