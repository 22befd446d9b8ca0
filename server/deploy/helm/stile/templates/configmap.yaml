{{- $name := include "stile.name" . }}
{{- $pods := include "stile.pods" . | int }}
{{- /* A node that runs alone has no peer to wait for. */}}
{{- $waits := and (gt $pods 1) (not .Values.firstNodeOnly) }}
{{- $settings := ternary .Values.settings (omit .Values.settings "startup-timeout") $waits }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "stile.metadata" . | nindent 2 }}
data:
  {{- /* Each pod has a file of its own, because a leaving node must keep the list that includes it. */}}
  {{- range $i := until $pods }}
  {{- $listed := ternary $.Values.replicas $pods (lt $i (int $.Values.replicas)) }}
  {{ $name }}-{{ $i }}.yaml: |
    advertise: {{ $name }}-{{ $i }}.{{ $.Release.Namespace }}.svc:5625
    {{- if gt $pods 1 }}
    peers: {{ include "stile.addresses" (list $ $listed "%s:5625") | splitList "," | toJson }}
    cluster-secret-file: /etc/stile/secrets/cluster
    {{- end }}
    {{- with $settings }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
  {{- with .Values.accounts }}
  {{- $accounts := deepCopy . }}
  {{- range $account, $rights := $accounts }}
    {{- if not $rights.certificate }}
      {{- $_ := set $rights "secret-file" (print "/etc/stile/secrets/account-" $account) }}
    {{- end }}
  {{- end }}
  accounts.yaml: |
    {{- toYaml $accounts | nindent 4 }}
  {{- end }}
