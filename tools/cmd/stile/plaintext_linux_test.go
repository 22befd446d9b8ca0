package main

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
)

// ownIP returns an address of this machine that is not loopback.
func ownIP(t *testing.T) string {
	t.Helper()
	addrs, err := net.InterfaceAddrs()
	noError(t, err)
	for _, addr := range addrs {
		network, isIP := addr.(*net.IPNet)
		if isIP && network.IP.IsGlobalUnicast() {
			return network.IP.String()
		}
	}
	t.Fatal("this test needs a network interface with an address beyond loopback")
	return ""
}

// beyondLoopback returns an address of this machine that leads to target, and counts its connections.
func beyondLoopback(t *testing.T, target string, connections *atomic.Int32) string {
	t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(ownIP(t), "0"))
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
