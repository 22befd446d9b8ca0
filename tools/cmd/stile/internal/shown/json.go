package shown

import (
	"bytes"
	"fmt"
	"unicode"
	"unicode/utf16"
)

// JSON returns the same JSON with escapes for the characters that a terminal may obey or hide. The server is
// in another module, and has the same rule in its package jsonescape.
func JSON(text []byte) []byte {
	isInvisible := func(r rune) bool { return r > '~' && !unicode.IsPrint(r) }
	if !bytes.ContainsFunc(text, isInvisible) {
		return text
	}
	var escaped bytes.Buffer
	for _, r := range string(text) {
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
