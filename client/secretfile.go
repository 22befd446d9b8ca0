package client

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

const secretFileTop = 64 << 10

// SecretFile is [Secret] with the secret in a file, as [ReadSecretFile] reads it.
// [Dial] fails if it can't be read. It is read again for each connection, so the
// secret can change while the program runs; that rules out a pipe.
func SecretFile(name string) Option {
	name = strings.Clone(name)
	return func(c *config) {
		c.secretFile = name
		if _, err := ReadSecretFile(name); err != nil {
			c.err = fmt.Errorf("%w: the secret file %w", ErrInvalid, err)
		}
	}
}

// ReadSecretFile returns the secret in a file, by the rule that the servers have.
// A byte order mark, blank lines, and spaces and line ends around a secret are ignored.
// While a secret is being changed the file may have two, of which the first counts.
// The errors begin with the file's name, and never quote the secret.
func ReadSecretFile(name string) (string, error) {
	raw, err := readUpTo(name, secretFileTop+1)
	if err != nil {
		return "", err
	}
	secret, err := parseSecrets(raw)
	if err != nil {
		return "", fmt.Errorf("%s: %w; want one line of 1 to %d bytes without spaces or control characters, saved as UTF-8", shownPath(name), err, protocol.MaxSecret)
	}
	return secret, nil
}

// readUpTo reads a file that may have no end, such as /dev/urandom. Its errors begin with the name.
func readUpTo(name string, limit int64) (raw []byte, err error) {
	f, err := os.Open(name)
	if err == nil {
		raw, err = io.ReadAll(io.LimitReader(f, limit))
		_ = f.Close()
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", shownPath(name), err)
	}
	return raw, nil
}

// shownPath returns a file's name for an error, unless the name counts as a URL (SPEC.md 13.36).
func shownPath(name string) string {
	if IsURL(name) {
		return "(a path that looks like a URL)"
	}
	return name
}

// textOf drops the byte order mark with which some editors begin a UTF-8 file.
func textOf(raw []byte) []byte { return bytes.TrimPrefix(raw, []byte("\ufeff")) }

func parseSecrets(raw []byte) (first string, err error) {
	if len(raw) > secretFileTop {
		return "", fmt.Errorf("it has more than %d KiB", secretFileTop>>10)
	}
	var set [][]byte
	for i, line := range bytes.Split(textOf(raw), []byte("\n")) {
		switch line = bytes.Trim(line, " \t\r"); {
		case len(line) == 0:
			continue
		case len(line) > protocol.MaxSecret:
			return "", fmt.Errorf("line %d has %d bytes", i+1, len(line))
		case !protocol.ValidSecret(line):
			return "", fmt.Errorf("line %d has a space or a control character in it", i+1)
		}
		set = append(set, line)
	}
	switch {
	case len(set) == 0:
		return "", errors.New("it is empty")
	case len(set) > 2:
		return "", fmt.Errorf("it has %d lines", len(set))
	}
	return string(set[0]), nil
}
