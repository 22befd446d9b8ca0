package admin

import (
	"net"
	"net/http"
	"testing"
	"time"
)

func TestStarting(t *testing.T) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	want := func(path string, status int) {
		t.Helper()
		resp, err := (&http.Client{Timeout: 30 * time.Second}).Get("http://" + l.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		if _ = resp.Body.Close(); resp.StatusCode != status {
			t.Errorf("%s: status %d, want %d", path, resp.StatusCode, status)
		}
	}
	started := Starting(l, nil, false)
	want("/healthz", http.StatusOK)
	want("/readyz", http.StatusServiceUnavailable)
	started()
	next := &http.Server{Handler: http.NotFoundHandler()}
	go func() { _ = next.Serve(l) }()
	t.Cleanup(func() { _ = next.Close() })
	want("/readyz", http.StatusNotFound)
}
