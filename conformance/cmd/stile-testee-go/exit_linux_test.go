package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/relay"
	"github.com/stile-lock/stile/protocol/testca"
)

// asHolder is the argument with which the test program holds a key.
const asHolder = "as-holder"

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == asHolder {
		fmt.Fprintln(os.Stderr, hold(os.Args[2], os.Args[3]))
		os.Exit(0)
	}
	m.Run()
}

// hold acquires key, and takes a step at SIGUSR1.
func hold(key, step string) error {
	goOn := make(chan os.Signal, 1)
	signal.Notify(goOn, syscall.SIGUSR1)
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c, err := client.DialEnv(context.Background(), client.FreeAfterExit(0), client.Logger(log), client.RetryFor(time.Minute))
	if err != nil {
		return err
	}
	lock, err := c.Acquire(context.Background(), key, client.Lease(time.Hour))
	if err != nil {
		return err
	}
	if step == "resume" {
		_, token := lock.Detach()
		worker, err := client.DialEnv(context.Background(), client.FreeAfterExit(0), client.Logger(log.With("by", "worker")), client.Name("worker"))
		if err != nil {
			return err
		}
		_, err = worker.Resume(context.Background(), key, token, client.Lease(time.Hour))
		if err != nil {
			return err
		}
	}
	log.Info("holding")
	<-goOn
	switch step {
	case "detach and exit":
		lock.Detach()
		log.Info("step taken")
		return nil
	case "close and exit":
		err = c.Close()
		log.Info("step taken")
		return err
	case "close":
		err = c.Close()
	case "fork":
		err = exec.Command("true").Run()
	}
	runtime.GC() // the client and the lock are dropped here
	runtime.GC()
	log.Info("step taken", "error", err)
	time.Sleep(5 * time.Minute)
	return err
}

// proxyTo passes connections on, and closes them in order.
func proxyTo(t *testing.T, addr string) string {
	proxy, err := relay.Start(relay.Config{Targets: []string{addr}})
	must(t, err)
	t.Cleanup(proxy.Close)
	return proxy.Addr
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// holderLog is the standard error of a holder.
type holderLog struct {
	mu   sync.Mutex
	text string
}

func (l *holderLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text += string(b)
	return len(b), nil
}

func (l *holderLog) await(t *testing.T, want string) {
	t.Helper()
	text := ""
	for end := time.Now().Add(time.Minute); !strings.Contains(text, want); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("no %q in:\n%s", want, text)
		}
		l.mu.Lock()
		text = l.text
		l.mu.Unlock()
	}
}

// Real processes and a real node: only the end of a holder frees its key.
func TestFreeAfterExit(t *testing.T) {
	stiled := filepath.Join(t.TempDir(), "stiled")
	must(t, rig.Build(stiled))
	t.Run("TCP", func(t *testing.T) {
		node := rig.Serve(t, rig.Command(stiled, t.TempDir()))
		tryExits(t, node.Addr, nil)
	})
	t.Run("TLS", func(t *testing.T) {
		ca := testca.New(t, "ours")
		cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
		pool, err := client.ReadCAFile(ca.File)
		must(t, err)
		node := rig.Serve(t, rig.Command(stiled, t.TempDir(), "--tls-cert", cert, "--tls-key", key))
		tryExits(t, node.Addr, &tls.Config{RootCAs: pool}, "STILE_TLS_CA="+ca.File)
	})
}

func tryExits(t *testing.T, addr string, cfg *tls.Config, env ...string) {
	next, err := client.Dial(t.Context(), addr, client.TLS(cfg), client.RetryFor(time.Minute))
	must(t, err)
	defer func() { _ = next.Close() }()
	// The client connects at its first call, and the short waits below leave no time for that.
	_, err = next.Acquire(t.Context(), "connected", client.Wait(time.Minute))
	must(t, err)
	for key, c := range map[string]struct {
		step   string
		signal syscall.Signal
		freed  bool
	}{
		"killed":     {"", syscall.SIGKILL, true},
		"terminated": {"", syscall.SIGTERM, true},
		"paused":     {"", syscall.SIGSTOP, false},
		"proxied":    {"", syscall.SIGKILL, false},
		"dropped":    {},
		"closed":     {step: "close"},
		"stopped":    {step: "close and exit", freed: true},
		"resumed":    {"resume", syscall.SIGKILL, true},
		"forked":     {step: "fork"},
		"detached":   {step: "detach and exit"},
	} {
		t.Run(key, func(t *testing.T) {
			addr, verdict := addr, "lifeline accepted"
			if key == "proxied" {
				addr, verdict = proxyTo(t, addr), "the lease decides"
			}
			var log holderLog
			cmd := exec.CommandContext(t.Context(), os.Args[0], asHolder, key, c.step)
			cmd.Env, cmd.Stderr = append(append(rig.Environ(), env...), "STILE_ADDRS="+addr), &log
			must(t, cmd.Start())
			t.Cleanup(func() { _ = cmd.Wait() })
			log.await(t, "holding")
			log.await(t, verdict)
			if key == "resumed" {
				log.await(t, `"stile: lifeline accepted" by=worker`)
				holder, err := next.Holder(t.Context(), key)
				if err != nil || holder.By != "worker" {
					t.Errorf("the holder is %+v, %v", holder, err)
				}
			}
			must(t, cmd.Process.Signal(syscall.SIGUSR1))
			log.await(t, "step taken")
			if key == "detached" {
				must(t, cmd.Wait())
			}
			began := time.Now()
			if c.signal != 0 {
				must(t, cmd.Process.Signal(c.signal))
			}
			wait, want := 150*time.Millisecond, client.ErrTimeout
			if c.freed {
				wait, want = time.Minute, nil
			}
			_, err := next.Acquire(t.Context(), key, client.Wait(wait))
			t.Logf("after %v: %v", time.Since(began), err)
			if !errors.Is(err, want) {
				t.Errorf("want %v", want)
			}
		})
	}
}
