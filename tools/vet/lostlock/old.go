// Package lostlock is the first import path of an analyzer.
//
// Deprecated: use [vet.LostLock].
package lostlock

import "github.com/stile-lock/stile/tools/vet"

// Analyzer is [vet.LostLock].
var Analyzer = vet.LostLock
