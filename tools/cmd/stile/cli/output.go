package cli

import (
	"errors"
	"io"
	"os"
	"runtime"
	"syscall"
)

// output wraps standard output and records the first failed write, so that the
// command can't exit with 0.
type output struct {
	to  io.Writer
	err error
}

func (o *output) Write(b []byte) (int, error) {
	n, err := o.to.Write(b)
	if err != nil && o.err == nil {
		o.err = err
	}
	return n, err
}

// fileOf returns the file behind a writer, or nil.
func fileOf(w io.Writer) *os.File {
	if o, ok := w.(*output); ok {
		w = o.to
	}
	f, _ := w.(*os.File)
	return f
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
