package workload_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/internal/mutants/server"
	"github.com/stile-lock/stile/conformance/internal/tcp"
	"github.com/stile-lock/stile/conformance/internal/workload"
	"github.com/stile-lock/stile/conformance/report"
	steps "github.com/stile-lock/stile/conformance/steps/server"
	"github.com/stile-lock/stile/conformance/suite"
)

const oldTimer = "timer-outlives-release"

func TestMain(m *testing.M) {
	tcp.Simulate()
	m.Run()
}

// withServer runs a test on virtual time.
func withServer(t *testing.T, c server.Config, test func(t *testing.T, addr string)) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // until the server's goroutines have ended
		s, err := server.Start(c)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		test(t, s.Addr())
	})
}

func run(ctx context.Context, t *testing.T, half suite.Half) *report.Scenario {
	t.Helper()
	r, err := suite.Run(ctx, half, suite.Config{Tags: "@S-7.3-history", Seed: 7})
	if err != nil {
		t.Fatal(err)
	}
	return r.Scenarios[0]
}

// free returns how many more locks the server grants, up to the given number.
func free(t *testing.T, addr string, most int) (granted int) {
	t.Helper()
	nc, err := tcp.Dial(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	in := bufio.NewScanner(nc)
	var releases strings.Builder
	for granted < most {
		_, _ = fmt.Fprintf(nc, "A other/%d -1 1\n", granted)
		if !in.Scan() || !strings.HasPrefix(in.Text(), "A ") {
			break
		}
		fields := strings.Fields(in.Text())
		fmt.Fprintf(&releases, "R %s %s\n", fields[1], fields[2])
		granted++
	}
	_, _ = io.WriteString(nc, releases.String())
	for range granted {
		in.Scan()
	}
	return granted
}

func TestARefusedRequestIsInTheProof(t *testing.T) {
	withServer(t, server.Config{Bug: "late-keep-counts"}, func(t *testing.T, addr string) {
		s := run(t.Context(), t, steps.Half(steps.Options{Addr: addr}))
		if s.Outcome != report.Failed || !regexp.MustCompile(`s   connection \d to the server < E K \S+ not-held`).MatchString(s.Failure.Seen) {
			t.Errorf("%s: %v", s.Outcome, s.Failure)
		}
	})
}

func TestAFailureShowsTheSeedAndFewLines(t *testing.T) {
	withServer(t, server.Config{Bug: oldTimer}, func(t *testing.T, addr string) {
		s := run(t.Context(), t, steps.Half(steps.Options{Addr: addr}))
		if s.Outcome != report.Failed || len(s.Attempts) > 0 {
			t.Fatalf("two holders must fail the scenario at once, but it is %s after %q", s.Outcome, s.Attempts)
		}
		if !strings.Contains(s.Failure.Seen, "--seed 7") || strings.Count(s.Failure.Seen, " s * ") > 16 || len(s.Events) > 5 {
			t.Errorf("%v\n%s", s.Failure, report.Transcript(s))
		}
		if !regexp.MustCompile(`breaks a rule for [1-9]\d? of its 2\d{3} keys\.$`).MatchString(s.Failure.Seen) {
			t.Errorf("the failure doesn't say that few of the keys are affected: %s", s.Failure.Seen)
		}
	})
}

func TestOtherClientsKeepRoom(t *testing.T) {
	const limit = 600
	for name, limits := range map[string]map[string]int{"a known limit": {"held": limit}, "an unknown limit": nil} {
		withServer(t, server.Config{Held: limit}, func(t *testing.T, addr string) {
			room := make(chan int, 1)
			time.AfterFunc(time.Second, func() { room <- free(t, addr, limit/4) })
			s := run(t.Context(), t, steps.Half(steps.Options{Addr: addr, Limits: limits}))
			during, after := <-room, free(t, addr, limit)
			if s.Outcome != report.Passed || during < limit/4 || after < limit {
				t.Errorf("%s: %s %v; others got %d locks meanwhile, and %d afterwards", name, s.Outcome, s.Failure, during, after)
			}
		})
	}
}

func TestAnInterruptReleasesEverything(t *testing.T) {
	const limit = 400
	for _, at := range []time.Duration{15 * time.Millisecond, 150 * time.Millisecond, 2 * time.Second} {
		withServer(t, server.Config{Held: limit}, func(t *testing.T, addr string) {
			ctx, cancel := context.WithTimeout(t.Context(), at)
			defer cancel()
			s := run(ctx, t, steps.Half(steps.Options{Addr: addr, Limits: map[string]int{"held": limit}}))
			after := free(t, addr, limit)
			if s.Outcome != report.NotJudged || after < limit {
				t.Errorf("interrupted after %v: %s, and %d locks are left", at, s.Outcome, limit-after)
			}
		})
	}
}

// A failure ends the workload while it holds its very long leases.
func TestAFailureReleasesEverything(t *testing.T) {
	const limit = 400
	withServer(t, server.Config{Bug: "late-keep-counts", Held: limit, Longest: time.Hour}, func(t *testing.T, addr string) {
		s := run(t.Context(), t, steps.Half(steps.Options{Addr: addr, Limits: map[string]int{"held": limit}}))
		after := free(t, addr, limit)
		if s.Outcome != report.Failed || after < limit {
			t.Errorf("%s, and %d locks are left", s.Outcome, limit-after)
		}
	})
}

// runOwn runs the history with a step of the test.
func runOwn(t *testing.T, addr string, step func(*suite.World) error) *report.Scenario {
	t.Helper()
	const feature = "Feature: f\nRule: 7.3 r\n@S-7.3-history @core @must\nScenario: s\nThen it runs"
	half := steps.Half(steps.Options{Addr: addr})
	half.FS = fstest.MapFS{"f.feature": {Data: []byte(feature)}}
	half.Register = func(sc *godog.ScenarioContext, w *suite.World) {
		sc.Step("^it runs$", func() error { return step(w) })
	}
	return run(t.Context(), t, half)
}

// losing is a connection that breaks when the answer with some text arrives, so that this answer is lost.
type losing struct {
	net.Conn
	text string
	lost func()
}

func (c losing) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if strings.Contains(string(p[:n]), c.text) {
		c.lost()
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

// The answer to the last very long acquire is lost. The scenario ends, and the server can't be reached for some time.
func TestVeryLongLeasesAreReleasedAfterAnOutage(t *testing.T) {
	const limit, veryLong = 100, 10
	for outage, left := range map[time.Duration]int{3 * time.Second: 0, time.Minute: veryLong} {
		withServer(t, server.Config{Held: limit, Longest: time.Hour}, func(t *testing.T, addr string) {
			s := runOwn(t, addr, func(w *suite.World) error {
				var backAt atomic.Int64
				lost := func() { backAt.CompareAndSwap(0, int64(w.Now()+outage)) }
				dial := func(ctx context.Context, addr string) (net.Conn, error) {
					if w.Now() < time.Duration(backAt.Load()) {
						return nil, io.ErrClosedPipe
					}
					nc, err := tcp.Dial(ctx, addr)
					if err != nil || backAt.Load() != 0 {
						return nc, err
					}
					return losing{nc, "very-long/renewed/4", lost}, nil
				}
				_, err := workload.Start(w, workload.Options{
					Nodes: []workload.Node{{Name: "the server", Addr: addr}}, Dial: dial,
					Lease: time.Minute, ContendedLease: time.Second, Promises: history.Promises{Late: time.Second},
				})
				return err
			})
			after := free(t, addr, limit)
			told := strings.Contains(report.Transcript(s), fmt.Sprintf("could not release %d locks", veryLong))
			if s.Outcome != report.Failed || limit-after != left || told != (left > 0) {
				t.Errorf("after an outage of %v, %d locks are left: %s\n%s", outage, limit-after, s.Outcome, report.Transcript(s))
			}
		})
	}
}

// standby answers each request after a delay.
func standby(t *testing.T, delay time.Duration) (addr string) {
	ln, err := tcp.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				for in := bufio.NewScanner(nc); in.Scan(); time.Sleep(delay) {
					request := strings.Split(in.Text(), " ")
					_, _ = fmt.Fprintln(nc, "M", request[0], request[1], "127.0.0.1:1")
				}
			}()
		}
	}()
	return ln.Addr().String()
}

