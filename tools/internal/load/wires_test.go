package load

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"testing"
	"time"
)

// offline returns a pipeline with one slot and no socket.
func offline(t *testing.T, w Wire) *pipeline {
	r, err := newRun(Plan{Connections: 1, Depth: 1, Duration: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	r.start = time.Now()
	return &pipeline{pairs: r.pairsOf(0, 1), conn: new(Conn), wire: w, slots: []slot{{lease: r.Lease}}}
}

func (c *pipeline) feed(answers []byte) error {
	c.conn.lines.Fed(copy(c.conn.lines.Free(), answers))
	c.conn.Out = c.conn.Out[:0]
	return c.handleAnswers(0)
}

func TestAnswersOfOtherServers(t *testing.T) {
	for _, test := range []struct {
		wire    Wire
		answers string
		want    error
	}{
		{Redis{}, "+OK\r\n:1\r\n", nil},
		{Redis{}, "+OK\r\n:0\r\n", ErrWrong},
		{Redis{}, "+OK\r\n+OK\r\n", ErrWrong},
		{Redis{}, "$-1\r\n", ErrWrong},
		{Redis{}, "-ERR\r\n", ErrWrong},
		{Echo{}, "A other 0 30\n", ErrWrong},
		{Echo{}, "OK\n", ErrWrong},
	} {
		c := offline(t, test.wire)
		c.acquire(&c.slots[0], 0)
		if err := c.feed([]byte(test.answers)); !errors.Is(err, test.want) {
			t.Errorf("%q: %v, want %v", test.answers, err, test.want)
		}
	}
}

func TestPairAllocatesNothing(t *testing.T) {
	c := offline(t, Echo{})
	allocs := testing.AllocsPerRun(1000, func() {
		c.free = c.free[:0]
		c.acquire(&c.slots[0], 0)
		for range 2 {
			if err := c.feed(c.conn.Out); err != nil {
				t.Fatal(err)
			}
		}
	})
	if c.flush(); allocs > 0 || c.counts.AllPairs < 1000 {
		t.Errorf("%v allocations for each of %d pairs", allocs, c.counts.AllPairs)
	}
}

func TestRedisScriptHasItsDigest(t *testing.T) {
	want := fmt.Sprintf("%x", sha1.Sum([]byte(redisScript)))
	if redisScriptSHA1 != want {
		t.Errorf("redisScriptSHA1 is %s, want %s", redisScriptSHA1, want)
	}
}
