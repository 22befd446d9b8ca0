//go:build !linux

package main

import "math"

// systemMemory knows no limit of other systems.
func systemMemory() int64 { return math.MaxInt64 }
