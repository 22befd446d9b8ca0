package goclient

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/relay"
	"github.com/stile-lock/stile/protocol/testca"
)

const urlSecret = "hunter2hunter2hunter2hunter2"

func inURL(t *testing.T, ca *testca.CA) string {
	text, err := os.ReadFile(ca.File)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	return base64.RawURLEncoding.EncodeToString(block.Bytes)
}

func writePrivate(t *testing.T, name, text string) string {
	err := errors.Join(os.WriteFile(name+".new", []byte(text+"\n"), 0o600), os.Rename(name+".new", name))
	if err != nil {
		t.Fatal(err)
	}
	return name
}

func startSecureNode(t *testing.T, ca *testca.CA, secret string, args ...string) *node {
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	secretFile := writePrivate(t, filepath.Join(t.TempDir(), "secret"), secret)
	return startNode(t, append(args, "--tls-cert", cert, "--tls-key", key, "--secret-file", secretFile)...)
}

func TestURL(t *testing.T) {
	ca, other := testca.New(t, "ours"), testca.New(t, "other")
	server := startSecureNode(t, ca, urlSecret)
	mutual := startSecureNode(t, ca, urlSecret, "--tls-client-ca", ca.File)
	url := func(secret string, n *node, cas string) string {
		return "stiles://" + secret + "@" + n.Addr + "?ca=" + cas
	}
	ours, theirs := inURL(t, ca), inURL(t, other)
	noCredentials := client.Credentials(func(context.Context) (string, *tls.Config, error) { return "", nil, nil })
	for _, test := range []struct {
		name, url string
		option    client.Option
		want      string // in the error; "" if it works
	}{
		{"alone", url(urlSecret, server, ours), client.Name("alone"), ""},
		{"of an operator", url(urlSecret+":admin", server, ours), client.Name("operator"), ""},
		{"a wrong CA", url(urlSecret, server, theirs), client.Name("wrong"), "unknown authority"},
		{"a wrong secret", url("hunter2", server, ours), client.Name("wrong"), "unauthorized"},
		{"the first of two CAs", url(urlSecret, server, ours+","+theirs), client.Name("first"), ""},
		{"the second of two CAs", url(urlSecret, server, theirs+","+ours), client.Name("second"), ""},
		{"TLS stays on", url(urlSecret, server, ours), client.TLS(nil), ""},
		{"TLS stays on with Credentials", url(urlSecret, server, ours), noCredentials, ""},
		{"the option's secret", url("hunter2", server, ours), client.Secret(urlSecret), ""},
		{"the option's CA", url(urlSecret, server, theirs), client.TLS(&tls.Config{RootCAs: ca.Pool}), ""},
		{"only the option's CA", url(urlSecret, server, ours), client.TLS(&tls.Config{RootCAs: other.Pool}), "unknown authority"},
		{"a client's certificate", url(urlSecret, mutual, ours), client.TLS(&tls.Config{Certificates: []tls.Certificate{ca.Pair("client")}}), ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := dial(t, test.url, test.option)
			l, err := c.Acquire(t.Context(), "k", client.Wait(5*time.Second))
			switch {
			case test.want == "" && err == nil:
				release(t, l)
			case test.want == "" || err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hunter2"):
				t.Errorf("the error is %v; want %q", err, test.want)
			}
		})
	}
}

func TestURLWithoutTLSNeedsPlaintext(t *testing.T) {
	n := startNode(t, "--secret-file", writePrivate(t, filepath.Join(t.TempDir(), "secret"), urlSecret))
	toNode := client.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, n.Addr)
	})
	const url = "stile://" + urlSecret + "@lock1.test"
	_, err := dial(t, url, toNode).Acquire(t.Context(), "k")
	if err == nil || !strings.Contains(err.Error(), "not sent beyond loopback") {
		t.Errorf("without Plaintext: %v", err)
	}
	release(t, acquire(t, dial(t, url, toNode, client.Plaintext()), "k"))
}

func TestURLHasALifeline(t *testing.T) {
	ca := testca.New(t, "ours")
	n := startSecureNode(t, ca, urlSecret)
	var log strings.Builder
	warnings := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	c := dial(t, "stiles://"+urlSecret+"@"+n.Addr+"?ca="+inURL(t, ca), client.FreeAfterExit(0), client.Logger(warnings))
	release(t, acquire(t, c, "k"))
	within(t, 10*time.Second, "two connections and a lifeline", func() bool { return n.status(t).Connections == 3 })
	err := c.Close()
	if err != nil || log.Len() > 0 {
		t.Errorf("%v: %s", err, &log)
	}
}

func TestURLFileIsReadForEachConnection(t *testing.T) {
	const nextSecret = urlSecret + "next"
	ca, next := testca.New(t, "ours"), testca.New(t, "next")
	before, after := startSecureNode(t, ca, urlSecret), startSecureNode(t, next, nextSecret)
	front, err := relay.Start(relay.Config{Targets: []string{before.Addr, after.Addr}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(front.Close)
	file := writePrivate(t, filepath.Join(t.TempDir(), "url"), "stiles://"+urlSecret+"@"+front.Addr+"?ca="+inURL(t, ca))
	t.Setenv("STILE_URL_FILE", file)
	c, err := client.DialEnv(t.Context(), client.RetryFor(20*time.Second), client.Logger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	release(t, acquire(t, c, "k"))

	writePrivate(t, file, "stiles://"+nextSecret+"@"+front.Addr+"?ca="+inURL(t, next))
	before.Kill()
	l := acquire(t, c, "k")
	if held := after.status(t).Held; held != 1 {
		t.Errorf("the node with the new secret and CA has %d locks", held)
	}
	release(t, l)
}
