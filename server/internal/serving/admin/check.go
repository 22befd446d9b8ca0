package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// checkTimeout bounds Check: the kernel accepts connections for a stopped process,
// which then never responds.
const checkTimeout = 3 * time.Second

// Check sends one of the requests that need no secret (healthz, readyz or active) to
// the admin server that listens on this machine. It returns the text of a response
// with status 200; that of any other response is the error. Secure is whether the
// server is known to have a TLS configuration: a container's health check does not
// see the flags of its node, so Check also finds that out by itself.
func Check(listen string, secure bool, path string) (text string, err error) {
	if listen == "" {
		return "", errors.New("--admin is off, so there is no server to check: turn this check off too")
	}
	addr, err := net.ResolveTCPAddr("tcp", listen)
	if err != nil {
		return "", fmt.Errorf("--admin: %w", err)
	}
	scheme := "http"
	if secure && !onLoopback(addr) {
		scheme = "https"
	}
	client := http.Client{Timeout: checkTimeout, Transport: &http.Transport{
		// An address without a host, like :5626, means this machine.
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr.String())
		},
		// The certificate need not be valid for localhost. The request has no secret.
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DisableKeepAlives: true,
	}}
	resp, err := client.Get(scheme + "://localhost/" + path)
	// No probe has this status. It is the answer of an HTTPS server to plain HTTP.
	needsTLS := err == nil && scheme == "http" && resp.StatusCode == http.StatusBadRequest
	if needsTLS {
		_ = resp.Body.Close()
		resp, err = client.Get("https://localhost/" + path)
	}
	if err != nil {
		var timeout net.Error
		if errors.As(err, &timeout) && timeout.Timeout() {
			return "", fmt.Errorf("the admin server at %s did not answer within %v", listen, checkTimeout)
		}
		return "", fmt.Errorf("the admin server is unreachable: %w", errors.Unwrap(err))
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	if err != nil {
		return "", fmt.Errorf("the admin server at %s closed the connection during its response: %w", listen, err)
	}
	if text = strings.TrimSpace(string(body)); resp.StatusCode != http.StatusOK {
		return "", errors.New(text)
	}
	return text, nil
}
