// Package jsonescape escapes the invisible characters that JSON allows, so that a client's key, value or name
// can't change how a terminal shows a log or a response. The command line is in another module, and has the
// same rule in shown.JSON.
package jsonescape

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"unicode"
	"unicode/utf16"
)

// isInvisible reports whether a terminal may obey or hide a character that JSON leaves as it is.
func isInvisible(r rune) bool { return r > '~' && !unicode.IsPrint(r) }

// Invisible returns the same JSON with escapes for invisible characters.
func Invisible(text []byte) []byte {
	// Most text is ASCII, which needs no decoding.
	isASCII := !slices.ContainsFunc(text, func(b byte) bool { return b > '~' })
	if isASCII || !bytes.ContainsFunc(text, isInvisible) {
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

// Writer applies Invisible to each write. A write must not end within a character, and those of json.Encoder
// and slog.JSONHandler never do.
type Writer struct{ To io.Writer }

func (w Writer) Write(text []byte) (int, error) {
	_, err := w.To.Write(Invisible(text))
	if err != nil {
		return 0, err
	}
	return len(text), nil
}
