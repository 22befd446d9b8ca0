// Package documents checks the project's documents without running their examples: their links, what the code cites
// of them, the pages and sections that programs lead to, the names in the client reference, the figures that they quote,
// and that each recipe has a test. The tests need only git. The package manual runs the examples.
package documents
