package browser

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

const firstKey = "#list > li:first-child summary"

func (b busy) keyWithoutWaitersIsFound(t *testing.T) {
	p := b.look(t, b.Node(1).Admin, "")
	p.shows("#feed", "Live")
	p.do(enter("#prefix", "stock/1234"))
	p.shows("#list > li:only-child summary", "stock/1234", "no waiters", "importer")
	p.do(enter("#prefix", "stock/177"))
	p.shows("#list .key", "stock/1770", "stock/1779")
	p.do(enter("#prefix", "stock/9"))
	p.shows("#empty", "No key with this prefix is held.")
}

func (b busy) longPasteIsNoKey(t *testing.T) {
	p := b.look(t, b.Node(1).Admin, "?prefix="+strings.Repeat("x", 256))
	p.shows("#filter-error", "A key has at most 255 bytes")
}

// The key is behind 60 older keys that begin with its name, and one of those has a queue.
func (b busy) namedKeyComesFirst(t *testing.T) {
	holder := hello(t, b.Node(1), "holder")
	for i := range 60 {
		holder.take("user/7" + thousands(i))
	}
	hello(t, b.Node(1), "waiter").await("user/759")
	holder.take("user/7")
	p := b.look(t, b.Node(1).Admin, "?prefix=user/7")
	p.shows("#list summary .key", "user/7\nuser/759\nuser/70\n")
	p.do(click("input[value=longest]"))
	p.shows("#list summary .key", "user/7\nuser/70\nuser/71\n")
}

// A node with a large table answers a search by prefix only after a scan.
func (b busy) namedKeyNeedsNoScan(t *testing.T) {
	scanning := behind(t, b.Node(1).Admin, func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/keys" || r.URL.Query().Has("key") {
			return true
		}
		if r.Header.Get("Prefer") != "wait=0" {
			t.Errorf("%s would wait for the scan", r.URL)
		}
		answerEdited(w, r, b.Node(1), func(answer map[string]any) {
			answer["keys"] = []any{}
			answer["scan_pending"] = true
		})
		return false
	})
	p := b.look(t, scanning, "?prefix=stock/1234")
	p.shows(firstKey, "stock/1234", "importer")
	p.shows("#keys-note", "still searching")
}

func (b busy) matchesAreCounted(t *testing.T) {
	p := b.look(t, b.Node(1).Admin, "?order=longest&prefix=stock/00")
	p.shows("#keys-note", ": 50 matches shown, there are more")
	p.do(enter("#prefix", "stock/001"))
	p.shows("#keys-note", ": 10 matches")
	p.lacks("#keys-note", "more")
}

func (b busy) laterPageTellsOfMore(t *testing.T) {
	p := b.look(t, b.Node(1).Admin, "?order=key&prefix=stock/0")
	p.shows("#keys-note", ": 50 matches shown, there are more")
	p.do(click("#next"))
	p.shows("#keys-note", ": 50 further matches shown, there are more")
}

// The header tells the age of the overview, so the matches must be requested as often as the overview.
func (b busy) searchIsAsLiveAsTheHeader(t *testing.T) {
	var overviews atomic.Int32 // since the last search
	var keepsUp atomic.Bool
	var hasSearched atomic.Bool
	counting := behind(t, b.Node(1).Admin, func(_ http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Path == "/overview":
			overviews.Add(1)
		case r.URL.Path == "/keys" && r.URL.Query().Has("prefix"):
			between := overviews.Swap(0)
			isRepeat := hasSearched.Swap(true)
			keepsUp.CompareAndSwap(false, isRepeat && between == 1)
		}
		return true
	})
	b.look(t, counting, "?order=key&prefix=stock/001")
	_, err := rig.Until(patience, "two overviews in a row lead to a search", func() (bool, error) { return keepsUp.Load(), nil })
	ok(t, err)
}

func (b busy) failedSearchSaysSo(t *testing.T) {
	var works atomic.Bool
	broken := behind(t, b.Node(1).Admin, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/keys" && !works.Load() {
			panic(http.ErrAbortHandler)
		}
		return true
	})
	p := b.look(t, broken, "?order=key&prefix=stock/1234")
	p.shows("#filter-error", "The search failed: the node is unreachable.")
	p.lacks("#keys", "Searching")
	works.Store(true)
	p.shows(firstKey, "stock/1234")
	p.lacks("#keys", "failed")
}

func (b busy) nextPageBeginsAtItsTop(t *testing.T) {
	// The history below the keys gives the browser something to keep in view while the list is empty.
	earlier := hello(t, b.Node(1), "earlier")
	for i := range 20 {
		key := "stock/00-" + thousands(i)
		earlier.release(key, earlier.take(key))
	}
	p := b.look(t, b.Node(1).Admin, "?order=key&prefix=stock/00")
	p.shows(firstKey, "stock/0000")
	p.shows("#ended", "earlier")
	// Each button leads to a page on which that button has nothing more to do.
	for _, turn := range []struct{ button, first string }{{"next", "stock/0050"}, {"first", "stock/0000"}} {
		eval[bool](p, `document.querySelector('#list > li:last-child').scrollIntoView(), true`)
		p.do(chromedp.Focus(chromedp.CSS("#"+turn.button)), chromedp.KeyEvent(kb.Enter))
		p.shows(firstKey, turn.first)
		if !eval[bool](p, onScreen(firstKey)) {
			t.Errorf("after %s, the first key is not on the screen", turn.button)
		}
		focus := eval[string](p, `document.activeElement.id`)
		if focus != turn.button || !eval[bool](p, onScreen("#"+turn.button)) {
			t.Errorf("after %s, the focus is at %q, or not on the screen", turn.button, focus)
		}
	}
}

func (b busy) addressKeepsNodeAndSearch(t *testing.T) {
	active, standby := b.Node(1), b.Node(3)
	p := b.look(t, standby.Admin, "?node=active")
	p.shows("#node", active.Advertise)
	p.do(enter("#prefix", "stock/1234"))
	waitFor(p, `location.search === '?node=active&prefix=stock%2F1234'`)
	p.do(chromedp.Reload())
	p.shows("#node", active.Advertise)
	p.shows(firstKey, "stock/1234")

	p.do(click("#other-view"))
	p.shows("#node", standby.Advertise)
	waitFor(p, `location.search === '?prefix=stock%2F1234'`)
	waitFor(p, `document.querySelector('#other-view').search === '?node=active&prefix=stock%2F1234'`)
	p.do(click("#other-view"))
	p.shows("#node", active.Advertise)
	waitFor(p, `location.search === '?node=active&prefix=stock%2F1234'`)
	p.shows(firstKey, "stock/1234")
}

// The link that skips to the keys makes an entry in the browser's history, so Back stays on the page.
func (b busy) searchFollowsBackAndForward(t *testing.T) {
	const form = `[document.querySelector('#prefix').value, document.querySelector('[name=order]:checked').value].join()`
	p := b.look(t, b.Node(1).Admin, "?prefix=stock/1111")
	p.shows(firstKey, "stock/1111")
	p.do(chromedp.KeyEvent(kb.Tab + kb.Enter))
	waitFor(p, `location.hash === '#keys'`)
	p.do(click("input[value=key]"), enter("#prefix", "stock/1222"))
	p.shows(firstKey, "stock/1222")

	eval[bool](p, `history.back(), true`)
	p.shows(firstKey, "stock/1111")
	waitFor(p, form+` === 'stock/1111,busiest'`)
	eval[bool](p, `history.forward(), true`)
	p.shows(firstKey, "stock/1222")
	waitFor(p, form+` === 'stock/1222,key'`)
}
