//go:build unix

package node

import "syscall"

const errConnReset = syscall.ECONNRESET
