//go:build !linux

package main

import "math"

// systemMemory knows no limit of other systems.
func systemMemory() int64 { return math.MaxInt64 }

func addressSpace() int64 { return math.MaxInt64 }
