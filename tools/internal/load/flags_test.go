package load_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/tools/internal/fake"
	"github.com/stile-lock/stile/tools/internal/load"
)

func TestCancelAfter(t *testing.T) {
	for after, cancels := range map[time.Duration]bool{2 * time.Millisecond: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			p := load.Plan{Connections: 2, HotKeys: 1, Contended: 1, Cancel: 1, CancelAfter: after, Hold: 20 * time.Millisecond, Duration: time.Second}
			if r, err := against(t, &fake.Server{Service: time.Millisecond}, p, true); err != nil || (r.Cancelled > 0) != cancels {
				t.Errorf("after %v: %+v, %v", after, r, err)
			}
		})
	}
}

func TestDrainLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := against(t, &fake.Server{Service: 3 * time.Second}, load.Plan{Drain: time.Second, Duration: time.Second}, false)
		if !errors.Is(err, load.ErrWrong) || !strings.Contains(err.Error(), "no answer 1s after") {
			t.Error(err)
		}
	})
}

func TestSeed(t *testing.T) {
	keys := func(seed uint64) (all []string) {
		synctest.Test(t, func(t *testing.T) {
			s := &fake.Server{Service: time.Millisecond, Spoil: func(_ int, _, right string) string {
				if f := strings.Fields(right); f[0] == "A" {
					all = append(all, f[1])
				}
				return right
			}}
			if _, err := against(t, s, load.Plan{Seed: seed, Duration: time.Second}, false); err != nil {
				t.Fatal(err)
			}
		})
		return all[:20]
	}
	if !slices.Equal(keys(1), keys(1)) || slices.Equal(keys(1), keys(2)) || slices.Equal(keys(0), keys(0)) {
		t.Error("the keys don't depend on the seed alone")
	}
}
