package browser

import (
	"fmt"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

func TestThePageShowsTheModeAndWholePodNames(t *testing.T) {
	t.Parallel()
	n := startNode(t).Node(1)
	ok(t, n.Start())
	var names []string
	for i, pod := range []string{"x7k2p", "9qj4d", "m5wzt"} {
		names = append(names, "python@billing-invoice-worker-7d9f8c6b54-"+pod+":1")
		conn, err := rig.Dial(n.Advertise)
		ok(t, err)
		defer func() { _ = conn.Close() }()
		_, err = conn.Ask(rig.Patience, "H 1 %s\nA invoices 0 600", names[i])
		ok(t, err)
	}
	browser := newBrowser(t)
	for _, width := range []int64{1280, 360} {
		p := open(t, browser, n.Admin, view(width, 900))
		p.shows("#nodes-note", "replication mode sync")
		p.shows("#list .chip", names...)
		cut := eval[[]string](p, `[...document.querySelectorAll('.chip')].
			filter(e => e.scrollWidth > e.clientWidth || e.getBoundingClientRect().right > innerWidth).map(e => e.textContent)`)
		if len(cut) > 0 {
			t.Errorf("at a width of %d these names are cut: %q", width, cut)
		}
		p.picture(fmt.Sprint("pods-", width))
	}
}