func TestAStallExcusesOnlyPriorityFailover(t *testing.T) {
	for _, c := range []struct {
		delay  time.Duration
		quorum bool
		want   report.Outcome
	}{{0, false, report.Failed}, {time.Second, false, report.NotJudged}, {time.Second, true, report.Failed}} {
		withServer(t, server.Config{Bug: oldTimer}, func(t *testing.T, addr string) {
			o := workload.Options{
				Nodes: []workload.Node{{Name: "one", Addr: addr}, {Name: "two", Addr: standby(t, c.delay)}},
				Dial:  tcp.Dial,
				Lease: time.Minute, ContendedLease: time.Second,
				Promises: history.Promises{Quorum: c.quorum, Merged: suite.Settled, Late: suite.Answer},
			}
			s := runOwn(t, addr, func(w *suite.World) error {
				load, err := workload.Start(w, o)
				if err != nil {
					return err
				}
				load.Change()
				time.Sleep(2 * time.Second)
				return load.Finish()
			})
			if s.Outcome != c.want || c.want == report.NotJudged && !strings.Contains(s.Reason, "two stalled") {
				t.Errorf("%+v: %s %s", c, s.Outcome, s.Reason)
			}
		})
	}
}

// twoNodes describes a cluster with a quorum, so that no stall excuses a failure.
func twoNodes(active, standby string) workload.Options {
	return workload.Options{
		Nodes: []workload.Node{{Name: "one", Addr: active}, {Name: "two", Addr: standby}},
		Dial:  tcp.Dial,
		Lease: time.Minute, ContendedLease: time.Second,
		Promises: history.Promises{Quorum: true, Late: 2 * time.Second},
	}
}

