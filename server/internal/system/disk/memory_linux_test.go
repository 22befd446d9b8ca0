package disk

import (
	"os"
	"strings"
	"testing"
)

func TestIsInMemory(t *testing.T) {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(mounts), " /dev/shm tmpfs ") {
		t.Skip("this machine has no tmpfs at /dev/shm")
	}
	for path, want := range map[string]bool{"/dev/shm": true, "/dev/shm/not/made/yet": true, "/proc/not-made-yet": false} {
		if IsInMemory(path) != want {
			t.Errorf("%s is in memory: %v", path, !want)
		}
	}
}
