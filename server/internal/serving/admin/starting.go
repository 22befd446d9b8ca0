package admin

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/stile-lock/stile/server/internal/system/proxyproto"
)

// Starting answers on the listener while the node reads its state directory: a supervisor would end a
// process that leaves /healthz unanswered. Everything else gets 503. The listener is free for Serve when
// the returned function has returned.
func Starting(l *net.TCPListener, tlsConfig *tls.Config, proxyProtocol bool) (started func()) {
	var accepts net.Listener = keptOpen{l}
	if proxyProtocol {
		accepts = proxyproto.Skip(accepts)
	}
	patience := proxyproto.Patience(proxyProtocol, 5*time.Second)
	srv := &http.Server{
		ReadHeaderTimeout: patience, MaxHeaderBytes: 16 << 10, ErrorLog: log.New(io.Discard, "", 0),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/healthz" {
				http.Error(w, "not ready: the node is starting and reading its state directory", http.StatusServiceUnavailable)
				return
			}
			_, _ = io.WriteString(w, "ok\n")
		}),
	}
	srv.SetKeepAlivesEnabled(false)
	if tlsConfig != nil && !onLoopback(l.Addr()) {
		accepts = tls.NewListener(accepts, tlsConfig)
	}
	ended := make(chan struct{})
	// Most starts take less. Their first requests wait for the real answers.
	late := time.AfterFunc(250*time.Millisecond, func() {
		defer close(ended)
		_ = srv.Serve(accepts) // until the deadline below
	})
	return func() {
		if late.Stop() {
			return
		}
		_ = l.SetDeadline(time.Now())
		<-ended
		_ = l.SetDeadline(time.Time{})
	}
}

// keptOpen is a listener that stays open when its server ends, which it does at a deadline.
type keptOpen struct{ net.Listener }

func (keptOpen) Close() error { return nil }

func (b keptOpen) Accept() (net.Conn, error) {
	c, err := b.Listener.Accept()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, net.ErrClosed
	}
	return c, err
}
