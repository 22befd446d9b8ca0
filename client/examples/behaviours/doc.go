// Package behaviours only has a test: it plays the cases of SPEC.md 13.25 against the real
// node. It is in this module because the client's own module doesn't depend on the server.
package behaviours
