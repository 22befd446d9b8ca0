{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "stile.name" . }}
  {{- include "stile.metadataWith" (list . .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "stile.selector" . | nindent 6 }}
      app.kubernetes.io/component: admin
  endpoints:
    - port: admin
      interval: {{ .Values.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ include "stile.secret" . | quote }}, key: {{ .Values.serviceMonitor.secretKey | default "read" | quote }}}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        # Prometheus dials a pod's IP address. All nodes have the same certificate.
        serverName: {{ include "stile.addresses" (list . 1 "%s") }}
        ca:
          secret: {name: {{ include "stile.tlsSecret" . | quote }}, key: ca.crt}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "stile.job" . | quote }}}
        # The default is the pod's IP address, which would make each restart a new node.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
