{{- define "stile.name" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-stile") (contains "stile" .Release.Name)) -}}
{{- end -}}

{{- define "stile.selector" -}}
app.kubernetes.io/name: stile
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The namespace and the labels of an object. */}}
{{- define "stile.metadata" -}}
{{- include "stile.metadataWith" (list . dict) -}}
{{- end -}}

{{/* The same with further labels. The arguments are the context and those labels. */}}
{{- define "stile.metadataWith" -}}
{{- $root := index . 0 -}}
{{- $own := include "stile.selector" $root | fromYaml -}}
{{- $_ := set $own "app.kubernetes.io/managed-by" $root.Release.Service -}}
{{- $_ := set $own "helm.sh/chart" (print "stile-" $root.Chart.Version | replace "+" "_") -}}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{- merge dict (index . 1 | default dict) $own ($root.Values.commonLabels | default dict) | toYaml | nindent 2 }}
{{- end -}}

{{- define "stile.secret" -}}
{{- .Values.existingSecret | default (include "stile.name" .) -}}
{{- end -}}

{{- define "stile.tlsSecret" -}}
{{- .Values.tls.existingSecret | default (print (include "stile.name" .) "-tls") -}}
{{- end -}}

{{- define "stile.pods" -}}
{{- add .Values.replicas .Values.leaving -}}
{{- end -}}

{{/* The addresses of the first nodes, with commas. The arguments are the context, their number, and a format for the host. */}}
{{- define "stile.addresses" -}}
{{- $root := index . 0 -}}
{{- range $i := until (int (index . 1)) -}}
{{- if $i }},{{ end -}}
{{- printf "%s-%d.%s.svc" (include "stile.name" $root) $i $root.Release.Namespace | printf (index $ 2) -}}
{{- end -}}
{{- end -}}

{{/* The alert rules take all nodes with the same job for one cluster. */}}
{{- define "stile.job" -}}
{{- .Release.Namespace }}/{{ include "stile.name" . -}}
{{- end -}}
