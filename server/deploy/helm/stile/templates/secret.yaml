{{- $stored := lookup "v1" "Secret" .Release.Namespace (include "stile.secret" .) }}
{{- /* Helm deletes an object that leaves the release, so a generated Secret stays in it when existingSecret names it. */}}
{{- $labels := dig "metadata" "labels" dict $stored }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $stored }}
{{- $hasGeneratedName := eq .Values.existingSecret (include "stile.name" .) }}
{{- $wasGenerated := and $hasGeneratedName (eq $release .Release.Name) (regexMatch "^stile-[0-9]" (get $labels "helm.sh/chart")) }}
{{- if or (not .Values.existingSecret) $wasGenerated }}
{{- $keys := list "clients" "admin" "read" "cluster" }}
{{- range $account, $rights := .Values.accounts }}
  {{- if not $rights.certificate }}
    {{- $keys = append $keys (print "account-" $account) }}
  {{- end }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "stile.secret" . }}
  {{- include "stile.metadata" . | nindent 2 }}
  {{- if .Values.existingSecret }}
  annotations:
    # Like any existingSecret, it outlasts the release.
    helm.sh/resource-policy: keep
  {{- end }}
data:
  {{- range $keys }}
  {{ . }}: {{ dig "data" . (randAlphaNum 32 | b64enc) $stored | quote }}
  {{- end }}
{{- end }}
