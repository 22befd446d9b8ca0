// Package certify tests that stile-conformance certifies the reference node, the
// Python example, the Go client, and the clients that -testee names.
// `make conformance` and `make clients` save the certificates.
package certify
