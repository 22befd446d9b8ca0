// Package userfile reads the files that operators write: settings, secrets and certificates. It drops
// a byte order mark at their beginning. The Go client has the same rules for secrets, in secretfile.go.
package userfile

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/stile-lock/stile/protocol"
)

// byteOrderMark is what some editors put at the beginning of a UTF-8 file.
var byteOrderMark = []byte("\ufeff")

// ErrEmpty says that a secret file has only blank lines, or none.
var ErrEmpty = errors.New("it is empty")

// Secrets returns the secrets of a file, one for each line that is not blank. Its errors don't
// quote the text.
func Secrets(raw []byte, most int) (set [][]byte, err error) {
	for i, line := range bytes.Split(raw, []byte("\n")) {
		switch line = bytes.Trim(line, " \t\r"); {
		case len(line) == 0:
			continue
		case len(line) > protocol.MaxSecret:
			return nil, fmt.Errorf("line %d has %d bytes", i+1, len(line))
		case !protocol.ValidSecret(line), bytes.HasPrefix(line, byteOrderMark): // joining two files leaves a mark
			return nil, fmt.Errorf("line %d has a space or a control character in it", i+1)
		}
		set = append(set, line)
	}
	switch {
	case len(set) == 0:
		return nil, ErrEmpty
	case len(set) > most:
		return nil, fmt.Errorf("it has %d lines", len(set))
	}
	return set, nil
}
