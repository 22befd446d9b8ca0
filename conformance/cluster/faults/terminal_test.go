//go:build linux

package faults

import (
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stile-lock/stile/conformance/testee"
)

// terminal is a pseudo-terminal for a holder's stderr. A stopped terminal blocks a write in every
// language. A full pipe doesn't, because Node.js keeps the lines for it in memory.
type terminal struct {
	t      *testing.T
	path   string
	device *os.File // at path
	tail   testee.Tail
	shown  atomic.Int64 // bytes
}

func openTerminal(t *testing.T) *terminal {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	ok(t, err)
	screen := os.NewFile(uintptr(fd), "/dev/ptmx")
	t.Cleanup(func() { _ = screen.Close() }) // nothing can be lost
	ok(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	ok(t, err)

	term := &terminal{t: t, path: fmt.Sprint("/dev/pts/", number)}
	term.device, err = os.OpenFile(term.path, os.O_WRONLY|unix.O_NOCTTY, 0)
	ok(t, err)
	t.Cleanup(func() {
		_ = term.device.Close() // nothing can be lost
		if t.Failed() {
			t.Logf("the holder's last lines:\n%s", &term.tail)
		}
	})
	go func() { _, _ = io.Copy(term, screen) }() // ends with the test
	return term
}

// Write takes what the terminal shows.
func (term *terminal) Write(text []byte) (int, error) {
	term.shown.Add(int64(len(text)))
	return term.tail.Write(text)
}

// isQuiet watches the terminal for a moment, and reports whether it has shown nothing.
func (term *terminal) isQuiet() bool {
	before := term.shown.Load()
	time.Sleep(500 * time.Millisecond)
	return term.shown.Load() == before
}

// stop does what Ctrl+S does.
func (term *terminal) stop() { term.flow(unix.TCOOFF) }

// resume does what Ctrl+Q does.
func (term *terminal) resume() { term.flow(unix.TCOON) }

func (term *terminal) flow(action int) {
	ok(term.t, unix.IoctlSetInt(int(term.device.Fd()), unix.TCXONC, action))
}
