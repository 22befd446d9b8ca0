package browser

import "testing"

func (b busy) firstKeyIsOnTheFirstScreen(t *testing.T) {
	p := b.look(t, b.Node(1).Admin, "")
	p.shows(firstKey, "stock/")
	for name, screen := range map[string]action{"laptop": view(1280, 800), "phone": view(360, 740)} {
		p.do(screen)
		if !eval[bool](p, onScreen(firstKey)) {
			t.Errorf("on a %s, the first key is not on the screen", name)
		}
	}
}
