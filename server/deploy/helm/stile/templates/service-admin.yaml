# Apart from the clients' Service, so that a load balancer does not publish the admin port.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stile.name" . }}-admin
  {{- include "stile.metadataWith" (list . (dict "app.kubernetes.io/component" "admin")) | nindent 2 }}
spec:
  clusterIP: None
  # Operators need the admin port most when no node is ready.
  publishNotReadyAddresses: true
  selector: {{- include "stile.selector" . | nindent 4 }}
  ports:
    - {name: admin, port: 5626, targetPort: admin}
