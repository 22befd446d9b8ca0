package locktable

import (
	"net/netip"
	"testing"
)

func TestAGrantLearnsTheAddressOfItsOwner(t *testing.T) {
	first, second := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	x := newTable(t)
	x.take(Acquire{Session: 1, Owner: ann})
	for _, by := range []*Owner{nil, NewOwner("a", 1, "ann"), bob.At(first), NewOwner("a", 7, "ann").At(first)} {
		x.keepAs(by, 1)
		wantEqual(t, "the owner", x.holder().Owner, ann)
	}
	for _, addr := range []netip.Addr{first, second} {
		x.keepAs(ann.At(addr), 1)
		wantEqual(t, "the address", x.holder().Owner.Addr, first)
	}
}

func notAnn(o *Owner, _ []byte, _ bool) bool { return o != ann }

func TestWaitersThatLoseTheirPermissionAreRefused(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Owner: ann, Share: 2})
	x.ask(Acquire{Session: 2, Owner: ann, Nonce: named("n")})
	x.ask(Acquire{Session: 3, Owner: ann, Share: 2})
	x.ask(Acquire{Session: 4, Owner: eve, Share: 2})
	x.watch(5, ann)
	x.watch(5, ann)
	x.watch(6, eve)

	x.EndForbidden(x.at(), notAnn)
	x.wantReplies("2 forbidden", "3 forbidden", "4 granted", "5 forbidden", "5 forbidden")
	wantEqual(t, "the watchers", x.Watching(), 1)
	x.wantLeft(30 * sec)
}

func TestRequestsOnHoldThatLoseTheirPermissionAreRefused(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.ask(Acquire{Session: 2, Owner: ann})
	x.install()
	x.EndForbidden(x.at(), func(*Owner, []byte, bool) bool { return true })
	x.wantReplies()
	x.EndForbidden(x.at(), notAnn)
	x.wantReplies("2 forbidden")
	nothingLeft(t, x.Shard)
}
