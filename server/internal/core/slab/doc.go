// Package slab stores many small records in pages, and names each record by a number.
//
// The garbage collector marks a page as one object, and does not read a page whose records have no
// pointers. In exchange, the caller has to free each record. Records never move, so a pointer to a
// record is valid until the record is freed. The files:
//
//   - pages.go: which slots are free, and when a page goes back to the garbage collector
//   - slab.go: records of one type, and cursors over them
//   - texts.go: byte strings of any length
//   - shared.go: counted references to pointers that many records have in common
//
// With the build tag invariants, the use of a freed [Ref] panics. In a Slab and in Texts that also holds
// if the slot has been reused, unless the number of records made in between is a multiple of 127.
//
// The zero value of each type is empty and ready for use. Nothing here is safe for concurrent use.
package slab
