package kubetest

import (
	"crypto/rand"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stile-lock/stile/protocol/testca"
)

var clientSecret = map[string]string{"STILE_SECRET_FILE": "/secrets/clients", "STILE_PLAINTEXT": "true"}

// install starts three nodes, and clients with the one Service and with the list of nodes.
func install(t *testing.T, values ...string) *clients {
	n := newNamespace(t)
	n.upgrade(append(values, n.imageValues(*image), plaintext)...)
	n.wantCluster(3)
	return n.startClients(clientSecret, "service=stile", "list="+n.nodes(""))
}

func (c *clients) scale(nodes int, upgrades ...string) {
	c.Helper()
	c.during(fmt.Sprintf("scaling to %d nodes", nodes), func() {
		for _, values := range upgrades {
			c.upgrade(values)
		}
		c.wantCluster(nodes)
	})
}

func TestDefaults(t *testing.T) {
	c := install(t)
	secrets := c.get("secret/stile", ".data")
	c.during("a rollout", func() {
		c.restart()
		c.wantCluster(3)
	})
	c.during("the drain of the active node's machine", func() {
		pod := c.get("pod/stile-0", ".metadata.uid")
		c.drain("stile-0")
		c.wantCluster(3)
		if c.get("pod/stile-0", ".metadata.uid") == pod {
			t.Error("the drain has left the pod alone")
		}
	})
	c.wantRefusal("mode=async", "needs a stop of all nodes")
	c.scale(5, "replicas=5")
	volume := c.get("persistentvolumeclaim/state-stile-4", ".metadata.uid")
	c.wantRefusal("replicas=3", "--set replicas=3,leaving=2")
	c.scale(3, "replicas=3,leaving=2", "leaving=0")
	c.during("a rollout, which a majority of five would not survive", c.restart)
	c.scale(5, "replicas=5")
	if c.get("persistentvolumeclaim/state-stile-4", ".metadata.uid") != volume {
		t.Error("the node has not come back with its old volume")
	}
	if c.get("secret/stile", ".data") != secrets {
		t.Error("an upgrade has changed the secrets")
	}

	c.run("", "helm", "uninstall", "stile", "--wait", "--cascade=foreground")
	left := c.kubectl("get", "all,secrets,configmaps,networkpolicies,poddisruptionbudgets,persistentvolumeclaims",
		"--selector=app.kubernetes.io/name=stile", "--output=name")
	if !regexp.MustCompile(`^(persistentvolumeclaim/\S+\n?){5}$`).MatchString(left) {
		t.Errorf("want only the five volumes after the uninstall:\n%s", left)
	}
}

// drain evicts only that pod from its machine, as the cluster may have other users.
func (n namespace) drain(pod string) {
	machine := n.get("pod/"+pod, ".spec.nodeName")
	n.kubectl("label", "pod", pod, "drain="+n.name)
	defer n.kubectl("uncordon", machine) // a local volume can't move to another machine
	n.kubectl("drain", machine, "--pod-selector=drain="+n.name)
}

// The nodes get a DNS server of their own, so that the cluster's stays up. A client looks a name up for each
// connection, so the clients dial the Service's IP address, as the manual advises.
func TestWithoutDNS(t *testing.T) {
	n := newNamespace(t)
	relay, err := os.ReadFile("testdata/dns.py")
	n.must(err)
	// A pod needs its namespace's service account, which appears a moment after the namespace.
	n.kubectl("wait", "serviceaccount/default", "--for=create")
	n.startPod("dns", object{"image": *pythonImage, "command": []string{"python3", "-c", string(relay)}})
	resolver := n.kubectl("exec", "dns", "--", "cat", "/etc/resolv.conf")
	domain := regexp.MustCompile(`\ssvc\.(\S+)`).FindStringSubmatch(resolver)
	if domain == nil {
		t.Fatalf("the cluster's domain is not in:\n%s", resolver)
	}
	n.upgrade(n.imageValues(*image), plaintext, "dnsPolicy=None", "dnsConfig.nameservers[0]="+n.get("pod/dns", ".status.podIP"), "dnsConfig.searches[0]="+domain[1])
	n.wantCluster(3)
	c := n.startClients(clientSecret, "address="+n.get("service/stile", ".spec.clusterIP"))
	c.during("a rollout while DNS is down", func() {
		n.kubectl("exec", "dns", "--", "touch", "/tmp/down")
		n.restart()
	})
	if !strings.Contains(n.kubectl("logs", "dns"), "dropped") {
		t.Error("no lookup has failed")
	}
	c.during("the return of DNS", func() {
		n.kubectl("exec", "dns", "--", "rm", "/tmp/down")
		n.wantCluster(3)
	})
}

