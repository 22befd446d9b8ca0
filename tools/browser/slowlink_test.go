package browser

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// TestASlowLink follows a key that passes to its next holder, as a match of a search and as an unfolded key.
func TestASlowLink(t *testing.T) {
	t.Parallel()
	n := startNode(t).Node(1)
	ok(t, n.Start())
	browser := newBrowser(t)
	for _, how := range []string{"search", "unfolded"} {
		t.Run(how, func(t *testing.T) {
			key := "orders/" + how
			first, second := hello(t, n, "first"), hello(t, n, "second")
			token := first.take(key)
			second.await(key)

			link := new(slowLink)
			p := open(t, browser, behind(t, n.Admin, link.pass), lightView())
			p.shows(firstKey, key)
			if how == "search" {
				p.do(enter("#prefix", key))
				p.shows("#keys-note", "1 match")
			} else {
				p.do(click(firstKey))
				p.shows("#list .past", "This node remembers none.")
			}

			first.release(key, token)
			p.shows(firstKey+" .holder", "second")
			// Requests are counted, because a busy machine would stretch any time.
			_, err := rig.Until(patience, "the page looks the key up again within two overviews", func() (bool, error) {
				return link.keptUp.Load(), nil
			})
			ok(t, err)

			link.hangs.Store(true)
			p.shows(firstKey+" .age", "as of ", " s ago")
			if how == "search" {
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

	overviews   atomic.Int32 // since the last look-up of the key
	hasLookedUp atomic.Bool
	keptUp      atomic.Bool
}

func (l *slowLink) pass(_ http.ResponseWriter, r *http.Request) bool {
	route := r.URL.Path
	switch {
	case route == "/overview":
		l.overviews.Add(1)
	case route == "/keys" && r.URL.Query().Has("key"):
		between := l.overviews.Swap(0)
		isRepeat := l.hasLookedUp.Swap(true)
		l.keptUp.CompareAndSwap(false, isRepeat && between <= 2)
	case route != "/keys" && route != "/history":
		return true
	}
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
