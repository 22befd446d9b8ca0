package fence_test

import (
	"errors"
	"testing"
	"unsafe"

	"github.com/stile-lock/stile/client/fence"
	"github.com/stile-lock/stile/client/fence/fenceredis"
)

// lend returns a string whose bytes can be overwritten, as those of the web framework Fiber are after a request.
func lend(text string) (lent string, overwrite func()) {
	buffer := []byte(text)
	return unsafe.String(&buffer[0], len(buffer)), func() { clear(buffer) }
}

type request struct {
	key   string
	token uint64
}

func (r request) Key() string   { return r.key }
func (r request) Token() uint64 { return r.token }
func (request) Shared() bool    { return false }

func TestGuardOutlivesTheMemoryOfAKey(t *testing.T) {
	var g fence.Guard
	for _, token := range []uint64{7, 6} {
		key, overwrite := lend("k")
		err := g.Check(t.Context(), request{key, token})
		overwrite()
		stale, isStale := errors.AsType[*fence.StaleError](err)
		if isStale != (token == 6) || isStale && stale.Key != "k" {
			t.Errorf("token %d: %v", token, err)
		}
	}
}

func TestGrantsOutliveTheMemoryOfTheirKey(t *testing.T) {
	text, overwrite := lend("7 k")
	parsed, err := fence.ParseGrant(text)
	if err != nil {
		t.Fatal(err)
	}
	grants := []fence.Grant{parsed, fence.NewGrant(text[2:], 7), fence.NewShare(text[2:], 7)}
	overwrite()
	for i, g := range grants {
		if g.Key() != "k" {
			t.Errorf("grant %d has the key %q", i, g.Key())
		}
	}
}

func TestRedisGuardOutlivesTheMemoryOfItsPrefix(t *testing.T) {
	prefix, overwrite := lend("shop:")
	g := fenceredis.New(nil).WithPrefix(prefix)
	overwrite()
	if key := g.KeyOf("k"); key != "shop:{k}" {
		t.Errorf("the key is %q", key)
	}
}
