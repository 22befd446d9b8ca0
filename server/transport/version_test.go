package transport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

func at(release string, speaks, version int) func(*Config) {
	return func(c *Config) { c.Release, c.MaxVersion, c.Version = release, speaks, func() int { return version } }
}

func TestIntroductions(t *testing.T) {
	a, b := start(t, 1, at("v1.0.0", 2, 2)), start(t, 2, at("a later\nrelease", 7, 1))
	a.book.set(2, b.addr)
	a.Dial(2)
	if e := next(t, a.outs, OutUp); e.Release != "a_later_release" || e.MaxVersion != 7 || string(e.Hello) != "hello of 2" {
		t.Errorf("got %+v", e)
	}
}

// Whichever of the two dials, it learns which node is to be upgraded.
func TestNodeBelowTheClusterVersion(t *testing.T) {
	a, b := start(t, 1, at("old", 2, 1)), start(t, 2, at("new", 3, 3))
	a.book.set(2, b.addr)
	b.book.set(1, a.addr)
	a.Dial(2)
	b.Dial(1)
	for _, n := range []*node{a, b} {
		e := next(t, n.outs, DialFailed)
		if !e.Incompatible || !strings.Contains(e.Err.Error(), "node 1 (release old) speaks cluster version 2 at most, and node 2 (release new) is at version 3") {
			t.Errorf("got %+v", e)
		}
		nothing(t, n.ins)
	}
}

// The raw peers speak the first version of the handshake, as aa8c2a8 does.
func TestFirstHandshake(t *testing.T) {
	a, l := start(t, 1, at("new", 2, 1)), listen(t)
	a.book.set(2, l.Addr().String())
	a.Dial(2)
	acceptRaw(t, l, "secret")
	if e := next(t, a.outs, OutUp); e.Release != "aa8c2a8" || e.MaxVersion != 1 {
		t.Errorf("got %+v", e)
	}

	risen := start(t, 1, at("new", 2, 2))
	old := &rawDialer{secret: "secret", from: 2, to: 1, incarnation: 1, dial: 1, hello: "hello"}
	old.shake(t, risen.addr)
	if Verdict(old.verdict) != wrongVersion || !old.theirProofGood || !strings.Contains(old.theirHello, "upgrade node 2") {
		t.Errorf("after the version has risen, the old node got %+v", old)
	}
	risen.book.set(2, l.Addr().String())
	risen.Dial(2)
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	if _, err := nc.Write(append([]byte{1}, make([]byte, nonceSize)...)); err != nil {
		t.Fatal(err)
	}
	if e := next(t, risen.outs, DialFailed); !e.Incompatible || !strings.Contains(e.Err.Error(), "upgrade the peer") {
		t.Errorf("got %+v", e)
	}
}

// The random number that 37bce33 sends must never look like the length of a hello that is still to come.
// And no byte after an answer of aa8c2a8 may be taken: it belongs to a frame.
func TestFormsOfTheFirstAnswer(t *testing.T) {
	m, transcript := start(t, 1), []byte("all before")
	answer := func(parts ...[]byte) []byte {
		b := slices.Concat(parts...)
		return append(b, mac("secret", acceptorLabel, slices.Concat(transcript, b))...)
	}
	for number := range uint64(MaxHello + 300) {
		random := binary.LittleEndian.AppendUint64(nil, number)
		const old = "an old hello"
		_, err := m.readFirstAnswer(bytes.NewReader(answer(random, withLength(old))), transcript)
		if equallyLong := int(number) == 8+len(old); !errors.Is(err, errFirstRelease) && !equallyLong {
			t.Fatalf("37bce33 with the number %d: %v", number, err)
		}
		hello := "123456" + string(random) + strings.Repeat("x", 100)
		r := bytes.NewReader(append(answer(withLength(hello)), "a frame"...))
		text, err := m.readFirstAnswer(r, transcript)
		if rest, _ := io.ReadAll(r); err != nil || string(text) != hello || string(rest) != "a frame" {
			t.Fatalf("aa8c2a8 with the hello %q: got %q, %v, and %q is left", hello, text, err, rest)
		}
	}
}

func FuzzIntroduction(f *testing.F) {
	f.Add([]byte("4 4 release settings=200ms,1s"))
	f.Add([]byte("2 1 v1.0.0"))
	f.Add([]byte("3 3 v2.0.0 a further field"))
	f.Fuzz(func(t *testing.T, text []byte) {
		i, err := parseIntroduction(text)
		if err != nil {
			return
		}
		if again, err := parseIntroduction(append(i.encode(), " more"...)); again != i || err != nil || i.needs > i.speaks {
			t.Errorf("%q is read as %+v, and then as %+v, %v", text, i, again, err)
		}
	})
}
