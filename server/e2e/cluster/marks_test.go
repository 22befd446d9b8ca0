package cluster

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

const (
	adminSecret = "the-secret-of-the-admin"
	// markedTie begins the nonces of the keys "tied" and "untied" (SPEC.md 4.10).
	markedTie = "exit-of-a-stored-lock"
)

// markGrants acquires the keys "tied", "untied" and "broken", and gives the grants the marks of cluster
// version 4. It returns the token of "broken". Node 1 must be active, and have adminSecret.
func (c *cluster) markGrants() uint64 {
	t := c.t
	t.Helper()
	conn := c.dial(1)
	answers(t, conn, "A tied 0 3600 "+markedTie+"1", "A ")
	_, untied, _ := rig.Granted(answers(t, conn, "A untied 0 3600 "+markedTie+"2", "A "))
	answers(t, conn, fmt.Sprint("U untied ", untied), "U ")
	_, broken, _ := rig.Granted(answers(t, conn, "A broken 0 3600", "A "))

	body := strings.NewReader(fmt.Sprintf(`{"key":"broken","token":%d}`, broken))
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Node(1).Admin+"/soft-break", body)
	ok(t, err)
	request.Header.Set("Authorization", "Bearer "+adminSecret)
	response, err := (&http.Client{Timeout: rig.Patience}).Do(request)
	ok(t, err)
	ok(t, response.Body.Close())
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the soft break: %s", response.Status)
	}
	return broken
}

// wantMarks checks that the grants of markGrants still have their marks (SPEC.md 4.10, 4.11 and 7.6).
// It ends the grants of "broken" and "tied".
func wantMarks(t *testing.T, dial func() *rig.Conn, broken uint64) {
	t.Helper()
	conn := dial()
	answers(t, conn, fmt.Sprintf("K broken %d 600", broken), "E K broken not-held")
	answers(t, conn, fmt.Sprint("R broken ", broken), "R ")
	if runtime.GOOS != "linux" {
		t.Log("the ties are not checked: the tests of lifelines need Linux")
		return
	}
	lifeline := dial()
	addr := lifeline.LocalAddr()
	answers(t, lifeline, fmt.Sprintf("X %s %s 0", addr, markedTie), fmt.Sprintf("X %s direct", addr))
	ok(t, lifeline.Close())
	answers(t, conn, "A tied 0 1", "A ") // so the node has acted on the close
	answers(t, conn, "A untied 0.1 1", "T ")
}
