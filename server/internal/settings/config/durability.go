package config

import "github.com/stile-lock/stile/server/internal/core/contract"

// durabilities has the meaning of each value of --replication.
var durabilities = map[string]contract.Durability{"async": contract.Memory, "sync": contract.Disk, "quorum": contract.Quorum}

// ForgetLocks keeps a node in sync mode from storing its locks, so that a test can begin anew with a restart.
// It changes nothing in the other modes.
func (c *Config) ForgetLocks() {
	if c.Durability == contract.Disk {
		c.Durability = contract.Standbys
	}
}
