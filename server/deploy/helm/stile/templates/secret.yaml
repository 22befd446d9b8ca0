{{- /* A Secret with another name is the user's, and Helm may have no right to read it. */}}
{{- $stored := dict }}
{{- if eq (include "stile.secret" .) (include "stile.name" .) }}
  {{- $stored = lookup "v1" "Secret" .Release.Namespace (include "stile.secret" .) }}
{{- end }}
{{- /* Helm deletes an object that leaves the release, so a generated Secret stays in it when existingSecret names it. */}}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" "" $stored }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $stored }}
{{- $namespace := dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" $stored }}
{{- $wasGenerated := and (eq $release .Release.Name) (eq $namespace .Release.Namespace) (regexMatch "^stile-[0-9]" $chart) }}
{{- if or (not .Values.existingSecret) $wasGenerated }}
{{- $keys := list "clients" "admin" "read" "cluster" }}
{{- range $account, $rights := .Values.accounts }}
  {{- if not $rights.certificate }}
    {{- $keys = append $keys (print "account-" $account) }}
  {{- end }}
{{- end }}
{{- /* An existingSecret also keeps the key of an account that is removed. */}}
{{- range $key, $_ := dig "data" dict $stored }}
  {{- if and $.Values.existingSecret (hasPrefix "account-" $key) }}
    {{- $keys = append $keys $key | uniq }}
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
