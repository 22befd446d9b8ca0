// Package unusedtoken is the first import path of an analyzer.
//
// Deprecated: use [vet.UnusedToken].
package unusedtoken

import "github.com/stile-lock/stile/tools/vet"

// Analyzer is [vet.UnusedToken].
var Analyzer = vet.UnusedToken
