//go:build !linux

package faults

import "testing"

func TestFaults(t *testing.T) {
	t.Skip("the fault test needs the namespaces of Linux")
}
