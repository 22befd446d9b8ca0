package browser

import (
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Between two overviews, the node loses a peer and changes its role.
func (b busy) changesAreInOrder(t *testing.T) {
	var changed atomic.Bool
	changedAt := sync.OnceValue(time.Now)
	proxy := behind(t, b.Node(1).Admin, func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/overview" || !changed.Load() {
			return true
		}
		at := changedAt()
		answerEdited(w, r, b.Node(1), func(overview map[string]any) {
			overview["time"] = time.Now().Add(time.Second)
			overview["changes"] = []any{map[string]any{"time": at, "kind": "role", "role": "standby", "reason": "a test"}}
			cluster, _ := overview["cluster"].(map[string]any)
			peers, _ := cluster["peers"].([]any)
			peer, _ := peers[0].(map[string]any)
			peer["reachable"] = false
		})
		return false
	})
	p := b.look(t, proxy, "")
	p.shows("#changes", "This node became active")
	changed.Store(true)
	p.shows("#changes", "This node became standby", "is unreachable")
	times := eval[[]float64](p, `[...document.querySelectorAll('#changes time')].map(e => Date.parse(e.dateTime)).reverse()`)
	if !slices.IsSorted(times) {
		t.Errorf("the times of the changes are out of order:\n%s", p.text("#changes li"))
	}
}

// A search hangs at the old active node, while the overview comes from the new one.
func (b busy) searchFollowsAFailover(t *testing.T) {
	var hasHung atomic.Bool
	proxy := behind(t, b.Node(1).Admin, func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Path == "/keys" && !hasHung.Swap(true):
			<-r.Context().Done()
		case r.URL.Path == "/overview" && hasHung.Load():
			answerEdited(w, r, b.Node(1), func(overview map[string]any) { overview["node"] = b.Node(2).Advertise })
		default:
			return true
		}
		return false
	})
	p := b.look(t, proxy, "?order=key&prefix=stock/1234")
	waitFor(p, `/importer|failed/.test(document.querySelector('#keys').innerText)`)
	p.lacks("#keys", "failed")
}

// The active node hangs, so its connections stay open.
func (b busy) oldDataIsNotGreen(t *testing.T) {
	paused := b.look(t, b.Node(1).Admin, "")
	paused.bannerIs(green)
	paused.do(click("#pause"))
	paused.shows("#feed", "Paused")
	paused.bannerTellsOfThePast()

	direct := b.look(t, b.Node(1).Admin, "")
	forwarded := b.look(t, b.Node(3).Admin, "?node=active&order=key&prefix=stock/1234")
	direct.bannerIs(green)
	forwarded.shows(firstKey, "stock/1234")
	b.Node(1).Pause()
	defer b.Node(1).Resume()
	// An answer may still be on its way, so the banner is read together with the state of the feed.
	waitFor(direct, `document.body.dataset.state !== 'live' &&
		(window.banner = getComputedStyle(document.querySelector('#active')).backgroundColor) !== ''`)
	if eval[string](direct, `window.banner`) == green {
		t.Errorf("the banner is green, although the feed says: %s", direct.text("#feed"))
	}
	direct.shows("#active h2", "was active")
	waitFor(direct, `!document.title.startsWith('active')`)

	forwarded.shows("#active h2", "Node 1, "+b.Node(2).Advertise+", is active")
	forwarded.shows("#node", b.Node(2).Advertise)
	forwarded.shows(firstKey, "stock/1234", "importer")
}

func (p *tab) bannerTellsOfThePast() {
	p.t.Helper()
	if eval[string](p, `getComputedStyle(document.querySelector('#active')).backgroundColor`) == green {
		p.t.Errorf("the banner is green, although the feed says: %s", p.text("#feed"))
	}
	p.lacks("#active h2", "is active")
}
