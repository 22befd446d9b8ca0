# Stile is not published yet, and a registry's image with the name below is not ours.
# Run `make image IMAGE=NAME` in a clone, push the image to your registry, and name it below.
#
# The image has no shell, so a repair command runs as a pod of its own on a node's volume.
# These are the steps of "A majority is lost for good" in the manual:
#
#   kubectl scale statefulset stile --replicas=0
#   kubectl apply -f repair.yaml      # with the claim and the command of the chosen node
#   kubectl wait pod/stile-repair --for=jsonpath='{.status.phase}'=Succeeded --timeout=5m
#   kubectl logs stile-repair
#   kubectl delete pod stile-repair
#
# Repeat the last four with --discard-log for each other claim that still has a log. Then:
#
#   kubectl scale statefulset stile --replicas=3
#
# With the Helm chart, don't use kubectl scale: "Repairs" in the chart's README says how to stop and start the nodes.
apiVersion: v1
kind: Pod
metadata:
  name: stile-repair
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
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
        - --state-dir=/var/lib/stile
        - --force-new-cluster # or --discard-log
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: state
          mountPath: /var/lib/stile
  volumes:
    - name: state
      persistentVolumeClaim:
        claimName: state-stile-0
