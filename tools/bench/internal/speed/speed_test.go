package speed

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func groupOf(style string, block Block) (g *group, clients *int) {
	clients = new(int)
	return &group{style: style, dial: func() (Client, error) {
		*clients++
		return func() (Block, error) { return block, nil }, nil
	}}, clients
}

func TestHotKeyNeedsMutualExclusion(t *testing.T) {
	var mu sync.Mutex
	g, clients := groupOf("hot", func(_ context.Context, _ []string, work func()) error {
		mu.Lock()
		defer mu.Unlock()
		work()
		return nil
	})
	if rate, _, err := g.turn(t.Context(), 8, time.Millisecond); err != nil || rate <= 0 || *clients != 8 {
		t.Errorf("a mutex: %v blocks/s with %d clients: %v", rate, *clients, err)
	}
	g, _ = groupOf("hot", func(_ context.Context, _ []string, work func()) error { work(); return nil })
	if _, _, err := g.turn(t.Context(), 8, time.Minute); !errors.Is(err, errTwoHolders) {
		t.Errorf("no lock: %v", err)
	}
}

func TestWorstWaitEndsAtTheGrant(t *testing.T) {
	const wait = 2 * time.Millisecond
	g, _ := groupOf("hot", func(_ context.Context, _ []string, work func()) error { time.Sleep(wait); work(); return nil })
	if rate, worst, err := g.turn(t.Context(), 1, 0); err != nil || worst < wait || rate > 1/wait.Seconds() {
		t.Errorf("%v blocks/s, worst wait %v: %v", rate, worst, err)
	}
}

func TestStylesHoldTheirKeys(t *testing.T) {
	for style, want := range map[string][]int{"tasks": {1}, "set": {8}, "nested": {1, 2, 3, 4, 5, 6, 7, 8}} {
		var held int
		var got []int
		g, _ := groupOf(style, func(_ context.Context, keys []string, work func()) error {
			held += len(keys)
			got = append(got, held)
			work()
			held -= len(keys)
			return nil
		})
		if _, _, err := g.turn(t.Context(), 1, 0); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: held %v, want %v: %v", style, got, want, err)
		}
	}
}

func TestNewKeysStayNewInTheNextTurn(t *testing.T) {
	var used []string
	g, _ := groupOf("tasks/new-key", func(_ context.Context, keys []string, _ func()) error {
		used = append(used, keys...)
		return nil
	})
	for range 2 {
		_, _, err := g.turn(t.Context(), 1, 0)
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(used) != 2 || used[0] == used[1] {
		t.Errorf("two turns have used %q", used)
	}
}

func TestWrongLines(t *testing.T) {
	for line, says := range map[string]string{
		"tasks stile":                  "the line",
		"tasks chubby 127.0.0.1:1 1 1": `no library "chubby"`,
	} {
		if err := Serve(t.Context(), strings.NewReader(line), new(strings.Builder)); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v", line, err)
		}
	}
}
