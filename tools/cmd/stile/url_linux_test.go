package main

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/ports"
	"github.com/stile-lock/stile/protocol/testca"
)

// urlNode has TLS, and its admin port is the next port.
type urlNode struct {
	*rig.Single
	ca *testca.CA
}

func startURLNode(t *testing.T, args ...string) *urlNode {
	t.Helper()
	var listen, admin netip.AddrPort
	for try := 0; admin.Port() != listen.Port()+1; try++ {
		addr, err := ports.Addr("127.0.0.1")
		if err != nil || try == 100 {
			t.Fatal("no two ports in a row: ", err)
		}
		t.Cleanup(func() { ports.Free(addr) })
		listen, admin = admin, netip.MustParseAddrPort(addr)
	}
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	args = append(args, "--listen", listen.String(), "--admin", admin.String(), "--tls-cert", cert, "--tls-key", key)
	return &urlNode{rig.Serve(t, rig.Command(stiled, t.TempDir(), args...)), ca}
}

func (n *urlNode) url(t *testing.T, secrets string) string {
	text, err := os.ReadFile(n.ca.File)
	noError(t, err)
	block, _ := pem.Decode(text)
	return "stiles://" + secrets + n.Addr + "?ca=" + base64.RawURLEncoding.EncodeToString(block.Bytes)
}

func TestURLIsAllThatACommandNeeds(t *testing.T) {
	t.Parallel()
	accounts := secretFile(t, "billing: {secret-file: '"+secretFile(t, "hunter2-billing")+"', keys: [billing/]}")
	n := startURLNode(t, "--accounts-file", accounts, "--secret-file", secretFile(t, "hunter2-clients"), "--admin-secret-file", secretFile(t, "hunter2-admin"))
	clients := []string{"STILE_URL=" + n.url(t, "hunter2-clients@")}
	operators := []string{"STILE_URL_FILE=" + secretFile(t, n.url(t, "hunter2-clients:hunter2-admin@"))}
	want := func(env []string, line string, status int, texts ...string) {
		t.Helper()
		r := run(t, env, strings.Fields(line)...)
		r.want(t, status, texts...)
		if strings.Contains(r.stdout+r.stderr, "hunter2") {
			t.Errorf("%s shows the secret: %s%s", line, r.stdout, r.stderr)
		}
	}
	want(clients, "check", 0, n.Addr+", from STILE_URL.", "locks work")
	want(clients, "lock outer -v -- "+stile+" lock inner -- echo nested", 0, "nested")
	want(clients, "bench --duration 50ms --warmup 0s", 0)
	want(operators, "acquire held --lease 5m", 0)
	want(operators, "status", 0, n.Admin, "active", "The certificate of "+n.Addr+" expires on 20")
	want(operators, "keys", 0, "held")
	team := []string{"STILE_URL=" + n.url(t, "hunter2-billing@")}
	want(team, "lock billing/run -- "+stile+" keys", 0, "billing/run")
	want(nil, "holder held --secret-file "+secretFile(t, "hunter2-clients")+" --addrs "+n.url(t, ""), 0)

	want(clients, "status", 125, "use the operators' URL")
	want([]string{"STILE_URL=" + n.url(t, "hunter2@")}, "holder held", 125, "the URL in STILE_URL must have the right one")
	want([]string{"STILE_URL=stiles://hunter2@" + n.Addr}, "check --retry-for 0s", 125, "Does the URL in STILE_URL have the CA")
	want([]string{"STILE_URL=stile://hunter2@" + n.Addr}, "check --retry-for 0s", 125, "a URL that begins with stiles://")
	want([]string{"STILE_URL=stile://hunter2@127.0.0.1:1"}, "status", 122, "127.0.0.1:2", "each host of the URL in STILE_URL at the next port")
	elsewhere, _ := relayTo(t, n.Addr)
	want(clients, "holder held --addrs "+elsewhere, 125, "goes only to the URL's addresses")

	public := secretFile(t, n.url(t, "hunter2-clients@"))
	noError(t, makePublic(t, public))
	want([]string{"STILE_URL_FILE=" + public}, "holder held", 0, "every user of this machine can read", "(STILE_URL_FILE)")
}

func TestWatchdogUsesTheURL(t *testing.T) {
	for _, source := range []string{"variable", "changed file", "removed file"} {
		t.Run(source, func(t *testing.T) {
			nodes := secretFile(t, "old-sesame")
			n := startURLNode(t, "--secret-file", nodes)
			file := secretFile(t, n.url(t, "old-sesame@"))
			env := []string{"STILE_URL=" + n.url(t, "old-sesame@")}
			holders := []string{"STILE_URL_FILE=" + filepath.Base(file)}
			if source == "variable" {
				holders = env
			}
			script, pidFile := jobScript(t, "")
			t.Chdir(filepath.Dir(file))
			p := begin(t, holders, "lock", "k", "--lease", "1h", "--", "sh", script)
			job := awaitJob(t, pidFile)
			arguments, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", guardOf(t, p.cmd.Process.Pid)))
			noError(t, err)
			if strings.Contains(string(arguments), "sesame") {
				t.Errorf("the watchdog's arguments have the secret")
			}
			noError(t, os.Remove(file))
			if source == "changed file" {
				env = []string{"STILE_URL=" + n.url(t, "new-sesame@")}
				noError(t, os.WriteFile(file, []byte(n.url(t, "new-sesame@")), 0o600))
				noError(t, os.WriteFile(nodes, []byte("new-sesame"), 0o600))
				signalTo(t, n.Cmd.Process.Pid, syscall.SIGHUP)
				within(t, 30*time.Second, "the node has the new secret", func() bool { return run(t, env, "holder", "k").status == 0 })
			}
			noError(t, p.cmd.Process.Kill())
			wantPassedOn(t, env, job, "k")
		})
	}
}
