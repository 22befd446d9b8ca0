package audit

import (
	"bytes"
	"fmt"
	"unicode"
	"unicode/utf16"
)

// isInvisible reports whether a terminal may obey or hide a character that JSON leaves as it is.
func isInvisible(r rune) bool { return r > '~' && !unicode.IsPrint(r) }

// escapeInvisible returns the same JSON with escapes for invisible characters, so that a client's
// key or value can't change how a terminal shows the log.
func escapeInvisible(lines []byte) []byte {
	if !bytes.ContainsFunc(lines, isInvisible) {
		return lines
	}
	var escaped bytes.Buffer
	for _, r := range string(lines) {
		if !isInvisible(r) {
			escaped.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		}
	}
	return escaped.Bytes()
}
