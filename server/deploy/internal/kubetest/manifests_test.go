package kubetest

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func (n namespace) createSecrets() {
	args := []string{"create", "secret", "generic", "stile"}
	for _, key := range []string{"clients", "admin", "read", "cluster"} {
		args = append(args, "--from-literal="+key+"="+rand.Text())
	}
	n.kubectl(args...)
}

// withPlaintext returns a copy of an overlay without TLS from the directory files, in which STILE_PLAINTEXT is uncommented.
func (n namespace) withPlaintext(files, overlay string) string {
	n.Helper()
	dir := n.TempDir()
	for _, name := range []string{"kubernetes", "kubernetes-quorum"} {
		n.must(os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(files, name))))
	}
	file := filepath.Join(dir, "kubernetes", "stile.yaml")
	text, err := os.ReadFile(file)
	n.must(err)
	chosen := strings.Replace(string(text), "# - {name: STILE_PLAINTEXT", "- {name: STILE_PLAINTEXT", 1)
	n.must(os.WriteFile(file, []byte(chosen), 0o600))
	return filepath.Join(dir, overlay)
}

func (n namespace) applyOverlay(dir, image string) {
	n.Helper()
	manifests := regexp.MustCompile(`ghcr\.io/stile-lock/stile:\S+`).ReplaceAllString(n.kubectl("kustomize", dir), image)
	n.run(manifests, "kubectl", "apply", "--filename=-")
	n.awaitRollout()
}

// releasedFiles returns the directory with the deployment files of the latest release.
func (n namespace) releasedFiles() string {
	n.Helper()
	dir, err := exec.CommandContext(n.Context(), root+"/.ci/released").Output()
	n.must(err)
	return strings.TrimSpace(string(dir)) + "/server/deploy"
}

func TestManifestsWithQuorumAndTLS(t *testing.T) {
	n := newNamespace(t)
	n.createSecrets()
	n.createCertificates(n.nodes(".stile"))
	n.applyOverlay("../../kubernetes-quorum-tls", *image)
	n.startClients(map[string]string{"STILE_SECRET_FILE": "/secrets/clients", "STILE_TLS_CA": "/secrets/ca.crt"}, "list="+n.nodes(".stile"))
}

func TestUpgradeOfManifests(t *testing.T) {
	n := newNamespace(t)
	n.createSecrets()
	n.applyOverlay(n.withPlaintext(n.releasedFiles(), "kubernetes-quorum"), *releasedImage)
	// With the manifests a node's address changes, so the manual asks for a JVM without a cache of names.
	variables := map[string]string{"STILE_SECRET_FILE": "/secrets/clients", "STILE_PLAINTEXT": "true"}
	variables["JAVA_TOOL_OPTIONS"] = "-Dsun.net.inetaddr.ttl=0 -Dsun.net.inetaddr.negative.ttl=0"
	c := n.startClients(variables, "list="+n.nodes(".stile"))
	c.during("the upgrade from the latest release", func() {
		n.applyOverlay(n.withPlaintext("../..", "kubernetes-quorum"), *image)
		n.until(func() error {
			_, err := n.try("", "kubectl", "exec", "stile-0", "--", "/stiled", "--check", "active")
			return err
		})
	})

	// The move to the chart stops all nodes, so only a lock with a long lease outlasts it.
	n.kubectl("exec", "stile-0", "--", "stile", "acquire", "kept", "--lease=1h", "--secret-file=/etc/stile/clients")
	n.kubectl("delete", "--kustomize=../../kubernetes-quorum", "--cascade=foreground")
	n.upgrade(n.imageValues(*image), plaintext, "existingSecret=stile")
	n.wantCluster(3)
	keys := n.kubectl("exec", "stile-0", "--", "stile", "keys")
	if !strings.Contains(keys, "kept") {
		t.Errorf("the move to the chart has lost a lock:\n%s", keys)
	}
}
