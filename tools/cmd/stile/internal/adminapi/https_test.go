package adminapi

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPrefersHTTPSReachesBothKindsOfLoopbackServer(t *testing.T) {
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) })
	plain, secure := httptest.NewServer(echo), httptest.NewTLSServer(echo)
	defer plain.Close()
	defer secure.Close()
	pool := x509.NewCertPool()
	pool.AddCert(secure.Certificate())
	c := &Client{TLS: &tls.Config{RootCAs: pool}, PrefersHTTPS: true}
	for _, server := range []*httptest.Server{plain, secure} {
		var got int
		err := c.do(t.Context(), http.MethodPost, server.Listener.Addr().String(), "/", []byte("7"), &got)
		if err != nil || got != 7 {
			t.Errorf("%s: %d, %v", server.URL, got, err)
		}
	}
	if c.mayUseHTTP("10.0.0.1:5626") || c.mayUseHTTP("https://127.0.0.1:5626") {
		t.Error("HTTP may replace HTTPS beyond loopback, or where the user has written https://")
	}
}
