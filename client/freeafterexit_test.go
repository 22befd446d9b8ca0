package client

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/client/internal/memnet"
	"github.com/stile-lock/stile/protocol"
)

// warnings collects what a client warns of.
type warnings struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *warnings) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *warnings) option() Option {
	return Logger(slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelWarn})))
}

func (l *warnings) want(t *testing.T, count int, text string) {
	t.Helper()
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Count(l.text.String(), text); got != count {
		t.Errorf("%q is logged %d times; want %d:\n%s", text, got, count, &l.text)
	}
}

// exitWorld has a client with lifelines. The test plays the server's end of each lifeline.
type exitWorld struct {
	*world
	c      *Client
	s      *server
	log    warnings
	dialed chan *lifelineEnds
}

type lifelineEnds struct {
	t      *testing.T
	addr   string
	own    *socket
	server net.Conn
}

// socket shows whether its close would be a reset.
type socket struct {
	*memnet.Conn
	resets atomic.Bool
}

func (s *socket) SetLinger(sec int) error {
	s.resets.Store(sec == 0)
	return s.Conn.SetLinger(sec)
}

func withLifelines(t *testing.T, f func(w *exitWorld), opts ...Option) {
	virtual(t, func(base *world) {
		w := &exitWorld{world: base, s: base.server("a:1", obliging), dialed: make(chan *lifelineEnds, 100)}
		lis := w.net.Listen("lifelines:1")
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := w.net.DialContext(ctx, network, "lifelines:1")
			if err != nil {
				return nil, err
			}
			own := &socket{Conn: nc.(*memnet.Conn)}
			server, err := lis.Accept()
			w.dialed <- &lifelineEnds{w.t, addr, own, server}
			return own, err
		}
		w.c = w.client("a:1", append(opts, FreeAfterExit(2*time.Second), Name("me"), w.log.option(), func(c *config) { c.dialLifeline = dial })...)
		f(w)
		endLifelines(w.c) // they would outlast Close for the locks that the test has left
	})
}

// answerProbe answers the X of the next probe, which the client must then reset.
func (w *exitWorld) answerProbe(line string) *lifelineEnds {
	e := <-w.dialed
	text := e.expect("\nX client:1 " + protocol.TieMark)
	if strings.Contains(text, string(w.c.cfg.noncePrefix)) {
		w.t.Errorf("the probe has the client's tie: %q", text)
	}
	e.send("H 1 a:1 core,exit\n" + line)
	if e.endsInOrder() {
		w.t.Errorf("an orderly close of the probe after %q", line)
	}
	return e
}

// answer accepts the next probe, and answers the X of the lifeline that follows.
func (w *exitWorld) answer(line string) *lifelineEnds {
	w.answerProbe("X client:1 direct")
	e := <-w.dialed
	e.expect("\nX client:1 " + string(w.c.cfg.noncePrefix) + " 2\n")
	e.send("H 1 a:1 core,exit\n" + line)
	return e
}

func (w *exitWorld) accept() *lifelineEnds { return w.answer("X client:1 direct") }

func (e *lifelineEnds) expect(text string) string {
	e.t.Helper()
	b := make([]byte, 1024)
	n, err := e.server.Read(b)
	if !strings.Contains(string(b[:n]), text) {
		e.t.Fatalf("the lifeline has %q, %v; want %q", b[:n], err, text)
	}
	return string(b[:n])
}

func (e *lifelineEnds) send(line string) {
	_, _ = io.WriteString(e.server, line+"\n") // the next read shows a reset
	synctest.Wait()
}

// endsInOrder waits for the end of the connection.
func (e *lifelineEnds) endsInOrder() bool {
	_, err := io.Copy(io.Discard, e.server)
	return err == nil
}

// exitProves ends the connection, and reports whether the end of the process would have closed it in order.
func (e *lifelineEnds) exitProves() bool {
	defer e.own.Reset()
	return !e.own.resets.Load()
}

func TestLifelineTiesNonces(t *testing.T) {
	withLifelines(t, func(w *exitWorld) {
		w.must(w.c, "k")
		w.wantMs("the grant", 0)
		e := w.accept()
		if got := w.s.seen("A")[0].text; !strings.Contains(got, " "+string(w.c.cfg.noncePrefix)) || !protocol.Tied(w.c.cfg.noncePrefix) {
			t.Errorf("%q is not tied", got)
		}
		if len(w.dialed) > 0 || !e.exitProves() {
			t.Error("want one lifeline, which the exit closes in order")
		}
	})
}

func TestLifelineEndsOnlyByReset(t *testing.T) {
	for name, c := range map[string]struct {
		end func(w *exitWorld, e *lifelineEnds)
		ms  int64
	}{
		"close":        {func(w *exitWorld, _ *lifelineEnds) { _ = w.c.Close() }, 0},
		"garbage":      {func(_ *exitWorld, e *lifelineEnds) { e.send("what") }, 0},
		"stray answer": {func(_ *exitWorld, e *lifelineEnds) { e.send("U k 1") }, 0},
		"end of input": {func(_ *exitWorld, e *lifelineEnds) { _ = e.server.(interface{ CloseWrite() error }).CloseWrite() }, 0},
		"silence": {func(_ *exitWorld, e *lifelineEnds) {
			e.expect("P lifeline")
			e.send("P lifeline")
		}, 32_000},
		"silence after a reconnect": {func(w *exitWorld, _ *lifelineEnds) { w.s.cut() }, 5000},
	} {
		t.Run(name, func(t *testing.T) {
			withLifelines(t, func(w *exitWorld) {
				e := w.accept()
				c.end(w, e)
				if e.endsInOrder() {
					t.Error("a living client has closed its lifeline in order")
				}
				w.wantMs("the reset", c.ms)
			})
		})
	}
}

