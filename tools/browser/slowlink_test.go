package browser

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestASlowLink follows a key that passes to its next holder, as a match of a search and as an unfolded key.
func TestASlowLink(t *testing.T) {
	t.Parallel()
	n := startNode(t).Node(1)
	ok(t, n.Start())
	browser := newBrowser(t)
	for _, view := range []string{"search", "unfolded"} {
		t.Run(view, func(t *testing.T) {
			key := "orders/" + view
			first, second := hello(t, n, "first"), hello(t, n, "second")
			token := first.take(key)
			second.await(key)

			link := new(slowLink)
			p := open(t, browser, behind(t, n.Admin, link.pass), lightView())
			row := firstKey
			p.shows(row, key)
			if view == "search" {
				p.do(enter("#prefix", key))
				p.shows("#keys-note", "1 match")
			} else {
				p.do(click(row))
				p.shows("#list .past", "This node remembers none.")
			}

			// Requests are counted, because a busy machine would stretch any time. The page must look the key
			// up again with the first overview that it gets after an answer, or with the one that was on its way.
			first.release(key, token)
			p.shows(row+" .holder", "second")
			gap := link.longestGap()
			if gap > 2 {
				t.Errorf("the page requested %d overviews between two requests for keys", gap)
			}

			link.hangs.Store(true)
			p.shows(row+" .age", "as of ", " s ago")
			if view == "search" {
				p.shows("#keys-note", "as of ")
			}
			p.shows("#feed", "Live")
			link.hangs.Store(false)
			waitFor(p, `!document.querySelector('#list').innerText.includes('as of')`)
			p.close()
		})
	}
}

// slowLink delays the page's requests to the admin API.
type slowLink struct {
	hangs atomic.Bool // requests for keys get no answer while it is true

	mu     sync.Mutex
	routes string // a letter for each request: o for an overview, k for keys
}

func (l *slowLink) pass(_ http.ResponseWriter, r *http.Request) bool {
	route := r.URL.Path
	if route != "/overview" && route != "/keys" && route != "/history" {
		return true
	}
	l.mu.Lock()
	l.routes += map[string]string{"/overview": "o", "/keys": "k"}[route]
	l.mu.Unlock()
	for {
		select {
		case <-r.Context().Done():
			return false
		case <-time.After(300 * time.Millisecond):
		}
		if route != "/keys" || !l.hangs.Load() {
			return true
		}
	}
}

// longestGap returns the most overviews that were requested between two requests for keys.
func (l *slowLink) longestGap() (longest int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for gap := range strings.SplitSeq(strings.Trim(l.routes, "o"), "k") {
		longest = max(longest, len(gap))
	}
	return longest
}
