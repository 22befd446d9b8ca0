// Package access tells an operator why the system refuses the node a file, and which command mends that.
// It is only for errors: nothing is checked in advance, so no advice can keep a node from starting.
package access

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// use is what the node needs a path for.
type use int

const (
	stateDir use = iota // to read and write all that is in a directory
	logFile             // to append to one file
	userFile            // to read one file
)

// StateDirAdvice returns the cause and the remedy of an error in the state directory dir. It returns "" unless a
// permission or a read-only file system is the cause.
func StateDirAdvice(err error, dir string) string { return advice(err, stateDir, dir) }

// InStateDir adds StateDirAdvice to an error, which may be nil.
func InStateDir(err error, dir string) error { return join(err, StateDirAdvice(err, dir)) }

// LogFileAdvice is StateDirAdvice for a log, whose directory may also have the files of other programs.
func LogFileAdvice(err error, name string) string { return advice(err, logFile, name) }

// InUserFile adds the cause and the remedy to the error of reading settings, a secret or a certificate.
func InUserFile(err error, name string) error { return join(err, advice(err, userFile, name)) }

func join(err error, advice string) error {
	if advice == "" {
		return err
	}
	return fmt.Errorf("%w; %s", err, advice)
}

func advice(err error, as use, path string) string {
	readOnly := errors.Is(err, syscall.EROFS)
	if !readOnly && !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	path, unknown := filepath.Abs(path)
	if unknown != nil {
		return ""
	}
	r, found := inspect(as, path, failedPath(err, path))
	if !found {
		return ""
	}
	r.readOnly = readOnly
	return r.advice()
}

// failedPath returns the path that an error names, or else the fallback.
func failedPath(err error, fallback string) string {
	var onPath *fs.PathError
	var onRename *os.LinkError
	switch {
	case errors.As(err, &onPath) && filepath.IsAbs(onPath.Path):
		return onPath.Path
	case errors.As(err, &onRename) && filepath.IsAbs(onRename.New):
		return onRename.New
	}
	return fallback
}

// UnderSystemd reports whether the process is a service of systemd. A desktop's terminal has only the first of these variables.
func UnderSystemd() bool {
	return os.Getenv("INVOCATION_ID") != "" && os.Getenv("NOTIFY_SOCKET") != ""
}
