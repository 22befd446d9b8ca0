package kubetest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

var (
	image         = flag.String("image", "", "the image of this checkout, as REPOSITORY:TAG")
	releasedImage = flag.String("released-image", "", "the image of the latest release, as REPOSITORY:TAG")
	pythonImage   = flag.String("python-image", "python:3.15-slim", "an image with python3")
	javaImage     = flag.String("java-image", "eclipse-temurin:25-jdk", "an image with a JDK")
)

const (
	root  = "../../../.."
	chart = "../../helm/stile"

	// patience is the limit of each command and each wait.
	patience = 6 * time.Minute
)

type object = map[string]any

// namespace is one test's own part of the cluster.
type namespace struct {
	*testing.T
	name string
}

func newNamespace(t *testing.T) namespace {
	if *image == "" {
		t.Skip("it needs a Kubernetes cluster: make test-kubernetes")
	}
	t.Parallel()
	n := namespace{t, "stile-test-" + strings.ToLower(rand.Text()[:8])}
	n.kubectl("create", "namespace", n.name)
	t.Cleanup(func() {
		if t.Failed() {
			n.show("get", "pods,services,persistentvolumeclaims,events", "--output=wide")
			n.show("logs", "--selector=app.kubernetes.io/name=stile", "--prefix", "--tail=60")
		}
		n.kubectl("delete", "namespace", n.name)
	})
	return n
}

// try runs kubectl or helm in the namespace, and returns its stdout.
func (n namespace) try(stdin, program string, args ...string) (string, error) {
	// The test's own context has ended when the cleanup runs.
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, append([]string{"--namespace=" + n.name}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

func (n namespace) run(stdin, program string, args ...string) string {
	n.Helper()
	out, err := n.try(stdin, program, args...)
	n.must(err)
	return out
}

func (n namespace) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n namespace) kubectl(args ...string) string {
	n.Helper()
	return n.run("", "kubectl", args...)
}

func (n namespace) show(args ...string) {
	n.Log(n.try("", "kubectl", args...))
}

func (n namespace) get(what, path string) string {
	n.Helper()
	return n.kubectl("get", what, "--output=jsonpath={"+path+"}")
}

// until waits for the function to succeed.
func (n namespace) until(check func() error) {
	n.Helper()
	deadline := time.Now().Add(patience)
	err := check()
	for err != nil && time.Now().Before(deadline) {
		time.Sleep(2 * time.Second)
		err = check()
	}
	n.must(err)
}

// startPod runs one container until the test ends.
func (n namespace) startPod(name string, container object, volumes ...object) {
	n.Helper()
	container["name"] = name
	text, err := json.Marshal(object{
		"apiVersion": "v1", "kind": "Pod", "metadata": object{"name": name},
		"spec": object{"restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "containers": []object{container}, "volumes": volumes},
	})
	n.must(err)
	n.run(string(text), "kubectl", "create", "--filename=-")
	n.kubectl("wait", "pod/"+name, "--for=condition=Ready", "--timeout=5m")
}
