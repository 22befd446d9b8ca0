package kubetest

import (
	"strings"
	"testing"
)

const clientsSecretFlag = "--secret-file=/etc/stile/clients"

// restartAllPods deletes the pods together, and returns when their successors are ready.
func (n namespace) restartAllPods() {
	n.Helper()
	n.kubectl("delete", "pods", "--selector=app.kubernetes.io/name=stile")
	n.until(func() error {
		_, err := n.try("", "kubectl", "wait", "pod/stile-0", "pod/stile-1", "pod/stile-2", "--for=condition=Ready")
		return err
	})
}

// wantHolder fails unless the key "kept" is held with the token.
func (n namespace) wantHolder(after, token string, flags ...string) {
	n.Helper()
	holder := n.kubectl(append([]string{"exec", "stile-0", "--", "stile", "holder", "kept"}, flags...)...)
	if token == "" || !strings.HasPrefix(holder, token) {
		n.Errorf("after %s, the holder is %q instead of %q", after, holder, token)
	}
}

func TestSyncModeKeepsLocks(t *testing.T) {
	n := newNamespace(t)
	n.upgrade(n.imageValues(*image), plaintext, "mode=sync,replicas=1")
	token := n.kubectl("exec", "stile-0", "--", "stile", "acquire", "kept", "--lease=1h")

	n.wantRefusal("replicas=3", "firstNodeOnly=true")
	n.run("", "helm", "upgrade", "stile", chart, "--reset-then-reuse-values", "--set=replicas=3,firstNodeOnly=true")
	n.until(func() error {
		_, err := n.try("", "helm", "upgrade", "stile", chart, "--reset-then-reuse-values", "--set=firstNodeOnly=false", "--wait")
		return err
	})
	n.wantCluster(3)
	n.wantHolder("the growth", token)

	n.restartAllPods()
	n.wantCluster(3)
	n.wantHolder("the restart of all pods", token)
}

// The manifests name no mode, so they run in sync mode.
func TestUpgradeOfDefaultManifests(t *testing.T) {
	n := newNamespace(t)
	n.createSecrets()
	flags := []string{clientsSecretFlag, "--addrs=" + strings.ReplaceAll(n.nodes(".stile"), ",", ":5625,") + ":5625"}
	released := n.withPlaintext(n.releasedFiles(), "kubernetes")
	n.applyOverlay(released, *releasedImage)
	token := n.kubectl(append([]string{"exec", "stile-0", "--", "stile", "acquire", "kept", "--lease=1h"}, flags...)...)

	// The rollback needs the pin. kubectl apply keeps a variable that no manifest has named.
	n.kubectl("set", "env", "statefulset/stile", "STILE_MAX_CLUSTER_VERSION=4")
	n.awaitRollout()
	n.applyOverlay(n.withPlaintext("../..", "kubernetes"), *image)
	n.wantHolder("the upgrade", token, flags...)
	n.restartAllPods()
	n.wantHolder("the restart of all pods", token, flags...)
	n.applyOverlay(released, *releasedImage)
	n.wantHolder("the rollback", token, flags...)
}
