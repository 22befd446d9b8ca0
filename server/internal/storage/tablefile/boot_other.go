//go:build !linux

package tablefile

// bootID is Config.Boot. The node's clock begins with its process here.
func bootID() uint64 { return 0 }
