package browser

import (
	"fmt"
	"testing"
)

func TestThePageOffersASoftBreak(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	ok(t, c.Node(1).Start())
	lock := acquire(t, connect(t, c, "worker/1"), `-it's;$(a)\b`)
	p := open(t, newBrowser(t), c.Node(1).Admin, view(1280, 900))
	p.shows("#list li:first-child summary", "held for")
	p.do(click(`#list li:first-child summary`))
	p.shows("#list .detail", fmt.Sprintf(`stile break --soft --token %d -- '-it'\''s;$(a)'\\'b'`, lock.Token()))
	p.shows("#list .detail", "only if its holder is dead", fmt.Sprintf(`stile release --token %d -- '-it'\''s;$(a)'\\'b'`, lock.Token()))
	p.shows("#active-reason", "it is the only node")
	p.shows("#changes", "This node became a candidate")
	p.picture("soft-break")
}
