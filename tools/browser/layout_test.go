package browser

import "testing"

func (b busy) firstKeyIsOnTheFirstScreen(t *testing.T) {
	p := b.look(t, b.Node(1).Admin, "")
	p.shows(firstKey, "stock/")
	waitFor(p, onScreen(firstKey))
	p.do(view(360, 740))
	waitFor(p, onScreen(firstKey))
}
