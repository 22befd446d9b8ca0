//go:build !linux

package relay

import (
	"io"
	"time"
)

func direct(c conn) (io.ReadWriter, error) { return c, nil }

type timer struct{}

func newTimer() (*timer, error) { return new(timer), nil }

func (*timer) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (*timer) close() error { return nil }
