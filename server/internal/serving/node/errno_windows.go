package node

import "syscall"

// Sockets never return syscall.ECONNRESET on Windows.
const errConnReset = syscall.WSAECONNRESET
