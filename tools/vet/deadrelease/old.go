// Package deadrelease is the first import path of an analyzer.
//
// Deprecated: use [vet.DeadRelease].
package deadrelease

import "github.com/stile-lock/stile/tools/vet"

// Analyzer is [vet.DeadRelease].
var Analyzer = vet.DeadRelease
