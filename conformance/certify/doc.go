// Package certify tests that stile-conformance certifies the reference node, the
// Go client and the Python example. `make conformance` saves the certificates.
package certify
