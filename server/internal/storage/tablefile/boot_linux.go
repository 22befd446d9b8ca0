package tablefile

import (
	"hash/fnv"
	"os"
)

// bootID is Config.Boot. Containers share it with their machine, like the boot clock.
func bootID() uint64 {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return 0
	}
	sum := fnv.New64a()
	_, _ = sum.Write(id) // it never fails
	return sum.Sum64()
}
