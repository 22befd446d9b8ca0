package cli

import (
	"errors"
	"io"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/logqueue"
)

// output wraps standard output and records the first failed write, so that the
// command can't exit with 0.
type output struct {
	to    io.Writer
	first *logqueue.Queue // standard error, if the order of the two is visible
	err   atomic.Pointer[error]
}

// errorOutput wraps standard error, so that no write waits for it.
type errorOutput struct {
	*logqueue.Queue
	file *os.File // nil for any other writer
}

func wrapOutputs(s Streams) (*output, errorOutput) {
	out := &output{to: s.Out}
	stderr := errorOutput{Queue: logqueue.New(s.Err), file: fileOf(s.Err)}
	if !areDifferentFiles(fileOf(s.Out), stderr.file) {
		out.first = stderr.Queue
	}
	return out, stderr
}

func areDifferentFiles(a, b *os.File) bool {
	infoA, errA := a.Stat()
	infoB, errB := b.Stat()
	return errA == nil && errB == nil && !os.SameFile(infoA, infoB)
}

func (o *output) Write(b []byte) (int, error) {
	if o.first != nil {
		o.first.Flush()
	}
	n, err := o.to.Write(b)
	if err != nil {
		o.err.CompareAndSwap(nil, &err)
	}
	return n, err
}

// failure returns the error of the first failed write, or nil.
func (o *output) failure() error {
	err := o.err.Load()
	if err == nil {
		return nil
	}
	return *err
}

// fileOf returns the file behind a writer, or nil.
func fileOf(w io.Writer) *os.File {
	switch w := w.(type) {
	case *output:
		return fileOf(w.to)
	case errorOutput:
		return w.file
	case *os.File:
		return w
	}
	return nil
}

// nobodyReads reports whether a write failed because the reader closed the pipe.
func nobodyReads(err error) bool {
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return false
	}
	const brokenPipe, noData = 109, 232 // of Windows
	return errno == syscall.EPIPE || runtime.GOOS == "windows" && (errno == brokenPipe || errno == noData)
}
