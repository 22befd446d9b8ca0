package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
)

// proxies have only the settings without which they would not run here. The nodes are mounted below
// /stile, which makes nginx and Apache rewrite the path.
var proxies = map[string]struct {
	args           []string
	settings, node string
}{
	"nginx": {
		[]string{"-p", ".", "-c", "settings", "-e", "stderr"},
		`daemon off; master_process off; pid pid; events {}
		http {
		  access_log off;
		  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
		  upstream stile { NODES }
		  server { listen ADDR; location /stile/ { proxy_pass http://stile/; } }
		}`,
		"server %s; ",
	},
	"haproxy": {
		[]string{"-db", "-f", "settings"},
		`listen stile
		  mode http
		  bind ADDR
		  http-request replace-path /stile/(.*) /\1
		  NODES
		`,
		"server %[1]s %[1]s\n",
	},
	"apache2": {
		[]string{"-DFOREGROUND", "-d", ".", "-f", "settings"},
		apacheModules("mpm_event authz_core proxy proxy_http proxy_balancer lbmethod_byrequests slotmem_shm") + `
		ServerName localhost
		Listen ADDR
		PidFile pid
		DefaultRuntimeDir .
		ErrorLog "|/bin/sh -c 'cat >&2'"
		User nobody
		Group nogroup
		<Proxy balancer://stile>
		  NODES
		</Proxy>
		ProxyPass /stile/ balancer://stile/
		`,
		"BalancerMember http://%s\n",
	},
}

func apacheModules(names string) (lines string) {
	for name := range strings.FieldsSeq(names) {
		lines += fmt.Sprintf("LoadModule %[1]s_module /usr/lib/apache2/modules/mod_%[1]s.so\n", name)
	}
	return lines
}

// startProxy returns the URL of the nodes behind a proxy.
func startProxy(t *testing.T, name string, nodes []string) string {
	t.Helper()
	if slices.Contains(documentedHTTPProxies, name) {
		return "http://" + startDocumentedProxy(t, name, "5627", nodes)
	}
	proxy, addr, list := proxies[name], freeAddr(t, "127.0.0.1"), ""
	for _, node := range nodes {
		list += fmt.Sprintf(proxy.node, strings.TrimPrefix(node, "http://"))
	}
	cmd := exec.Command(need.Program(t, name), proxy.args...)
	cmd.Dir = t.TempDir()
	settings := strings.NewReplacer("ADDR", addr, "NODES", list).Replace(proxy.settings)
	ok(t, os.WriteFile(filepath.Join(cmd.Dir, "settings"), []byte(strings.TrimSpace(settings)+"\n"), 0o600))
	rig.Spawn(t, cmd)
	front := "http://" + addr + "/stile"
	until(t, name+" passes the health check on", func() bool {
		response, err := (&http.Client{Timeout: time.Second}).Get(front + "/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
	return front
}

// The examples in client/http wait for a key that proxies would change in a path, for longer than one request lasts.
// Meanwhile the active node restarts, one caller dies, and one is interrupted.
func TestHTTPRecipesBehindProxies(t *testing.T) {
	t.Parallel()
	for _, name := range append(slices.Sorted(maps.Keys(proxies)), documentedHTTPProxies...) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			recipesBehind(t, name)
		})
	}
}

func recipesBehind(t *testing.T, proxy string) {
	const key = recipeKey
	secret := filepath.Join(t.TempDir(), "secret")
	ok(t, os.WriteFile(secret, []byte("sesame\n"), 0o600))
	c := newCluster(t, 3, false, "--secret-file", secret, "--replication=quorum", "--failback-delay=manual")
	w := c.startWeb(nil)
	w.secret = "sesame"
	front := startProxy(t, proxy, w.urls)
	first, _ := w.insist(t.Context(), 0, "POST", "?lease=60&key="+url.QueryEscape(key), "")

	const dies, interrupted = 0, 2
	var callers [5]*rig.Process
	var printed [5]bytes.Buffer
	for i, language := range []string{"php", "ruby", "ruby", "php", "ruby"} {
		cmd := recipeCommand(t, language, front, key, recipeCase{lease: 30})
		cmd.Stdout = &printed[i]
		callers[i] = rig.Spawn(t, cmd)
		until(t, "it waits", func() bool { return c.status(2).Waiting == i+1 })
	}
	callers[dies].Kill()
	ok(t, callers[interrupted].Cmd.Process.Signal(os.Interrupt))
	until(t, "two callers have left the queue", func() bool { return c.status(2).Waiting <= 3 })

	c.stop(1)
	c.start(1, "--http", strings.TrimPrefix(w.urls[0], "http://"))
	until(t, "the others wait again", func() bool { return c.attached(2)+c.attached(3) >= 3 && c.status(1).Waiting == 3 })
	if a, _ := w.insist(t.Context(), 1, "DELETE", fmt.Sprintf("?token=%d&key=%s", first.Token, url.QueryEscape(key)), ""); a.Status != http.StatusOK {
		t.Errorf("the release: %+v", a)
	}
	want := []string{fmt.Sprint(first.Token)}
	for i, caller := range callers {
		status, err := caller.Wait(rig.Patience)
		ok(t, err)
		if i != dies && i != interrupted {
			want = append(want, strings.TrimSuffix(printed[i].String(), " done"))
			if status != 0 {
				t.Errorf("caller %d ends with status %d: %s", i, status, &printed[i])
			}
		}
	}
	var got []string
	until(t, "the history has the last grant", func() bool {
		got = c.endedGrants(2, key)
		return slices.Contains(got, want[len(want)-1])
	})
	if !slices.Equal(got, want) {
		t.Errorf("the key has had the tokens %v, and the callers have printed %v", got, want)
	}
}

// endedGrants returns the tokens of a key in a node's history, oldest first.
func (c *cluster) endedGrants(id int, key string) (tokens []string) {
	var history struct{ Grants []struct{ Token string } }
	_, body := get(c.t, c.Node(id), "/history?key="+url.QueryEscape(key))
	ok(c.t, json.Unmarshal(body, &history))
	for _, g := range slices.Backward(history.Grants) {
		tokens = append(tokens, g.Token)
	}
	return tokens
}
