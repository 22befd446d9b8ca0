# Stile is not published yet, and a registry's image with the name below is not ours.
# Run `make image IMAGE=NAME` in a clone, push the image to your registry, and name it below.
#
# Three nodes in the default mode, sync: locks outlast the restart of all pods. To rule out
# split brain too, choose ../kubernetes-quorum instead.
#
# First choose how secrets cross the network. The nodes don't start until you have chosen:
#
#   - With TLS: apply ../kubernetes-tls instead of this file.
#   - Without TLS, if you trust the pods' network or a service mesh encrypts it: uncomment
#     STILE_PLAINTEXT below, and give each client STILE_PLAINTEXT=true too.
#
# Make the secrets, in the namespace of your choice: for clients, for operators who may
# force-release locks, for monitoring (read-only, optional), and for the nodes among themselves.
#
#   secret() { head -c 24 /dev/urandom | base64 | tr -d '/+='; }
#   kubectl create secret generic stile --from-literal=clients="$(secret)" \
#     --from-literal=admin="$(secret)" --from-literal=read="$(secret)" --from-literal=cluster="$(secret)"
#   kubectl apply -f stile.yaml
#
# Give clients the secret `clients` and all three addresses, with your namespace for NS:
#
#   stile-0.stile.NS.svc:5625,stile-1.stile.NS.svc:5625,stile-2.stile.NS.svc:5625
#
# Finally, run `stile check` in a client's container.
#
# A pod's IP address changes at each restart, so Java clients must not cache it: see
# "Without Helm" in ../helm/stile/README.md.
#
# An upgrade restarts one node at a time, lowest priority first, and waits until it is
# ready, that is, until it has the whole lock table.
#
# The volumes hold the locks. Never restore one from a snapshot. To replace one, check that
# the other pods are ready, and delete its claim and its pod.
#
# To change secrets or certificates, change the secret `stile`. Its files reach the pods
# in a minute or two, and each node reloads them by itself. A client that lacks the new
# secret loses its locks when you remove the old one.
#
#   kubectl logs stile-0 --since=5m | grep 'changed file'      # what was reloaded
#
# Don't restart the pods for a new cluster secret: the others would reject the first
# restarted node until they have the new secret, too.
apiVersion: v1
kind: Service
metadata:
  name: stile
  labels: &labels
    app.kubernetes.io/name: stile
spec:
  # Headless: each pod has a name, by which its peers find it, also before it is
  # ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: stile
      port: 5625
      targetPort: stile
    - name: admin
      port: 5626
      targetPort: admin
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: stile
  labels: &labels
    app.kubernetes.io/name: stile
spec:
  maxUnavailable: 1
  # A pod that is not ready serves no clients, so it must not block the drain of a machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: *labels
---
# All pods reach the client port. Only pods of this namespace reach the admin
# port, which also needs a secret, except for the probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stile
  labels: &labels
    app.kubernetes.io/name: stile
spec:
  podSelector:
    matchLabels: *labels
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: stile
    - from:
        - podSelector: {}
      ports:
        - port: admin
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stile
  labels: &labels
    app.kubernetes.io/name: stile
spec:
  serviceName: stile
  replicas: 3
  # Start all pods together. Each waits for its peers (see --startup-timeout), and a
  # restarted pod is not ready before it has reached one of them.
  podManagementPolicy: Parallel
  # Longer than the failback, so that the role has moved before the next pod stops.
  minReadySeconds: 5
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15 # more than --stop-timeout
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: stiled
          image: ghcr.io/stile-lock/stile:latest # releases insert their version here
          args:
            - --listen=:5625
            - --advertise=$(POD_NAME).stile.$(POD_NAMESPACE).svc:5625
            - --peers=stile-0.stile.$(POD_NAMESPACE).svc:5625,stile-1.stile.$(POD_NAMESPACE).svc:5625,stile-2.stile.$(POD_NAMESPACE).svc:5625
            - --state-dir=/var/lib/stile
            - --secret-file=/etc/stile/clients
            - --cluster-secret-file=/etc/stile/cluster
            # When a pod starts, names may not resolve yet, and a sidecar may refuse connections.
            # A node without contact to its peers waits this long before it becomes active.
            - --startup-timeout=30s
            - --log-format=json
            # For the probes, which need no secret, and for monitoring and operators.
            - --admin=:5626
            - --admin-secret-file=/etc/stile/admin
            - --read-secret-file=/etc/stile/read
          env:
            # Without TLS, uncomment the next line. Whoever can read the network then learns the secrets.
            # - {name: STILE_PLAINTEXT, value: "true"}
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # For the command stile in `kubectl exec`.
            - name: STILE_ADMIN_SECRET_FILE
              value: /etc/stile/admin
            # Slightly below the limit, so that garbage is collected before the pod is killed.
            - name: GOMEMLIMIT
              value: 900MiB
          ports:
            - name: stile
              containerPort: 5625
            - name: admin
              containerPort: 5626
          # Ready: the node serves clients, or redirects them and has the whole lock
          # table.
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
            periodSeconds: 2
            failureThreshold: 2
          # Alive: the node's main loop runs. A node that is not ready must not be
          # killed for it: it may be waiting for the others.
          livenessProbe:
            httpGet:
              path: /healthz
              port: admin
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            requests:
              cpu: 100m
              memory: 64Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: state
              mountPath: /var/lib/stile
            - name: secrets
              mountPath: /etc/stile
              readOnly: true
      volumes:
        - name: secrets
          secret:
            secretName: stile
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 64Mi # about 150,000 locks; most providers round up
