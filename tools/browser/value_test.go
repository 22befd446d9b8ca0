package browser

import (
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

func TestAValueStaysText(t *testing.T) {
	t.Parallel()
	n := startNode(t).Node(1)
	ok(t, n.Start())
	conn, err := rig.Dial(n.Advertise)
	ok(t, err)
	defer func() { _ = conn.Close() }()
	_, err = conn.Ask(rig.Patience, "A leader 0 600 =<b>ann</b>~`at~J10.0.0.7")
	ok(t, err)
	p := open(t, newBrowser(t), n.Admin, view(1280, 900))
	p.shows("#list li:first-child summary", "leader")
	p.do(click("#list li:first-child summary"))
	p.shows("#list li:first-child dl", "Value", "<b>ann</b> atU+000A10.0.0.7")
}
