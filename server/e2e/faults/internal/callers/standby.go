package callers

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// These calls go to one chosen node, to see what it does for the callers that a load balancer sends there.

// refusesWithin is less than the time for which a polling waiter keeps its place (docs/http.md).
const refusesWithin = 2 * time.Second

// CheckReadiness compares /readyz of a node's HTTP port with what a request gets there. The node is counted from 0.
func (h *HTTP) CheckReadiness(ctx context.Context, node int) {
	began := time.Now()
	readyBefore := h.ready(ctx, node)
	r, err := h.exchangeWith(ctx, node, http.MethodGet, "locks?key="+*h.canary.Load(), cryptorand.Text())
	took := time.Since(r.sent)
	switch {
	case err == nil && r.status == http.StatusOK:
	case readyBefore && h.ready(ctx, node):
		h.Record.Report(judge.ReadyButFails, HTTPCaller, began, "node %d gave the status %d after %v (error: %v)", node+1, r.status, took, err)
	case !readyBefore && took > refusesWithin:
		h.Record.Report(judge.SlowRefusal, HTTPCaller, began, "node %d gave the status %d after %v (error: %v)", node+1, r.status, took, err)
	}
}

func (h *HTTP) ready(ctx context.Context, node int) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, h.url(node, "/readyz"), nil)
	if err != nil {
		return false
	}
	reply, err := h.client.Do(request)
	if err != nil {
		return false
	}
	_ = reply.Body.Close() // only the status counts
	return reply.StatusCode == http.StatusOK
}

// CallOnce opens a connection, asks who holds the canary, and closes the connection, as a short-lived client does.
func (t *Target) CallOnce(addr string) error {
	conn, err := t.dialWire(addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	text, err := conn.Ask(silentAfter, "W %s", *t.canary.Load())
	a := answer{fields: strings.Fields(text)}
	if err == nil && !a.is("W") && !a.refused("not-held") {
		return fmt.Errorf("%s answers %q", addr, text)
	}
	return err
}
