// Package example plants mistakes in the example client, and checks that the profile safe catches each of them.
// testdata/mistakes.json has their edits.
package example
