package cluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
	"github.com/stile-lock/stile/protocol/testca"
)

// documentedHTTPProxies are headings of docs/proxies.md.
var documentedHTTPProxies = []string{"HAProxy for HTTP", "nginx for HTTP"}

// documentedBlock returns the first block of code below a heading of the manual.
func documentedBlock(t *testing.T, page, heading string) (language, text string) {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("../../../docs", page))
	ok(t, err)
	found := regexp.MustCompile("(?s)# " + regexp.QuoteMeta(heading) + "\n.*?```(\\w+)\n(.*?)```").FindSubmatch(content)
	if found == nil {
		t.Fatalf("%s has no block below %q", page, heading)
	}
	return string(found[1]), string(found[2])
}

// startDocumentedProxy runs a configuration of docs/proxies.md, and returns the proxy's address. The addresses or URLs
// in nodes take the place of the page's nodes, which must have the port nodePort.
func startDocumentedProxy(t *testing.T, heading, nodePort string, nodes []string) string {
	t.Helper()
	name, settings := documentedBlock(t, "proxies.md", heading)
	addr := freeAddr(t, balancerIP)
	settings = regexp.MustCompile(`(bind|listen) :?562[57]\b`).ReplaceAllString(settings, "$1 "+addr)
	for i, node := range nodes {
		settings = strings.ReplaceAll(settings, fmt.Sprintf("10.0.0.%d:%s", i+1, nodePort), strings.TrimPrefix(node, "http://"))
	}
	if strings.Contains(settings, " 10.") || !strings.Contains(settings, addr) {
		t.Fatalf("an address of the manual was not replaced:\n%s", settings)
	}
	if name == "nginx" {
		rig.Spawn(t, nginxCommand(t, settings))
	} else {
		rig.Spawn(t, exec.Command(need.Program(t, "haproxy"), "-db", "-f", fileWith(t, settings)))
	}
	until(t, name+" listens", func() bool {
		conn, err := rig.Dial(addr)
		return err == nil && conn.Close() == nil
	})
	return addr
}

// nginxCommand keeps nginx in the foreground, and its files in a directory of the test.
func nginxCommand(t *testing.T, settings string) *exec.Cmd {
	t.Helper()
	for _, module := range regexp.MustCompile(`load_module (.+);`).FindAllStringSubmatch(settings, -1) {
		_, err := os.Stat(module[1])
		if err != nil {
			need.SkipOrFail(t, module[1]+" is missing. To install it: make test-deps")
		}
	}
	file := fileWith(t, strings.Replace(settings, "http {", `http { access_log off; client_body_temp_path body;
		proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;`, 1))
	return exec.Command(need.Program(t, "nginx"), "-p", filepath.Dir(file), "-c", file, "-e", "stderr",
		"-g", "daemon off; master_process off; pid pid;")
}

// The manual's HTTP proxies tell the node the caller's address, and that a caller has disconnected.
func TestDocumentedHTTPProxies(t *testing.T) {
	t.Parallel()
	for _, heading := range documentedHTTPProxies {
		t.Run(heading, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, false, append([]string{"--http-trusted-proxies=127.0.0.0/8"}, steady...)...)
			w := c.startWeb(nil)
			w.urls = []string{startProxy(t, heading, w.urls)}
			const caller = "127.0.1.3"
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(caller)}}
			w.client.Transport = &http.Transport{DialContext: dialer.DialContext}
			ctx, disconnect := context.WithTimeout(t.Context(), time.Minute)
			defer disconnect()

			w.insist(ctx, 0, "POST", "door?lease=3600", "holder")
			_, keys := get(t, c.Node(1), "/keys")
			if !strings.Contains(string(keys), "http@"+caller) {
				t.Fatalf("the holder is not named after %s: %s", caller, keys)
			}

			go w.insist(ctx, 0, "POST", "door?wait=3600", "")
			until(t, "the caller waits", func() bool { return c.status(1).Waiting > 0 })
			disconnect()
			until(t, "the caller has left the queue", func() bool { return c.status(1).Waiting == 0 })
		})
	}
}

// The file of docs/production.md is valid, and gives a cluster with TLS whose locks survive the death of all nodes.
// The rig's flags override the file's addresses and its state directory.
func TestProductionConfiguration(t *testing.T) {
	t.Parallel()
	_, settings := documentedBlock(t, "production.md", "A complete configuration file")
	dir, ca, secret := t.TempDir(), testca.New(t, "ours"), rand.Text()
	file := fileWith(t, strings.ReplaceAll(settings, "/etc/stile/secrets", dir))
	c := newCluster(t, 3, false, append([]string{"--config", file}, steady...)...)
	hosts := []string{"10.0.0.1"}
	for _, n := range c.Nodes() {
		host, _, _ := net.SplitHostPort(n.Advertise)
		hosts = append(hosts, host)
	}
	ca.IssueTo(filepath.Join(dir, "n1.pem"), filepath.Join(dir, "n1.key"), "n1", hosts, nil)
	ok(t, os.Symlink(ca.File, filepath.Join(dir, "ca.pem")))
	for name, text := range map[string]string{"clients": secret, "cluster": rand.Text(), "admin": rand.Text(), "read": rand.Text()} {
		ok(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	checkSettings(t, file)

	ok(t, c.StartAll())
	c.settled(1)
	options := []client.Option{client.TLS(&tls.Config{RootCAs: ca.Pool}), client.Secret(secret)}
	_, err := c.client(options...).Acquire(t.Context(), "door", client.Lease(time.Hour))
	ok(t, err)
	for _, n := range c.Nodes() {
		n.Kill()
	}
	ok(t, c.StartAll())
	c.settled(1)
	until(t, "the lock is back", func() bool { return c.status(1).Held == 1 })
}

// A node accepts the settings that docs/proxies.md gives for it.
func TestDocumentedSettingsForProxies(t *testing.T) {
	t.Parallel()
	_, forwarding := documentedBlock(t, "proxies.md", "Client libraries and the command line")
	_, overHTTP := documentedBlock(t, "proxies.md", "The HTTP API")
	settings := strings.ReplaceAll("state-dir: /var/lib/stile\n"+forwarding+overHTTP, "/etc/stile/secrets/clients", fileWith(t, rand.Text()))
	checkSettings(t, fileWith(t, settings))
}

func checkSettings(t *testing.T, file string) {
	t.Helper()
	out := printed(t, stiled, "--config", file, "--check")
	if !strings.Contains(out, "ok: the settings are valid") {
		t.Fatalf("--check prints %s", out)
	}
}