func TestLifelineIsDialledAgain(t *testing.T) {
	withLifelines(t, func(w *exitWorld) {
		const later = "E X client:1 no-active"
		var got []int64
		for _, line := range []string{later, later, later, later, later, "E X client:1 unknown-op", "E ? ? limit", later} {
			if w.answer(line).endsInOrder() {
				t.Errorf("an orderly close after %q", line)
			}
			got = append(got, w.ms())
		}
		if diff := cmp.Diff([]int64{0, 250, 750, 1750, 3750, 6750, 66_750, 126_750}, got); diff != "" {
			t.Error(diff)
		}
		w.log.want(t, 1, "the lease decides")
		w.log.want(t, 1, "lacks the profile")
	})
}

func TestOneIndirectSettlesAnAddress(t *testing.T) {
	const indirect = "X client:1 indirect"
	for name, refuse := range map[string]func(*exitWorld, string) *lifelineEnds{
		"the probe":    (*exitWorld).answerProbe,
		"the lifeline": (*exitWorld).answer,
	} {
		t.Run(name, func(t *testing.T) {
			withLifelines(t, func(w *exitWorld) {
				refuse(w, indirect)
				time.Sleep(time.Second)
				w.s.cut()
				time.Sleep(time.Hour)
				if len(w.dialed) > 0 {
					t.Error("the address was tried again")
				}
				w.log.want(t, 1, "the lease decides")
				w.log.want(t, 1, "proxy")
			})
		})
	}
}

func TestIndirectSettlesARedirectThatReturns(t *testing.T) {
	withLifelines(t, func(w *exitWorld) {
		w.accept()
		b := w.server("b:1", obliging)
		w.s.script(redirecting("b:1"))
		w.must(w.c, "k")
		w.answerProbe("X client:1 indirect")
		b.stop()
		time.Sleep(time.Minute)
		b.listen()
		w.must(w.c, "k")
		synctest.Wait()
		for len(w.dialed) > 0 {
			e := <-w.dialed
			if e.addr == "b:1" {
				t.Error("the address was tried again")
			}
		}
	})
}

func TestLifelineOfARedirect(t *testing.T) {
	withLifelines(t, func(w *exitWorld) {
		w.answer("X client:1 indirect")
		b := w.server("b:1", obliging)
		w.s.script(redirecting("b:1"))
		w.must(w.c, "k")
		w.answerProbe("X client:1 direct")
		e := <-w.dialed
		e.expect("H 1 me\nX ") // without the secret
		time.Sleep(time.Second)
		b.stop()
		time.Sleep(time.Second)
		e.send("H 1 b:1 exit\nX client:1 direct")
		e.expect("P lifeline")
		e.send("P lifeline")
		if e.addr != "b:1" || e.endsInOrder() {
			t.Errorf("the lifeline of %s; want that of b:1, and a reset", e.addr)
		}
		// A dial that is due at the same moment puts the drop off by a second.
		if w.ms() != 31_000 && w.ms() != 32_000 {
			t.Errorf("the reset at %d ms; want it when the address is dropped", w.ms())
		}
	}, Secret("sesame"), Plaintext())
}

func TestLifelineProvesNothingWhileAnUntieIsOwed(t *testing.T) {
	for _, answer := range []string{"U k TOKEN", "E U k not-held", "E U k forbidden"} {
		withLifelines(t, func(w *exitWorld) {
			e := w.accept()
			_, number := w.must(w.c, "k").Detach()
			token := strconv.FormatUint(number, 10)
			if e.exitProves() || w.accept().exitProves() {
				t.Error("the exit would free a detached lock")
			}
			e = w.accept()
			for _, line := range []string{"M U k b:1", "E U k no-active", answer} {
				e.expect("U k " + token)
				e.send(strings.Replace(line, "TOKEN", token, 1))
			}
			w.wantMs("the third U", 900)
			if !e.exitProves() {
				t.Errorf("the lifeline is not restored after %q", answer)
			}
		})
	}
}

func TestLifelineUntiesTheKeyThatOnceKeeps(t *testing.T) {
	withLifelines(t, func(w *exitWorld) {
		e := w.accept()
		_, err := w.c.RunOnce(bg, "k", Every(time.Minute), func(context.Context, *Lock) error { return nil }, Share(2))
		if err != nil || e.exitProves() {
			t.Errorf("the exit would open the period again; error %v", err)
		}
	})
}

func TestLifelinesAreGivenUp(t *testing.T) {
	withLifelines(t, func(w *exitWorld) {
		e := w.accept()
		for token := range uint64(untiesTop + 2) {
			untie(w.c, "k", token+1)
		}
		time.Sleep(2 * time.Minute)
		if e.endsInOrder() || len(w.dialed) > 0 {
			t.Error("want a reset, and no further lifeline")
		}
		w.log.want(t, 1, "given up")
	})
}

func TestLifelineOptions(t *testing.T) {
	virtual(t, func(w *world) {
		for _, delay := range []time.Duration{-time.Second, 2} {
			_, err := Dial(bg, "a:1", Dialer(w.net.DialContext), FreeAfterExit(delay))
			if !errors.Is(err, ErrInvalid) {
				t.Errorf("FreeAfterExit(%v): %v", delay, err)
			}
		}
		var log warnings
		w.server("a:1", obliging)
		w.must(w.client("a:1", FreeAfterExit(0), log.option()), "k")
		log.want(t, 1, "has a Dialer")
	})
}
