//go:build unix

package job

import (
	"bytes"
	"io"
	"runtime"
	"syscall"
	"testing"
)

// The command may start, and stile be killed, before any other goroutine has had its turn.
func TestTheReleaseIsInThePipeAtOnce(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	pipe, err := pipeWith([]byte("order"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = pipe.Close() }()
	raw, err := pipe.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var count int
	_ = raw.Control(func(fd uintptr) { count, err = syscall.Read(int(fd), make([]byte, 10)) })
	if count != len("order") {
		t.Errorf("a read that doesn't wait gives %d bytes, and %v", count, err)
	}
}

func TestAReleaseThatExceedsThePipeArrivesWhole(t *testing.T) {
	data := bytes.Repeat([]byte("0123456"), 100_000)
	pipe, err := pipeWith(data)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = pipe.Close() }()
	got, err := io.ReadAll(pipe)
	if err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %d of %d bytes, and %v", len(got), len(data), err)
	}
}
