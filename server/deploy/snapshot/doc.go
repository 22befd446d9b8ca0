// Package snapshot tests the output of `make snapshot`: the contents of archives
// and packages, their programs, an install of the deb, and that the build is
// reproducible. `make snapshot-test` runs it; without -dist its tests are skipped.
package snapshot
