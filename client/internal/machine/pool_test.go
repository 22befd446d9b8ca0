package machine

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAcquiresOfOneMomentShareAWrite(t *testing.T) {
	w := newWorld(t, 1)
	c := w.client("n0:1")
	w.run(time.Second)
	var wires []*wire
	w.onRequest = func(x *wire, line string) {
		if strings.HasPrefix(line, "A") {
			wires = append(wires, x)
		}
	}
	for _, keys := range [][]string{{"a", "b", "c"}, {"d", "e"}, {"f"}} {
		for _, key := range keys {
			c.call(func(call *Call) { c.m.Acquire(call, key, &Options{}) }, func(Result) {})
		}
		w.run(time.Second)
	}
	first, second := wires[0], wires[3]
	if first == second || !slices.Equal(wires, []*wire{first, first, first, second, second, first}) {
		w.fail("each of three bursts must go to the next connection, as a whole")
	}
}
