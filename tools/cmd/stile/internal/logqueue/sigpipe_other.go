//go:build !unix

package logqueue

import "io"

func withoutSIGPIPE(w io.Writer) io.Writer { return w }
