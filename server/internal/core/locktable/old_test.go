package locktable

import "testing"

func TestTheFlagsOfEarlierReleases(t *testing.T) {
	for _, tt := range []struct {
		flags          Acquire
		ifFree, ifHeld string // "" if it waits
	}{
		{Acquire{MayQueue: true}, "granted", ""},
		{Acquire{}, "granted", "queue-full"},
		{Acquire{MayQueue: true, NoRoom: true}, "no-room", ""},
		{Acquire{MayQueue: true, NoQuotaToHold: true, NoRoom: true}, "over-quota", "over-quota"},
		{Acquire{MayQueue: true, NoQuotaToWait: true}, "granted", "over-quota"},
	} {
		x, a := newTable(t), tt.flags
		x.take(Acquire{Session: 1})
		a.Session, a.Key = 2, []byte("free")
		x.Acquire(x.at(), a)
		x.wantReplies("2 " + tt.ifFree)
		a.Key = keyK
		x.Acquire(x.at(), a)
		if tt.ifHeld == "" {
			x.wantReplies()
		} else {
			x.wantReplies("2 " + tt.ifHeld)
		}
	}
}
