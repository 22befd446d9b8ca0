// Package features holds the feature files of Stile's conformance suite: what
// protocol/SPEC.md asks of a server, a client and a cluster, as scenarios that
// stile-conformance runs. They are embedded, so that its binary needs no
// checkout.
package features

import (
	"embed"
	"io/fs"
)

// New files in the folders join the suite automatically.
//
//go:embed */*.feature
var files embed.FS

//go:embed stile.feature
var basic embed.FS

// Basic returns stile.feature: what Stile does, on one page.
func Basic() fs.FS { return basic }

// Server returns the scenarios for one server.
func Server() fs.FS { return sub("server") }

// Client returns the scenarios for a client.
func Client() fs.FS { return sub("client") }

// Cluster returns the scenarios for a cluster.
func Cluster() fs.FS { return sub("cluster") }

func sub(folder string) fs.FS {
	f, err := fs.Sub(files, folder)
	if err != nil {
		panic(err) // only an invalid path does this, and these are constants
	}
	return f
}
