package node

import "syscall"

type tryWrite struct{}

// do writes nothing, because the sockets of package net have no write that does not block on
// Windows. The connection's goroutine writes every answer.
func (*tryWrite) do(syscall.RawConn, []byte) (int, error) { return 0, nil }
