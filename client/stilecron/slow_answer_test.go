package stilecron_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/client/stilecron"
)

// farConn holds up each line of the node for 300 ms.
type farConn struct {
	net.Conn
	answers io.Reader
}

func (c farConn) Read(b []byte) (int, error) { return c.answers.Read(b) }

func dialFar(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	answers, late := io.Pipe()
	delayed := make(chan func(), 100)
	go func() {
		defer close(delayed)
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			line, due := lines.Text(), time.After(300*time.Millisecond)
			delayed <- func() {
				<-due
				_, _ = fmt.Fprintln(late, line) // a closed client needs no answer
			}
		}
	}()
	go func() {
		for deliver := range delayed {
			deliver()
		}
		_ = late.Close() // always nil
	}()
	return farConn{conn, answers}, nil
}

func TestASlowAnswerSkipsNoJob(t *testing.T) {
	node, near := start(t)
	far, err := client.Dial(t.Context(), node.addr, client.Dialer(dialFar))
	must(t, err)
	defer func() { must(t, far.Close()) }()
	eventually(t, nil, func(context.Context) error { return far.Connected() })
	var cases sync.WaitGroup
	for _, atLeast := range []time.Duration{0, time.Hour} {
		prefix := atLeast.String() + "/"
		_, err := near.Acquire(t.Context(), prefix+"busy", client.Lease(time.Hour))
		must(t, err)
		for job, want := range map[string]error{"free": nil, "busy": stilecron.ErrLocked} {
			cases.Go(func() {
				_, err := stilecron.NewLocker(far, prefix, atLeast).Lock(t.Context(), job)
				if !errors.Is(err, want) {
					t.Errorf("%s%s: got %v, want %v", prefix, job, err, want)
				}
			})
		}
	}
	cases.Wait()
}

// lateConn holds up each acquire of the client.
type lateConn struct{ net.Conn }

func (c lateConn) Write(b []byte) (int, error) {
	if b[0] == 'A' {
		time.Sleep(700 * time.Millisecond)
	}
	return c.Conn.Write(b)
}

// Another scheduler may have run the job, and its lock may have ended, before such a request arrives.
func TestAGrantAfterAtLeastDoesNotCount(t *testing.T) {
	node, near := start(t)
	late, err := client.Dial(t.Context(), node.addr, client.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return lateConn{conn}, err
	}))
	must(t, err)
	defer func() { must(t, late.Close()) }()
	_, err = stilecron.NewLocker(late, "", 600*time.Millisecond, client.Lease(time.Hour)).Lock(t.Context(), "job")
	if !errors.Is(err, client.ErrTimeout) || errors.Is(err, client.ErrBusy) {
		t.Errorf("got %v, want a timeout", err)
	}
	lockJob(t, stilecron.NewLocker(near, "", 0))
}
