package relay

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

type writerFunc func([]byte)

func (w writerFunc) Write(p []byte) (int, error) { w(p); return len(p), nil }

func TestEachPieceHasItsOwnDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src, feed := io.Pipe()
		go func() {
			for _, piece := range []string{"a", "b", "c"} {
				_, _ = io.WriteString(feed, piece)
				time.Sleep(100 * time.Microsecond)
			}
			_ = feed.Close()
		}()
		var got []string
		start := time.Now()
		dst := writerFunc(func(p []byte) { got = append(got, string(p)+" "+time.Since(start).String()) })
		err := copyLate(t.Context(), dst, src, 600*time.Microsecond, func(d time.Duration) error { time.Sleep(d); return nil })
		if want := []string{"a 600µs", "b 700µs", "c 800µs"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	})
}

func toEcho(t *testing.T, delay time.Duration) *Relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = io.Copy(c, c)
			_ = c.Close()
		}
	}()
	r, err := Start(t.Context(), l.Addr().String(), delay, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestAllBytesArriveInOrderBeforeTheEnd(t *testing.T) {
	r := toEcho(t, time.Millisecond)
	c, err := net.Dial("tcp", r.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	sent := make([]byte, 1<<20)
	_, _ = rand.Read(sent)
	go func() {
		_, _ = c.Write(sent)
		_ = c.(*net.TCPConn).CloseWrite()
	}()
	got, err := io.ReadAll(c)
	if err != nil || !bytes.Equal(got, sent) || r.Requests.Load() != int64(len(sent)) {
		t.Errorf("sent %d bytes, counted %d, got %d: %v", len(sent), r.Requests.Load(), len(got), err)
	}
}

func TestRoundTripIncludesTheDelay(t *testing.T) {
	const delay = 300 * time.Microsecond
	if got, err := RoundTrip(toEcho(t, delay).Addr); err != nil || got < delay {
		t.Errorf("%v, %v", got, err)
	}
}
