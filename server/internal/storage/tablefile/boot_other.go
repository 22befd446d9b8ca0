//go:build !linux

package tablefile

// bootID is Config.Boot. It is 0 on these systems, because the node's clock begins anew with each process.
func bootID() uint64 { return 0 }
