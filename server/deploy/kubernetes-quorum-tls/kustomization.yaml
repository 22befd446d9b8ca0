# Stile is not published yet, and a registry's image with the default name is not ours.
# Build your own image first, as ../kubernetes/stile.yaml describes.
#
# Three nodes in quorum mode with TLS. Make the secrets of ../kubernetes/stile.yaml and of
# ../kubernetes-tls, then:
#
#   kubectl apply -k .
#
# If the nodes of ../kubernetes-quorum are running, stop them first. The locks stay held:
#
#   kubectl delete statefulset stile --cascade=foreground
#
# What ../kubernetes-quorum says about the volumes and about repairs applies here too.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../kubernetes-tls]
patches:
  - target:
      kind: StatefulSet
      name: stile
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --replication=quorum
      - op: replace
        path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage
        value: 2Gi
