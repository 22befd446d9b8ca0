package callers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// softBreak lets a holder work on after a soft break, while a rival waits (SPEC.md 7.6).
func (s *Stuck) softBreak(ctx context.Context, _ *rand.Rand) bool {
	g := &judge.Grant{Caller: StuckCaller, Key: s.unique("new/soft"), SoftlyBroken: true}
	lock, err := s.acquire(ctx, g, wait)
	if err != nil {
		return false
	}
	confirmed := slices.ContainsFunc(s.Nodes, func(n Node) bool { return breakSoftly(ctx, n, g) })
	s.rivalGets(ctx, g.Key, soon/2)
	err = lock.Keep(ctx, onceLease)
	if confirmed && err == nil {
		s.Record.Report(judge.BrokenRenewed, StuckCaller, g.Asked, "%v", g)
	}
	s.rivalGets(ctx, g.Key, briefly)
	g.ReleaseSent = time.Now()
	_ = lock.Release(ctx) // it reports the loss, and is still sent (SPEC.md 13.28)
	return s.rivalGets(ctx, g.Key, soon) && confirmed
}

var adminClient = http.Client{Timeout: wait, Transport: &http.Transport{DisableKeepAlives: true}}

// breakSoftly reports whether the node has confirmed the break.
func breakSoftly(ctx context.Context, n Node, g *judge.Grant) bool {
	body := strings.NewReader(fmt.Sprintf(`{"key":%q,"token":%d}`, g.Key, g.Token))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.Admin+"/soft-break", body)
	if err != nil {
		return false
	}
	request.Header.Set("Authorization", "Bearer "+Secret("admin"))
	response, err := adminClient.Do(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusOK
}
