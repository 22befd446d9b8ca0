package admit

import (
	"fmt"
	"testing"
	"time"
)

func TestMaxHold(t *testing.T) {
	g := newRig(t, ", max-hold: 40s")
	for _, line := range []string{"A k 0 30", "A k-default 0 0", "A k#max 0 600 /0", "A k-record 0 30", "F k-record 4 600 =done"} {
		g.want(1, line, "granted")
	}
	for key, left := range map[string]time.Duration{"k": 30, "k-default": 40, "k#max": 600, "k-record": 600} {
		g.wantLeft(key, left)
	}
	g.pass(20 * time.Second)
	if got := g.Change(g.now, g.request(1, "K k 1 30")).Lease; got != 20*time.Second {
		t.Errorf("the keep got %v", got)
	}
	g.setAccounts("keys: k, max-hold: 1s")
	g.want(1, "K k 1 30", "granted")
	g.wantLeft("k", 20)
	g.want(2, "A k 0 30", "")
	g.pass(20 * time.Second)
	g.wantAnswers("the limit", "granted")
}

func TestALoweredLimitShortensNoLease(t *testing.T) {
	for _, test := range []struct {
		line  string
		after time.Duration
		left  time.Duration // in seconds
	}{
		{"K k 1 600", 100 * time.Second, 500},
		{"K k 1 300", 100 * time.Second, 300},
		{"K k 1 600", 590 * time.Second, 60},
		{"F k 1 600 =done", 100 * time.Second, 500},
		{"F k 1 300 =done", 100 * time.Second, 300},
		{"F k 1 600 =done", 590 * time.Second, 65},
	} {
		t.Run(test.line, func(t *testing.T) {
			g := newRig(t, "")
			g.want(1, "A k 0 600", "granted")
			g.setAccounts("keys: k, max-lease: 1m")
			g.pass(test.after)
			answered := g.Change(g.now, g.request(1, test.line)).Lease
			if answered != test.left*time.Second {
				t.Errorf("the answer has %v", answered)
			}
			g.wantLeft("k", test.left)
		})
	}
}

func TestTheLeaseOfAnAcquireWithinTheQuotas(t *testing.T) {
	for _, tt := range []struct {
		quotas, key, rest string
		left              time.Duration // in seconds
	}{
		{", max-lease: 2m", "k", "600", 120},
		{", max-lease: 2m", "k", "0", 60},
		{", max-lease: 2m, max-hold: 3m", "k", "600", 120},
		{", max-lease: 2m, max-hold: 90s", "k", "600", 90},
		{", max-lease: 2m, max-hold: 90s", "k#max", "600 /0", 120},
		{", max-hold: 90s", "k#max", "600", 90},
		{", max-hold: 90s", "k", "600 /0", 90},
	} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			g := newRig(t, tt.quotas)
			g.want(1, "A "+tt.key+" 0 "+tt.rest, "granted")
			g.wantLeft(tt.key, tt.left)
		})
	}
}
