//go:build !race

package client

import "testing"

// A block allocates its lock, its context, and the function that cancels that. The race detector
// would add to these, as it drops what is put into a pool.
func TestAllocsOfDo(t *testing.T) {
	for _, opts := range [][]Option{nil, {FastRelease()}} {
		c, err := Dial(bg, benchServer(t), opts...)
		check(t, err)
		if n := testing.AllocsPerRun(300, func() { check(t, c.Do(bg, "key", noWork)) }); n > 3 {
			t.Errorf("%v allocations for a Do", n)
		}
		check(t, c.Close())
	}
}
