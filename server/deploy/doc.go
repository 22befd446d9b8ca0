// Package deploy tests the files for operators: the systemd service, the image,
// the Kubernetes manifests, the dashboard and the alert rules. It checks them
// against stiled and their schemas, and with promtool, kustomize and systemd.
// Package snapshot checks the contents of a release.
package deploy
