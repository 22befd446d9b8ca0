//go:build unix && !linux && !darwin

package job

import "errors"

// The process table is not read on these systems, so the job is the command's
// process group.

func processesOf(func(int, int) bool) ([]process, error) { return nil, errors.ErrUnsupported }

func readProcess(int) (process, error) { return process{}, errors.ErrUnsupported }

func environOf(int) []byte { return nil }

func argumentsOf(int) []byte { return nil }

func inputOf(int) input { return otherInput }

func writesToInputOf(int, int) bool { return false }

func bytesMovedBy(int) int64 { return 0 }
