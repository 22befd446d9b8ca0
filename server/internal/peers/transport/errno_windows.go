package transport

import "golang.org/x/sys/windows"

// Sockets never return syscall.ECONNREFUSED and its like on Windows.
const (
	errConnRefused = windows.WSAECONNREFUSED
	errConnReset   = windows.WSAECONNRESET
	errBrokenPipe  = windows.WSAECONNABORTED
)
