// Package testee is the suite's side of the contract with a testee, the small
// program that puts a client of any language under the suite's control. The
// contract is TESTEE.md.
//
// A Program starts testees, and a Session is a running testee. A testee may hang,
// die, print garbage or reply twice. Each case gives an error with what was seen,
// the likely cause, and the last lines of its stderr.
package testee