// The long leases would fill the cluster: at once under the first limit, and after some time under the second.
func TestTheLongLeasesLeaveRoomAtALimit(t *testing.T) {
	const keys = 200
	for _, limit := range []int{120, 300} {
		withServer(t, server.Config{Held: limit}, func(t *testing.T, addr string) {
			o := twoNodes(addr, standby(t, 0))
			o.Keys = keys
			room := 0
			s := runOwn(t, addr, func(w *suite.World) error {
				load, err := workload.Start(w, o)
				if err != nil {
					return err
				}
				for range 5 {
					time.Sleep(time.Second)
					load.Change()
				}
				room = free(t, addr, limit)
				return load.Finish()
			})
			if s.Outcome != report.Passed || room < limit/10 {
				t.Errorf("limit %d: %s with room for %d locks: %s %v", limit, s.Outcome, room, s.Reason, s.Failure)
			}
		})
	}
}

func TestAnAnswerMayBeLateByAnOutage(t *testing.T) {
	const delay = 3 * time.Second
	for outage, want := range map[time.Duration]report.Outcome{delay / 6: report.Failed, delay: report.Passed} {
		withServer(t, server.Config{}, func(t *testing.T, addr string) {
			o := twoNodes(addr, standby(t, delay))
			s := runOwn(t, addr, func(w *suite.World) error {
				load, err := workload.Start(w, o)
				if err != nil {
					return err
				}
				time.Sleep(delay / 6) // a request is on its way before the outage begins
				_ = load.Outage(func() error { return w.Sleep(outage) })
				time.Sleep(delay - outage)
				return load.Finish()
			})
			if s.Outcome != want {
				t.Errorf("with an outage of %v: %s %s %v", outage, s.Outcome, s.Reason, s.Failure)
			}
		})
	}
}
