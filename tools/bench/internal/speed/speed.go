// Package speed is the speed program of Go. docs/internals/benchmarks.md describes its input
// and output.
package speed

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	setSize = 8
	// hold is how long a caller keeps the hot key. In an empty block two holders would hardly meet.
	hold = 20 * time.Microsecond
	// longHold is how long a block of the variant "hold" sleeps.
	longHold = time.Millisecond
)

var errTwoHolders = errors.New("two callers held the key at the same time")

// Serve measures a turn for each line of in.
func Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	if _, err := fmt.Fprintln(out, versions()); err != nil {
		return err
	}
	groups := map[string]*group{}
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		var style, library, addr string
		var callers, ms int
		if _, err := fmt.Sscan(lines.Text(), &style, &library, &addr, &callers, &ms); err != nil {
			return fmt.Errorf("the line %q: %w", lines.Text(), err)
		}
		// A client of valkey-go that has once pipelined stays slower for a lone caller, so that caller gets its own client.
		name := fmt.Sprintln(style, library, addr, callers)
		if groups[name] == nil {
			groups[name] = &group{style: style, dial: func() (Client, error) { return Dial(ctx, library, addr) }}
		}
		rate, worst, err := groups[name].turn(ctx, callers, time.Duration(ms)*time.Millisecond)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(out, rate, worst.Seconds()*1000); err != nil {
			return err
		}
	}
	return lines.Err()
}

// libraries has the names of the modules whose versions are printed.
var libraries = map[string]string{
	"github.com/jackc/pgx/v5":        "pgx",
	"github.com/valkey-io/valkey-go": "valkey-go",
}

func versions() string {
	list := []string{"Go " + strings.TrimPrefix(runtime.Version(), "go")}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			name := libraries[module.Path]
			if name != "" {
				list = append(list, name+" "+strings.TrimPrefix(module.Version, "v"))
			}
		}
	}
	return strings.Join(list, ", ")
}

// group has the callers of one style, library, address and number. They stay connected between turns.
type group struct {
	style   string
	dial    func() (Client, error)
	client  Client
	blocks  []Block
	holders atomic.Int32 // of the hot key
	newKeys atomic.Int64 // that have been used
}

// connect adds callers. Those of the hot key stand for several machines, so each has its own client.
func (g *group) connect(callers int) (err error) {
	for len(g.blocks) < callers {
		if g.client == nil || g.style == "hot" {
			if g.client, err = g.dial(); err != nil {
				return err
			}
		}
		block, err := g.client()
		if err != nil {
			return err
		}
		g.blocks = append(g.blocks, block)
	}
	return nil
}

// turn returns the blocks per second, and the longest wait for the hot key. Each caller runs at least one block.
func (g *group) turn(ctx context.Context, callers int, d time.Duration) (rate float64, worst time.Duration, err error) {
	if err := g.connect(callers); err != nil {
		return 0, 0, err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var total atomic.Int64
	var all sync.WaitGroup
	waits, start := make([]time.Duration, callers), time.Now()
	for i := range callers {
		all.Go(func() {
			ctx, cancel := context.WithCancel(ctx) // as each request of a service has its own
			defer cancel()
			call, count := g.call(ctx, i, &waits[i], fail), int64(0)
			for ; ctx.Err() == nil && (count == 0 || time.Since(start) < d); count++ {
				if err := call(); err != nil {
					fail(err)
				}
			}
			total.Add(count)
		})
	}
	all.Wait()
	return float64(total.Load()) / time.Since(start).Seconds(), slices.Max(waits), context.Cause(ctx)
}

// call returns what a caller repeats.
func (g *group) call(ctx context.Context, caller int, worst *time.Duration, fail func(error)) func() error {
	block, keys := g.blocks[caller], make([]string, setSize)
	for i := range keys {
		keys[i] = fmt.Sprintf("speed/%d/%d", caller, i)
	}
	switch g.style {
	case "tasks":
		return func() error { return block(ctx, keys[:1], func() {}) }
	case "tasks/new-key":
		return func() error {
			keys[0] = "speed/new/" + strconv.FormatInt(g.newKeys.Add(1), 10)
			return block(ctx, keys[:1], func() {})
		}
	case "tasks/hold":
		return func() error { return block(ctx, keys[:1], func() { time.Sleep(longHold) }) }
	case "set":
		return func() error { return block(ctx, keys, func() {}) }
	case "nested":
		return func() error { return nest(ctx, block, keys) }
	case "hot":
		hot := []string{"speed/hot"}
		return func() error {
			asked := time.Now()
			return block(ctx, hot, func() {
				granted := time.Now()
				*worst = max(*worst, granted.Sub(asked))
				if g.holders.Add(1) != 1 {
					fail(errTwoHolders)
				}
				for runtime.Gosched(); time.Since(granted) < hold; {
					runtime.Gosched()
				}
				g.holders.Add(-1)
			})
		}
	}
	return func() error { return fmt.Errorf("there is no style %q", g.style) }
}

// nest holds all keys, with one call for each.
func nest(ctx context.Context, block Block, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	var inner error
	outer := block(ctx, keys[:1], func() { inner = nest(ctx, block, keys[1:]) })
	return errors.Join(inner, outer)
}
