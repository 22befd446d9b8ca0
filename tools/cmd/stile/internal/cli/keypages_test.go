package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// pagedNode is an admin server whose listing has fixed pages. The page "broken" fails.
type pagedNode struct {
	pages []string

	mu      sync.Mutex
	out     bytes.Buffer // of the command
	outErr  error
	printed []int // the length of out at each request for a page
}

func (n *pagedNode) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.outErr != nil {
		return 0, n.outErr
	}
	return n.out.Write(b)
}

func (n *pagedNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/status" {
		_, _ = io.WriteString(w, `{"cluster": {"mode": "serve"}}`)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.printed = append(n.printed, n.out.Len())
	i, _ := strconv.Atoi(r.URL.Query().Get("after"))
	if n.pages[i] == "broken" {
		panic(http.ErrAbortHandler)
	}
	next := ""
	if i+1 < len(n.pages) {
		next = strconv.Itoa(i + 1)
	}
	_, _ = fmt.Fprintf(w, `{"node": "n:1", "active": true, "held": 3, "keys": [%s], "next": %q}`, n.pages[i], next)
}

// keys runs stile keys.
func (n *pagedNode) keys(args ...string) (status int, out, said string) {
	server := httptest.NewServer(n)
	defer server.Close()
	var stderr bytes.Buffer
	status = Run(append([]string{"keys", "--admin", server.URL}, args...), Streams{Out: n, Err: &stderr})
	return status, n.out.String(), stderr.String()
}

const (
	longKey   = `{"key": "a/long/key", "token": 1}`
	shortKey  = `{"key": "b", "token": 2}`
	valuedKey = `{"key": "c", "token": 3, "value": "<\u009b>"}`
)

func TestPagesOfKeysAreOneTable(t *testing.T) {
	n := pagedNode{pages: []string{"", longKey, shortKey, valuedKey, ""}}
	status, out, said := n.keys()
	lines := strings.Split(strings.TrimSpace(out), "\n")
	if status != 0 || said != "" || len(lines) != 5 {
		t.Fatalf("%d, %s%s", status, out, said)
	}
	aligned := strings.Index(lines[2], "2") == strings.Index(lines[0], "TOKEN")
	if !aligned || strings.Contains(lines[0], "VALUE") || !strings.HasSuffix(lines[3], "VALUE") {
		t.Errorf("the table is\n%s", out)
	}
	if n.printed[2] == 0 {
		t.Error("nothing was printed before the next page was requested")
	}
}

func TestPagesOfKeysAreTheJSONOfOnePage(t *testing.T) {
	for _, pages := range [][]string{{"", ""}, {longKey, ""}, {"", longKey, shortKey + "," + valuedKey}} {
		var values [2]any
		whole := strings.Trim(strings.Join(pages, ","), ",")
		for i, n := range []*pagedNode{{pages: []string{whole}}, {pages: pages}} {
			status, out, said := n.keys("--json")
			err := json.Unmarshal([]byte(out), &values[i])
			if status != 0 || err != nil || strings.Contains(out, "\u009b") {
				t.Fatalf("%d, %v: %s%s", status, err, out, said)
			}
		}
		if !reflect.DeepEqual(values[0], values[1]) {
			t.Errorf("one page gives %v, and several give %v", values[0], values[1])
		}
	}
	n := pagedNode{pages: []string{longKey, shortKey, valuedKey}}
	_, out, _ := n.keys("--json", "--limit", "2")
	if !strings.Contains(out, `"more": true`) || len(n.printed) != 2 || n.printed[1] == 0 {
		t.Errorf("with a limit, after %v bytes: %s", n.printed, out)
	}
}

func TestAListingThatBreaksOff(t *testing.T) {
	for _, args := range [][]string{nil, {"--json"}} {
		n := pagedNode{pages: []string{longKey, "broken"}}
		status, out, said := n.keys(args...)
		isClear := status == ExitFailure && strings.Contains(said, "broke off after key number 1,")
		if !isClear || !strings.Contains(out, "a/long/key") || json.Valid([]byte(out)) {
			t.Errorf("%v: %d, %s%s", args, status, out, said)
		}
		closed := pagedNode{pages: []string{longKey, shortKey}, outErr: syscall.EPIPE}
		status, _, said = closed.keys(args...)
		if status != 0 || said != "" || len(closed.printed) != 1 {
			t.Errorf("%v into a closed pipe: %d after %d pages, %s", args, status, len(closed.printed), said)
		}
	}
}

func TestALaterPageThatBreaksOffLosesNoEarlierPage(t *testing.T) {
	n := pagedNode{pages: []string{longKey, shortKey, valuedKey, "broken"}}
	status, out, said := n.keys()
	isClear := status == ExitFailure && strings.Contains(said, "broke off after key number 3,")
	if !isClear || !strings.Contains(out, "\nc ") {
		t.Errorf("%d, %s%s", status, out, said)
	}
	if n.printed[3] <= n.printed[1] {
		t.Errorf("the listing has asked for more than one page ahead, after %v bytes", n.printed)
	}
}
