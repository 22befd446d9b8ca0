{{- $name := include "stile.name" . }}
{{- $hasPeers := gt (int .Values.replicas) 1 }}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled }}
{{- include "stile.checkValues" . }}
{{- include "stile.checkChange" (list .Values (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) (lookup "v1" "Pod" .Release.Namespace (print $name "-0"))) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "stile.metadata" . | nindent 2 }}
  annotations:
    # The next upgrade compares its values with these.
    stile-lock.github.io/cluster: {{ set (pick .Values "mode" "replicas" "leaving") "tls" .Values.tls.enabled | toJson | quote }}
spec:
  serviceName: {{ $name }}-admin
  replicas: {{ if .Values.firstNodeOnly }}1{{ else }}{{ include "stile.pods" . }}{{ end }}
  # No node is ready before it has reached its peers.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "stile.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "stile.selector" . | fromYaml) .Values.podLabels (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        # A node reads its peers and settings only at its start. It reloads accounts, secrets and certificates.
        checksum/settings: {{ pick .Values "replicas" "settings" | toJson | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.preStopSeconds 15 }} # the hook, and more than --stop-timeout
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- include "stile.scheduling" . | nindent 6 }}
      {{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" "dnsPolicy" "dnsConfig" }}
      {{- if $value }}
      {{- dict $field $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
        - name: stiled
          image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - --config=/etc/stile/config/$(POD_NAME).yaml
            - --replication={{ .Values.mode }}
            - --state-dir=/var/lib/stile
            - --listen=:5625
            - --admin=:5626
            - --secret-file=/etc/stile/secrets/clients
            - --admin-secret-file=/etc/stile/secrets/admin
            - --read-secret-file=/etc/stile/secrets/read
            {{- if .Values.http.enabled }}
            - --http=:5627
            {{- end }}
            {{- if .Values.service.enabled }}
            - --listen-forward=:5628
            {{- end }}
            {{- if .Values.accounts }}
            - --accounts-file=/etc/stile/config/accounts.yaml
            {{- end }}
            {{- if .Values.tls.enabled }}
            - --tls-cert=/etc/stile/tls/tls.crt
            - --tls-key=/etc/stile/tls/tls.key
            {{- if $hasPeers }}
            - --tls-ca=/etc/stile/tls/ca.crt
            {{- end }}
            {{- else }}
            {{- /* Not in the ConfigMap, which a pod with an earlier image would read too, and refuse. */}}
            - --plaintext
            {{- end }}
            {{- if .Values.tls.clientCertificates }}
            - --tls-client-ca=/etc/stile/tls/ca.crt
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- with dig "limits" "memory" "" .Values.resources }}
            {{- $unit := get (dict "M" 1e6 "G" 1e9 "Mi" 1048576 "Gi" 1073741824) (regexFind "[MG]i?" .) }}
            # Slightly below the limit, so that garbage is collected before the pod is killed.
            - {name: GOMEMLIMIT, value: {{ mulf (regexFind "[0-9.]+" .) $unit 0.875 | int64 | quote }}}
            {{- end }}
            # With these variables, the command stile needs no flags in `kubectl exec`.
            - {name: STILE_ADDRS, value: {{ include "stile.addresses" (list . .Values.replicas "%s:5625") | quote }}}
            - {name: STILE_ADMIN_ADDRS, value: {{ include "stile.addresses" (list . .Values.replicas (print (lower $scheme) "://%s:5626")) | quote }}}
            - {name: STILE_SECRET_FILE, value: /etc/stile/secrets/clients}
            - {name: STILE_ADMIN_SECRET_FILE, value: /etc/stile/secrets/admin}
            {{- if .Values.tls.enabled }}
            - {name: STILE_TLS_CERT, value: /etc/stile/tls/tls.crt}
            - {name: STILE_TLS_KEY, value: /etc/stile/tls/tls.key}
            {{- /* A single node would refuse STILE_TLS_CA, so the CA stands in for those of the system. */}}
            - {name: {{ ternary "STILE_TLS_CA" "SSL_CERT_FILE" $hasPeers }}, value: /etc/stile/tls/ca.crt}
            {{- else }}
            - {name: STILE_PLAINTEXT, value: "true"}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: stile, containerPort: 5625}
            - {name: admin, containerPort: 5626}
            {{- if .Values.http.enabled }}
            - {name: http, containerPort: 5627}
            {{- end }}
            {{- if .Values.service.enabled }}
            - {name: forward, containerPort: 5628}
            {{- end }}
          # A node answers while it reads its log, but a new volume may be slow at first.
          startupProbe:
            httpGet: {path: /healthz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          # No pod is ready during an election, which must not empty the clients' Service.
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 3
          # A node that is not ready must not be killed for it: it may be waiting for the others.
          livenessProbe:
            httpGet: {path: /healthz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # In a rollout, this also gives clients the time to connect to the pod that was restarted before.
          lifecycle:
            preStop:
              sleep: {seconds: {{ .Values.preStopSeconds }}}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /var/lib/stile}
            - {name: config, mountPath: /etc/stile/config, readOnly: true}
            - {name: secrets, mountPath: /etc/stile/secrets, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/stile/tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: secrets
          secret: {secretName: {{ include "stile.secret" . | quote }}, defaultMode: 0440}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ include "stile.tlsSecret" . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
