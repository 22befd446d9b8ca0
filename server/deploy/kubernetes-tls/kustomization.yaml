# Stile is not published yet, and a registry's image with the default name is not ours.
# Build your own image first, as ../kubernetes/stile.yaml describes.
#
# The three nodes of ../kubernetes/stile.yaml with TLS. Make its secrets, and one with
# the nodes' certificate, in the namespace NS of your choice:
#
#   kubectl create secret generic stile-tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt
#   kubectl apply -k .
#
# tls.crt names all three hosts below, allows server and client authentication, and is
# followed by its intermediates; ca.crt is the authority. With cert-manager, instead of
# the first command:
#
#   apiVersion: cert-manager.io/v1
#   kind: Certificate
#   metadata: {name: stile-tls}
#   spec:
#     secretName: stile-tls
#     dnsNames: [stile-0.stile.NS.svc, stile-1.stile.NS.svc, stile-2.stile.NS.svc]
#     usages: [digital signature, server auth, client auth]
#     privateKey: {rotationPolicy: Always}
#     issuerRef: {name: YOURS, kind: ClusterIssuer}
#
# Clients need ca.crt in STILE_TLS_CA, and the secret `clients`, but no certificate. Never issue
# anybody else a certificate for these hosts. Nodes reload new certificates by
# themselves. All nodes speak TLS or none does: to turn it on in a running cluster, run
# `kubectl delete statefulset stile --cascade=foreground` first, and comment out
# STILE_PLAINTEXT again. The locks stay held.
#
# ../kubernetes-quorum-tls adds quorum mode.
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
        value: --tls-cert=/etc/stile-tls/tls.crt
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --tls-key=/etc/stile-tls/tls.key
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --tls-ca=/etc/stile-tls/ca.crt
      # The admin server uses HTTPS then. Probes don't verify the certificate.
      - op: add
        path: /spec/template/spec/containers/0/readinessProbe/httpGet/scheme
        value: HTTPS
      - op: add
        path: /spec/template/spec/containers/0/livenessProbe/httpGet/scheme
        value: HTTPS
      # On top of ../kubernetes-quorum, this replaces its probe.
      - op: add
        path: /spec/template/spec/containers/0/startupProbe
        value:
          httpGet:
            path: /healthz
            port: admin
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 60
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value:
          name: tls
          mountPath: /etc/stile-tls
          readOnly: true
      - op: add
        path: /spec/template/spec/volumes/-
        value:
          name: tls
          secret:
            secretName: stile-tls
            defaultMode: 0440
