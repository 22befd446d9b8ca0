package kubetest

import (
	"encoding/json"
	"fmt"
	"strings"
)

// plaintext is the value that installs the chart without TLS.
const plaintext = "plaintext=true"

func upgradeArgs(values ...string) []string {
	args := []string{"upgrade", "stile", chart, "--install", "--reset-then-reuse-values", "--wait"}
	for _, value := range values {
		option := "--set="
		if strings.HasPrefix(value, "image.") {
			option = "--set-string=" // --set would read the tag 1 as a number
		}
		args = append(args, option+value)
	}
	return args
}

func (n namespace) imageValues(image string) string {
	n.Helper()
	colon := strings.LastIndex(image, ":")
	if colon <= strings.LastIndex(image, "/") {
		n.Fatalf("the image %q has no tag: write REPOSITORY:TAG", image)
	}
	return "image.repository=" + image[:colon] + ",image.tag=" + image[colon+1:]
}

// upgrade installs the chart or changes its values, and waits only as Helm does.
func (n namespace) upgrade(values ...string) {
	n.Helper()
	n.run("", "helm", upgradeArgs(values...)...)
}

func (n namespace) wantRefusal(values, advice string) {
	n.Helper()
	_, err := n.try("", "helm", upgradeArgs(values)...)
	if err == nil || !strings.Contains(err.Error(), advice) {
		n.Fatalf("the upgrade with %s: %v, want a refusal with %q", values, err, advice)
	}
}

func (n namespace) restart() {
	n.Helper()
	n.kubectl("rollout", "restart", "statefulset/stile")
	n.awaitRollout()
}

func (n namespace) awaitRollout() {
	n.Helper()
	n.kubectl("rollout", "status", "statefulset/stile")
}

// nodes lists the first three nodes. The chart's nodes have no subdomain.
func (n namespace) nodes(subdomain string) string {
	return fmt.Sprintf("stile-0%[1]s,stile-1%[1]s,stile-2%[1]s", subdomain+"."+n.name+".svc")
}

// wantCluster waits until so many nodes are in sync, no other pod is left, and `stile status` finds no problem.
func (n namespace) wantCluster(nodes int) {
	n.Helper()
	n.until(func() error {
		restarts := n.kubectl("get", "pods", "--selector=app.kubernetes.io/name=stile", "--output=jsonpath={..restartCount}")
		if strings.Trim(restarts, "0 ") != "" {
			n.Fatalf("a node has crashed: the restarts are %s", restarts)
		}
		out, err := n.try("", "kubectl", "exec", "stile-0", "--", "stile", "status", "--json")
		if err != nil {
			return err
		}
		var report struct {
			Nodes []struct {
				Status struct {
					Cluster struct {
						Role  string
						Peers []struct{ Replicating bool }
					}
				}
			}
		}
		n.must(json.Unmarshal([]byte(out), &report))
		first := report.Nodes[0].Status.Cluster
		complete := first.Role == "active" && len(first.Peers) == nodes-1 && len(strings.Fields(restarts)) == nodes
		for _, peer := range first.Peers {
			complete = complete && peer.Replicating
		}
		if !complete {
			return fmt.Errorf("want %d pods, with the first one active and the others in sync: %s", nodes, out)
		}
		return nil
	})
}
