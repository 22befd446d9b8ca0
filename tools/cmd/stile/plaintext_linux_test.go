package main

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stile-lock/stile/conformance/need"
)

// farIP is an address beyond loopback in the namespace of inNamespace.
const farIP = "192.0.2.7"

// inNamespace reports whether the test has a network namespace of its own. If not, it runs the test again in one.
func inNamespace(t *testing.T) bool {
	t.Helper()
	if os.Getenv(builtIn) != "" {
		return true
	}
	const setUp = `PATH=$PATH:/usr/sbin:/sbin; ip link set lo up && ip address add ` + farIP + ` dev lo && exec "$@"`
	inside := func(args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "unshare", append([]string{"--map-root-user", "--net", "sh", "-c", setUp, "sh"}, args...)...)
	}
	said, err := inside("true").CombinedOutput()
	if err != nil {
		need.SkipOrFail(t, "this test needs user namespaces, unshare and ip: ", string(said), err)
	}
	again := inside(os.Args[0], "-test.v", "-test.timeout=3m", "-test.run=^"+t.Name()+"$")
	again.Env = append(os.Environ(), builtIn+"="+filepath.Dir(stiled))
	said, err = again.CombinedOutput()
	if err != nil || !strings.Contains(string(said), "--- PASS: "+t.Name()) {
		t.Errorf("%v:\n%s", err, said)
	}
	return false
}

// beyondLoopback returns an address that leads to target, and counts its connections.
func beyondLoopback(t *testing.T, target string, connections *atomic.Int32) string {
	t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(farIP, "0"))
	noError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			connections.Add(1)
			go passOn(in, target)
		}
	}()
	return listener.Addr().String()
}

func passOn(in net.Conn, target string) {
	defer func() { _ = in.Close() }()
	out, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(out, in)
		_ = out.Close()
	}()
	_, _ = io.Copy(in, out)
}

func TestTheSecretLeavesLoopbackOnlyWithPlaintext(t *testing.T) {
	t.Parallel()
	if !inNamespace(t) {
		return
	}
	secret := secretFile(t, "sesame")
	n := startNode(t, "--secret-file", secret)
	var connections atomic.Int32
	far := &node{addr: beyondLoopback(t, n.addr, &connections), admin: beyondLoopback(t, n.admin, &connections)}
	env := append(far.env(), "STILE_SECRET_FILE="+secret)
	commands := [][]string{
		{"lock", "k", "--", "true"},
		{"check"},
		{"status"},
		{"keys", "--admin", "http://" + far.admin},
		{"bench", "--duration=10ms", "--warm-up=0s"},
		{"bench", "--duration=10ms", "--warm-up=0s", "--driver=raw"},
	}
	for _, command := range append(commands, []string{"lead", "k", "--", "true"}, []string{"acquire", "k", "--no-wait"}) {
		run(t, env, command...).want(t, 125, "not sent beyond loopback without TLS", "--plaintext")
	}
	run(t, env, "lock", "k", "--addrs", far.addr+","+n.addr, "--", "true").want(t, 0, "warning: "+far.addr+" is skipped")
	run(t, env, "once", "job", "--every", "1h", "--addrs", far.addr+","+n.addr, "--", "true").want(t, 0, "warning: "+far.addr+" is skipped")
	if connections.Load() > 0 {
		t.Errorf("%d connections without --plaintext", connections.Load())
	}
	for _, command := range commands {
		run(t, append(env, "STILE_PLAINTEXT=yes"), command...).want(t, 0)
	}

	script, pidFile := jobScript(t, "")
	p := begin(t, env, "lock", "k", "--plaintext", "--lease", "1h", "--", "sh", script)
	job := awaitJob(t, pidFile)
	noError(t, p.cmd.Process.Kill())
	wantPassedOn(t, append(env, "STILE_PLAINTEXT=1"), job, "k") // by the watchdog
}
