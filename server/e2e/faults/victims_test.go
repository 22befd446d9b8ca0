//go:build linux

package faults

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/server/e2e/faults/internal/callers"
)

// victim is a holder whose own process gets a fault.
type victim interface {
	// hold acquires the keys, has them renewed, and returns their tokens. It is called once.
	hold(keys []string, lease time.Duration) []uint64
	// told returns when the work has learnt that the key with this index is lost.
	told(index int) (at time.Time, wasTold bool)
	kill()
}

// libraryVictim is a client library, which its testee drives.
type libraryVictim struct {
	t       *testing.T
	session *testee.Session
	locks   []int // the ids of the acquires
	killed  sync.Once
}

func openLibraryVictim(t *testing.T, command, addr string, stderr *output) *libraryVictim {
	session, err := testee.Open(t.Context(), testee.Command("exec 2>"+stderr.path+"; "+command), callers.NoTranscript{})
	ok(t, err)
	v := &libraryVictim{t: t, session: session}
	t.Cleanup(v.kill)
	_, err = v.call(testee.Request{Do: "dial", Addrs: []string{addr}, RetryForMS: patience.Milliseconds()})
	ok(t, err)
	return v
}

func (v *libraryVictim) call(request testee.Request) (testee.Reply, error) {
	call, err := v.session.Send(request)
	if err != nil {
		return testee.Reply{}, err
	}
	return v.await(call)
}

// await returns an error unless the call succeeds.
func (v *libraryVictim) await(call *testee.Call) (testee.Reply, error) {
	select {
	case <-call.Done():
	case <-v.session.Ended():
		return testee.Reply{}, v.session.Err()
	case <-time.After(patience):
		return testee.Reply{}, errors.New(v.session.Hung(call, patience))
	}
	reply, _ := call.Reply()
	if !reply.OK {
		return reply, fmt.Errorf("%s has failed: %+v", call.Request.Do, reply)
	}
	return reply, nil
}

func acquireRequest(key string, lease time.Duration) testee.Request {
	return testee.Request{Do: "acquire", Key: &key, WaitMS: testee.Milliseconds(0), LeaseMS: testee.Milliseconds(lease), Renew: true}
}

func (v *libraryVictim) hold(keys []string, lease time.Duration) []uint64 {
	tokens := make([]uint64, len(keys))
	v.locks = make([]int, len(keys))
	ok(v.t, forEach(keys, func(i int, key string) error {
		reply, err := v.call(acquireRequest(key, lease))
		if err != nil {
			return err
		}
		v.locks[i] = reply.ID
		tokens[i], err = strconv.ParseUint(reply.Token, 10, 64)
		return err
	}))
	return tokens
}

func (v *libraryVictim) told(index int) (time.Time, bool) {
	at, wasTold, _ := v.session.Lost(v.locks[index])
	return at, wasTold
}

func (v *libraryVictim) kill() { v.killed.Do(v.session.Crash) }

// commandVictim is stile lock.
type commandVictim struct {
	t             *testing.T
	program, addr string
	stderr        *output

	process *rig.Process
	toldAt  atomic.Pointer[time.Time]
}

// watchfulJob prints its tokens, and another line at SIGTERM.
const watchfulJob = `trap 'echo told; exit' TERM; echo "${STILE_TOKENS:-$STILE_TOKEN}"; read -r _`

func (v *commandVictim) hold(keys []string, lease time.Duration) (tokens []uint64) {
	// With so short a grace, stile has about as long for a renewal as a library has.
	args := []string{"lock", keys[0], "--addrs", v.addr, "--lease", lease.String(), "--grace", "500ms", "--verbose"}
	for _, key := range keys[1:] {
		args = append(args, "--also", key)
	}
	cmd := exec.Command(v.program, append(args, "--", "sh", "-c", watchfulJob)...)
	cmd.Stderr = v.stderr.device
	_, err := cmd.StdinPipe() // stays open until stile has ended
	ok(v.t, err)
	stdout, printed, err := os.Pipe()
	ok(v.t, err)
	v.t.Cleanup(func() { _ = stdout.Close() }) // nothing can be lost
	cmd.Stdout = printed
	v.process = rig.Spawn(v.t, cmd)
	ok(v.t, printed.Close())

	ok(v.t, stdout.SetReadDeadline(time.Now().Add(patience)))
	lines := bufio.NewReader(stdout)
	line, err := lines.ReadString('\n')
	ok(v.t, err)
	ok(v.t, stdout.SetReadDeadline(time.Time{}))
	for text := range strings.FieldsSeq(line) {
		token, err := strconv.ParseUint(text, 10, 64)
		ok(v.t, err)
		tokens = append(tokens, token)
	}
	go func() {
		_, _ = lines.ReadString('\n') // the end of the output means that the job is gone, which counts too
		v.toldAt.Store(new(time.Now()))
	}()
	return tokens
}

func (v *commandVictim) told(int) (time.Time, bool) {
	at := v.toldAt.Load()
	if at == nil {
		return time.Time{}, false
	}
	return *at, true
}

func (v *commandVictim) kill() {
	if v.process != nil {
		v.process.Kill()
	}
}

// forEach calls do for each key, with so few calls at a time that one connection is enough for them.
func forEach(keys []string, do func(index int, key string) error) error {
	const atOnce = 50
	failures := make([]error, atOnce)
	var workers sync.WaitGroup
	for worker := range atOnce {
		workers.Go(func() {
			for i := worker; i < len(keys) && failures[worker] == nil; i += atOnce {
				failures[worker] = do(i, keys[i])
			}
		})
	}
	workers.Wait()
	return cmp.Or(failures...)
}
