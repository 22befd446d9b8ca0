package callers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

const (
	// BallastPrefix sorts after the other prefixes, so that a short list of keys has the other callers' locks.
	BallastPrefix = "weight/"
	// BallastLocks take more than 8 MiB in a snapshot, which is more of its log than a node keeps in memory.
	BallastLocks = 16000

	// ballastWidth is the length of a key and of a value. The protocol allows 255 bytes.
	ballastWidth = 250
	// BallastBatch is how many requests are sent before their answers are read. It divides BallastLocks.
	BallastBatch = 200
)

// Ballast is many large locks that are held throughout a run. They make snapshots long, and their renewals make the
// log long. They are too many for the record, so the caller itself reports a lost one.
type Ballast struct {
	wire   *Wire
	tokens map[string]uint64
	next   int // the lock with which the next batch begins
}

// NewBallast returns a caller that holds no lock yet.
func NewBallast(t *Target) *Ballast { return &Ballast{wire: NewWire(t), tokens: map[string]uint64{}} }

// Hold acquires all locks. After an error it can be called again.
func (b *Ballast) Hold(ctx context.Context) error {
	value := strings.Repeat("v", ballastWidth)
	for len(b.tokens) < BallastLocks {
		answers, err := b.batch(ctx, "A", func(key string) string {
			return fmt.Sprintf("0 %g ballast-%s =%s", lastingLease.Seconds(), key[len(key)-8:], value)
		})
		if err != nil {
			return err
		}
		for _, a := range answers {
			b.tokens[a.fields[1]] = a.token()
		}
	}
	return nil
}

// Renew renews so many locks, beginning with those that have waited longest.
func (b *Ballast) Renew(ctx context.Context, count int) error {
	for range count / BallastBatch {
		_, err := b.batch(ctx, "K", func(key string) string { return fmt.Sprintf("%d %g", b.tokens[key], lastingLease.Seconds()) })
		if err != nil {
			return err
		}
	}
	return nil
}

// batch sends a request for each of the next locks to one node after the other, until a node serves all of them.
func (b *Ballast) batch(ctx context.Context, op string, arguments func(key string) string) (answers []answer, err error) {
	var lines []string
	for i := range BallastBatch {
		key := fmt.Sprintf("%s%0*d", BallastPrefix, ballastWidth-len(BallastPrefix), b.next+i)
		lines = append(lines, op+" "+key+" "+arguments(key))
	}
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < retryFor; time.Sleep(20 * time.Millisecond) {
		answers, err = b.exchange(op, lines)
		if err == nil {
			b.next = (b.next + BallastBatch) % BallastLocks
			return answers, nil
		}
		b.wire.Close()
		b.wire.node = (b.wire.node + 1) % len(b.wire.Nodes)
	}
	return nil, errors.Join(err, ctx.Err())
}

func (b *Ballast) exchange(op string, lines []string) (answers []answer, err error) {
	w := b.wire
	err = w.connect()
	if err != nil {
		return nil, err
	}
	sent := time.Now()
	err = w.conn.Send("%s", strings.Join(lines, "\n"))
	if err != nil {
		return nil, err
	}
	for range lines {
		text, err := w.conn.Read(silentAfter)
		if err != nil {
			return nil, err
		}
		a := answer{fields: strings.Fields(text)}
		switch {
		case a.is(op):
			answers = append(answers, a)
		case a.refused("not-held"):
			w.Record.Report(judge.KeepRefused, WireCaller, sent, "%s has lost the lock %s of the ballast", w.Nodes[w.node].Addr, a.fields[2])
		default:
			return nil, fmt.Errorf("%s answers %q", w.Nodes[w.node].Addr, text)
		}
	}
	return answers, nil
}