// createCertificates makes the Secrets stile-tls for the hosts, and client-tls for the name "tester".
func (n namespace) createCertificates(hosts string) {
	ca := testca.New(n, "CA")
	for secret, names := range map[string]string{"stile-tls": hosts, "client-tls": "tester"} {
		cert, key := ca.Issue(secret, strings.Split(names, ","), nil)
		n.kubectl("create", "secret", "generic", secret, "--from-file=tls.crt="+cert, "--from-file=tls.key="+key, "--from-file=ca.crt="+ca.File)
	}
}

// callOverHTTPS takes a lock as the account web.
const callOverHTTPS = `
import ssl, urllib.request
tls = ssl.create_default_context(cafile="/secrets/ca.crt")
tls.load_cert_chain("/secrets/tls.crt", "/secrets/tls.key")
secret = {"Authorization": "Bearer " + open("/secrets/account-web").read()}
request = urllib.request.Request("https://stile:5627/v1/locks?key=web/door", method="POST", headers=secret)
print(urllib.request.urlopen(request, context=tls, timeout=10).read())
`

func TestTLSAndAccounts(t *testing.T) {
	n := newNamespace(t)
	n.createCertificates("stile," + n.nodes(""))
	n.upgrade(n.imageValues(*image), "tls.enabled=true,tls.existingSecret=stile-tls,tls.clientCertificates=true", "http.enabled=true",
		"accounts.tester.keys={test/},accounts.tester.certificate=tester,accounts.web.keys={web/}",
		"podSecurityContext.runAsUser=1000730000,podSecurityContext.runAsGroup=0,podSecurityContext.fsGroup=1000730000")
	n.wantCluster(3)
	c := n.startClients(map[string]string{"STILE_TLS_CA": "/secrets/ca.crt", "STILE_TLS_CERT": "/secrets/tls.crt", "STILE_TLS_KEY": "/secrets/tls.key"},
		"service=stile", "list="+n.nodes(""))
	c.during("a rollout", func() {
		n.restart()
		n.wantCluster(3)
	})
	answer := n.kubectl("exec", "python", "--", "python3", "-c", callOverHTTPS)
	if !strings.Contains(answer, "token") {
		t.Errorf("the answer over HTTPS is %s", answer)
	}
}

func TestWithoutQuorum(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"sync", "async"} {
		t.Run(mode, func(t *testing.T) {
			c := install(t, "mode="+mode)
			c.scale(5, "replicas=5")
			c.scale(3, "replicas=3")
			c.scale(5, "replicas=5")
		})
	}
}

func TestUpgradeOfChart(t *testing.T) {
	n := newNamespace(t)
	n.run("", "helm", "install", "stile", n.releasedFiles()+"/helm/stile", "--wait", "--set="+plaintext, "--set-string="+n.imageValues(*releasedImage))
	n.wantCluster(3)
	c := n.startClients(clientSecret, "list="+n.nodes(""), "service=stile")
	secrets := n.get("secret/stile", ".data")
	c.during("the upgrade from the latest release", func() {
		n.upgrade(n.imageValues(*image), "existingSecret=stile")
		n.wantCluster(3)
	})
	n.kubectl("exec", "stile-1", "--", "stile", "acquire", "through-the-service", "--addrs=stile")
	n.run("", "helm", "uninstall", "stile", "--wait")
	if n.get("secret/stile", ".data") != secrets {
		t.Error("the generated Secret, which existingSecret names, has not been kept")
	}
}

// The guide's steps to rotate a secret, to undo a resize and to enlarge the volumes restart no pod.
func TestRollbackAndLargerVolumes(t *testing.T) {
	n := newNamespace(t)
	n.upgrade(n.imageValues(*image), plaintext)
	n.wantCluster(3)
	pods := n.get("pods", ".items[*].metadata.uid")
	n.kubectl("patch", "secret", "stile", `--patch={"stringData": {"read": "`+rand.Text()+`"}}`)
	secrets := n.get("secret/stile", ".data")
	n.upgrade(n.imageValues(*image)) // revision 2

	// This claim gets no volume, so stile-4 stays pending while stile-3 runs.
	n.run(`{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "state-stile-4"}, "spec": {
		"storageClassName": "missing", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}}}`,
		"kubectl", "create", "--filename=-")
	n.run("", "helm", "upgrade", "stile", chart, "--reset-then-reuse-values", "--set=replicas=5")
	n.kubectl("wait", "statefulset/stile", "--for=jsonpath={.status.readyReplicas}=4", "--timeout=5m")
	n.run("", "helm", "rollback", "stile", "2", "--wait")
	n.wantCluster(3)

	n.kubectl("delete", "statefulset", "stile", "--cascade=orphan")
	n.upgrade("storage.size=4Gi")
	n.awaitRollout()
	n.wantCluster(3)
	if n.get("pods", ".items[*].metadata.uid") != pods {
		t.Error("a pod has been replaced")
	}
	if n.get("secret/stile", ".data") != secrets {
		t.Error("the rotated secret has not been kept")
	}
}
