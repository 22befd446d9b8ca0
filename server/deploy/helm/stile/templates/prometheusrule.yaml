{{- if .Values.prometheusRule.enabled }}
{{- $alerts := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- $groups := required "files/alerts.yaml has no rules: it must be a copy of server/deploy/prometheus/alerts.yaml" $alerts.groups }}
{{- /* Each metric gets this release's job, or two releases would both raise every alert. */}}
{{- $job := printf "job=%q" (include "stile.job" .) }}
{{- range $groups }}
  {{- range .rules }}
    {{- $expr := replace `job="stile"` $job .expr }}
    {{- $expr = regexReplaceAll `\b(stile_\w+)\{` $expr (printf "${1}{%s," $job) }}
    {{- $expr = regexReplaceAll `\b(stile_\w+)([^\w{]|$)` $expr (printf "${1}{%s}${2}" $job) }}
    {{- $_ := set . "expr" $expr }}
  {{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "stile.name" . }}
  {{- include "stile.metadata" . | nindent 2 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
