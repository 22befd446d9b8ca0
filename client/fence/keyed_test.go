package fence_test

import (
	"errors"
	"testing"

	"github.com/stile-lock/stile/client/fence"
	"github.com/stile-lock/stile/client/fence/fencehttp"
)

// message has only Key and Token.
type message struct{ token uint64 }

func (message) Key() string     { return "k" }
func (m message) Token() uint64 { return m.token }

func TestKeyedIsALock(t *testing.T) {
	g, ctx := new(fence.Guard), t.Context()
	if err := g.Do(ctx, message{7}, func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if err := g.Check(ctx, message{6}); !errors.Is(err, fence.ErrStale) {
		t.Errorf("the token was not remembered: %v", err)
	}
	if text := fence.FormatGrant(message{7}); text != "7 k" {
		t.Errorf("formatted as %q", text)
	}
	if got, ok := fencehttp.FromContext(fencehttp.WithGrant(ctx, message{7})); !ok || got != fence.NewGrant("k", 7) {
		t.Errorf("the context carries %v", got)
	}
	for _, none := range []fence.Keyed{nil, (*message)(nil), message{0}} {
		if !errors.Is(g.Check(ctx, none), fence.ErrInvalid) || !errors.Is(fence.Validate(fence.GrantOf(none)), fence.ErrInvalid) {
			t.Errorf("%#v is valid", none)
		}
	}
}
