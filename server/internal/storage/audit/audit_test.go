//go:build unix

package audit

import (
	"bufio"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, path string, prefixes ...string) *Log {
	t.Helper()
	l, err := Open(path, prefixes, slog.New(slog.DiscardHandler))
	must(t, err)
	return l
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("not within a minute: " + what)
		}
	}
}

func content(path string) string {
	b, _ := os.ReadFile(path)
	return string(b)
}

func TestInvisibleCharactersAreEscaped(t *testing.T) {
	const text = "é\x7f\u009b2J\u202e\U000e0041\\🔒"
	path := filepath.Join(t.TempDir(), "audit.log")
	l := open(t, path)
	l.Add([]byte(text), &Entry{Client: text, Value: text, Ended: "released"})
	l.Close(time.Minute)
	if strings.Count(content(path), `"é\u007f\u009b2J\u202e\udb40\udc41\\🔒"`) != 3 {
		t.Errorf("%q", content(path))
	}
	var line Line
	must(t, json.Unmarshal([]byte(content(path)), &line))
	if line.Key != text || line.Client != text || line.Value != text {
		t.Errorf("%+v", line)
	}
}

func TestLinesAndRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l := open(t, path, "a/", "b")
	if !l.Wants([]byte("b/1")) || l.Wants([]byte("a")) || (*Log)(nil).Wants([]byte("a/")) {
		t.Error("it wants other keys than those with its prefixes")
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	l.Add([]byte("a/\""), &Entry{Time: at, Account: "billing", Client: "c", Token: 1 << 60, Value: "x\n<", Held: 1500 * time.Millisecond, Ended: "broken", By: "me"})
	first := `{"time":"2026-01-02T03:04:05Z","event":"grant","key":"a/\"","account":"billing","client":"c","token":"1152921504606846976",` +
		`"value":"x\n<","waited_s":0,"held_s":1.5,"ended":"broken","by":"me"}` + "\n"
	until(t, "the grant is written", func() bool { return content(path) == first })
	refusal := func() { l.Add([]byte("b\xff"), &Entry{Time: at, Op: protocol.OpAcquire, Code: protocol.CodeForbidden}) }
	const second = `{"time":"2026-01-02T03:04:05Z","event":"refusal","key_hex":"62ff","op":"A","code":"forbidden"}` + "\n"
	must(t, os.Rename(path, path+".1"))
	refusal()
	until(t, "a new file has the refusal", func() bool { return content(path) == second })
	must(t, os.Truncate(path, 0)) // copytruncate
	refusal()
	if l.Close(time.Minute); content(path) != second || content(path+".1") != first || l.Problem() != "" {
		t.Errorf("the files have %q and %q; problem: %q", content(path), content(path+".1"), l.Problem())
	}
}

// Every line is written or counted, and the file tells of the gap.
func TestADiskThatHangs(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(path, 0o600))
	disk, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer func() { must(t, disk.Close()) }()
	l := open(t, path)
	defer l.Close(time.Minute)
	const all = 2 * maxQueued
	for range all {
		l.Add([]byte("k"), &Entry{Token: 1, Ended: "released"})
	}
	if l.Dropped() == 0 || !strings.Contains(l.Problem(), "too slow") {
		t.Fatalf("%d lines were dropped; problem: %q", l.Dropped(), l.Problem())
	}
	must(t, disk.SetReadDeadline(time.Now().Add(time.Minute)))
	seen := uint64(0)
	for in := bufio.NewScanner(disk); seen < all && in.Scan(); {
		var line Line
		must(t, json.Unmarshal(in.Bytes(), &line))
		seen += max(1, line.Lines)
	}
	if seen != all {
		t.Errorf("the file accounts for %d lines of %d", seen, all)
	}
}

func TestADirectoryThatIsGone(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "logs")
	must(t, os.Mkdir(dir, 0o700))
	path := filepath.Join(dir, "audit.log")
	l := open(t, path)
	must(t, os.RemoveAll(dir))
	l.Add([]byte("lost"), &Entry{})
	until(t, "the problem is reported", func() bool { return strings.Contains(l.Problem(), "no such file") })
	must(t, os.Mkdir(dir, 0o700))
	l.Add([]byte("kept"), &Entry{})
	if l.Close(time.Minute); !strings.Contains(content(path), `"event":"dropped","lines":1}`) || !strings.Contains(content(path), "kept") {
		t.Errorf("the file has %q", content(path))
	}
}

func TestTheLastDroppedLinesAreCounted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l := open(t, path)
	l.Drop(7)
	l.Close(time.Minute)
	if got := content(path); !strings.Contains(got, `"event":"dropped","lines":7`) {
		t.Errorf("the log has %q", got)
	}
}
