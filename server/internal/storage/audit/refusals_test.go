//go:build unix

package audit

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func linesIn(t *testing.T, text string) (all []Line) {
	t.Helper()
	for line := range strings.Lines(text) {
		var l Line
		must(t, json.Unmarshal([]byte(line), &l))
		all = append(all, l)
	}
	return all
}

// tally returns how many lines match, and for how many events they stand.
func tally(all []Line, match func(Line) bool) (lines, events int) {
	for _, l := range all {
		if match(l) {
			lines++
			events += max(1, int(l.Count))
		}
	}
	return lines, events
}

func stranger(host, port int) *Entry {
	remote := &net.TCPAddr{IP: net.IPv4(10, 0, byte(host>>8), byte(host)), Port: port}
	return &Entry{Time: time.Now(), Op: protocol.OpAcquire, Code: protocol.CodeUnauthorized, Remote: remote, Stranger: true}
}

func TestAFloodOfRefusalsCostsALineAMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		l := open(t, path)
		defer l.Close(time.Minute)
		minute := func(refusals int) []Line {
			must(t, os.Truncate(path, 0))
			for i := range refusals {
				l.Add(fmt.Append(nil, "k", i), stranger(1, i))
			}
			time.Sleep(period)
			synctest.Wait()
			return linesIn(t, content(path))
		}
		began, first := time.Now(), minute(1000)
		if len(first) != 11 {
			t.Fatalf("the first minute has %d lines", len(first))
		}
		if sum := first[10]; sum.Count != 990 || !sum.Since.Equal(began) || sum.Key != "k999" || sum.Remote != "10.0.0.1:999" || sum.Code != "unauthorized" {
			t.Errorf("the sum is %+v", sum)
		}
		if second := minute(1000); len(second) != 1 || second[0].Count != 1000 {
			t.Errorf("the second minute has %+v", second)
		}
		if calm := append(minute(0), minute(2)...); len(calm) != 2 || calm[1].Count != 0 {
			t.Errorf("after the flood: %+v", calm)
		}
	})
}

func TestFloodsHideNoRefusalOfAnotherAccount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		l := open(t, path)
		const flood = 20_000
		for i := range flood {
			l.Add([]byte("k"), stranger(i, 1))
			l.Add([]byte("k"), &Entry{Account: "busy", Code: protocol.CodeForbidden})
		}
		l.Add([]byte("calm/1"), &Entry{Account: "calm", Code: protocol.CodeForbidden})
		l.Add([]byte("busy/1"), &Entry{Account: "busy", Code: protocol.CodeNotHeld})
		if kinds := len(l.strangers.byKind); kinds > forStrangers.kinds+1 {
			t.Errorf("%d kinds are remembered", kinds)
		}
		l.Close(time.Minute)
		all := linesIn(t, content(path))
		for what, tc := range map[string]struct {
			match         func(Line) bool
			lines, events int
		}{
			"strangers":         {func(l Line) bool { return l.Code == "unauthorized" }, 65, flood},
			"further addresses": {func(l Line) bool { return l.Code == "unauthorized" && l.Remote == "" }, 1, flood - 64},
			"the busy account":  {func(l Line) bool { return l.Account == "busy" && l.Key == "k" }, 101, flood},
			"its other code":    {func(l Line) bool { return l.Key == "busy/1" && l.Count == 0 }, 1, 1},
			"the calm account":  {func(l Line) bool { return l.Key == "calm/1" && l.Count == 0 }, 1, 1},
		} {
			if lines, events := tally(all, tc.match); lines != tc.lines || events != tc.events {
				t.Errorf("%s: %d lines for %d refusals, want %d for %d", what, lines, events, tc.lines, tc.events)
			}
		}
	})
}

func TestWithASlowDiskABusyAccountLosesOnlyItsOwnLines(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(path, 0o600))
	disk, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer func() { must(t, disk.Close()) }()
	l := open(t, path)
	busy, calm := &Entry{Account: "busy", Ended: "released"}, &Entry{Account: "calm", Ended: "released"}
	for l.counterOf(calm) == l.counterOf(busy) {
		busy.Account += "!"
	}
	const refusals = 2 * maxQueued
	for i := range refusals {
		l.Add([]byte("k"), &Entry{Account: fmt.Sprint("a", i%1000), Code: protocol.CodeForbidden})
	}
	for range maxQueued {
		l.Add([]byte("k"), busy)
	}
	if l.Dropped() > 0 {
		t.Errorf("refusals have displaced %d grants", l.Dropped())
	}
	for range maxQueued {
		l.Add([]byte("k"), busy)
	}
	for range fewLines {
		l.Add([]byte("k"), calm)
	}
	go func() {
		l.Close(time.Minute)
		_, _ = disk.Write([]byte{0})
	}()
	text, err := bufio.NewReader(disk).ReadString(0)
	must(t, err)
	all := linesIn(t, strings.TrimSuffix(text, "\x00"))
	_, ofCalm := tally(all, func(l Line) bool { return l.Account == "calm" })
	_, refused := tally(all, func(l Line) bool { return l.Event == "refusal" })
	if ofCalm != fewLines || refused != refusals || l.Dropped() == 0 {
		t.Errorf("%d grants of the calm account, %d refusals, %d lines dropped", ofCalm, refused, l.Dropped())
	}
}
