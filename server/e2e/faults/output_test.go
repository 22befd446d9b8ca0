//go:build linux

package faults

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stile-lock/stile/conformance/testee"
)

// filler is the byte that fills a pipe. No holder prints it.
const filler = "\x00"

// output is a holder's stderr, which takes no bytes between stop and resume.
type output struct {
	path   string
	device *os.File // at path
	tail   testee.Tail
	shown  atomic.Int64 // bytes

	stop, resume func()
}

// openStderr returns the harshest output that this holder must withstand.
func openStderr(t *testing.T, holder string) *output {
	if holder == "typescript" {
		t.Log("stderr is a pipe, because a stopped terminal blocks every Node.js program that writes to it")
		return openPipe(t)
	}
	return openTerminal(t)
}

func openOutput(t *testing.T, path string) *output {
	device, err := os.OpenFile(path, os.O_WRONLY|unix.O_NOCTTY, 0)
	ok(t, err)
	out := &output{path: path, device: device}
	t.Cleanup(func() {
		_ = device.Close() // nothing can be lost
		if t.Failed() {
			t.Logf("the holder's last lines:\n%s", &out.tail)
		}
	})
	return out
}

// Write takes what the output shows.
func (out *output) Write(text []byte) (int, error) {
	printed := bytes.ReplaceAll(text, []byte(filler), nil)
	out.shown.Add(int64(len(printed)))
	_, err := out.tail.Write(printed)
	return len(text), err
}

// isQuiet watches the output for a moment, and reports whether it has shown nothing.
func (out *output) isQuiet() bool {
	before := out.shown.Load()
	time.Sleep(500 * time.Millisecond)
	return out.shown.Load() == before
}

// openTerminal returns a pseudo-terminal. A stopped terminal blocks a write in every language.
func openTerminal(t *testing.T) *output {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	ok(t, err)
	screen := os.NewFile(uintptr(fd), "/dev/ptmx")
	t.Cleanup(func() { _ = screen.Close() }) // nothing can be lost
	ok(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	ok(t, err)

	out := openOutput(t, fmt.Sprint("/dev/pts/", number))
	flow := func(action int) { ok(t, unix.IoctlSetInt(int(out.device.Fd()), unix.TCXONC, action)) }
	out.stop = func() { flow(unix.TCOOFF) }     // as Ctrl+S does
	out.resume = func() { flow(unix.TCOON) }    // as Ctrl+Q does
	go func() { _, _ = io.Copy(out, screen) }() // ends with the test
	return out
}

// openPipe returns a named pipe. While it is stopped, it is full and nobody reads it.
func openPipe(t *testing.T) *output {
	path := filepath.Join(t.TempDir(), "stderr")
	ok(t, unix.Mkfifo(path, 0o600))
	// The holder opens the path itself, so it doesn't share the mode of this descriptor.
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	ok(t, err)
	pipe := os.NewFile(uintptr(fd), path)
	t.Cleanup(func() { _ = pipe.Close() }) // nothing can be lost

	out := openOutput(t, path)
	var reader sync.WaitGroup
	out.stop = func() {
		ok(t, pipe.SetReadDeadline(time.Now()))
		reader.Wait()
		fill(t, fd)
	}
	out.resume = func() {
		ok(t, pipe.SetReadDeadline(time.Time{}))
		reader.Go(func() { _, _ = io.Copy(out, pipe) }) // ends at the next stop, or with the test
	}
	out.resume()
	return out
}

// fill writes to a non-blocking pipe until not even one byte fits.
func fill(t *testing.T, fd int) {
	for {
		_, err := unix.Write(fd, []byte(filler))
		if errors.Is(err, unix.EAGAIN) {
			return
		}
		ok(t, err)
	}
}
