# Stile is not published yet, and a registry's image with the default name is not ours.
# Build your own image first, as ../kubernetes/stile.yaml describes.
#
# The three nodes of ../kubernetes/stile.yaml in quorum mode: no lock has two holders, even
# in a network partition. For TLS, apply ../kubernetes-quorum-tls instead. Without TLS, uncomment
# STILE_PLAINTEXT in that file, and give each client that variable too. Make the file's secrets, then:
#
#   kubectl apply -k .
#
# The volumes hold the locks. Never restore one from a snapshot. To replace one, delete its
# claim and its pod, and wait until the pod is ready before the next. repair.yaml is for a
# lost majority.
#
# To grow, raise replicas and append the new pods to --peers, in one step. Shrinking in
# the same way causes an outage at each restart; the Helm chart shrinks without an outage.
#
# Kubernetes can't change the volumes of a StatefulSet, and a change of the mode needs a stop
# of all nodes. Coming from another mode, first run
# `kubectl delete statefulset stile --cascade=foreground`, and delete the claims, which frees
# all locks.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../kubernetes]
patches:
  - target:
      kind: StatefulSet
      name: stile
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --replication=quorum
      # Enough for as many locks as the memory limit allows.
      - op: replace
        path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage
        value: 2Gi
      # A node reads its log at the start. It answers this probe meanwhile, but a new volume
      # may be slow at first.
      - op: add
        path: /spec/template/spec/containers/0/startupProbe
        value:
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 60
      # On top of ../kubernetes-tls, the copy uses HTTPS.
      - op: copy
        from: /spec/template/spec/containers/0/livenessProbe/httpGet
        path: /spec/template/spec/containers/0/startupProbe/httpGet
