package adminapi

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestClientPortBehindAProxyThatEndsTLS(t *testing.T) {
	for answer, want := range map[string]bool{"E ? ? bad-request\n": true, "-ERR unknown command\r\n": false} {
		proxy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err == nil {
				_, _ = io.WriteString(conn, answer)
				_ = conn.Close()
			}
		}))
		c := &Client{TLS: proxy.Client().Transport.(*http.Transport).TLSClientConfig}
		_, err := c.Status(t.Context(), proxy.URL)
		proxy.Close()
		if err == nil || errors.Is(err, ErrClientPort) != want {
			t.Errorf("%q gives %v", answer, err)
		}
	}
}
