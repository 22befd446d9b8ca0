// Package shown formats untrusted text, such as keys and client names, and tables
// for a terminal.
package shown

import (
	"strconv"
	"strings"
	"unicode"

	"github.com/charmbracelet/x/ansi"
)

// Text quotes and escapes s if it contains unprintable characters.
func Text(s string) string {
	for _, r := range s {
		if r == unicode.ReplacementChar || !unicode.IsPrint(r) {
			return strconv.Quote(s)
		}
	}
	return s
}

// Width is how many columns a text takes.
func Width(s string) int {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return ansi.StringWidth(s)
		}
	}
	return len(s)
}

const dots = "…"

// Cut shortens s to width columns. It cuts in the middle, because names often
// differ only at the end. It never splits a character or an escape.
func Cut(s string, width int) string {
	if Width(s) <= width {
		return s
	}
	if width < Width(dots) {
		return ""
	}
	all := pieces(s)
	room := width - Width(dots)
	from, to := 0, len(all)
	for left := (room + 1) / 2; from < to && all[from].width <= left; from++ {
		left, room = left-all[from].width, room-all[from].width
	}
	for ; to > from && all[to-1].width <= room; to-- {
		room -= all[to-1].width
	}
	var b strings.Builder
	for _, p := range all[:from] {
		b.WriteString(p.text)
	}
	b.WriteString(dots)
	for _, p := range all[to:] {
		b.WriteString(p.text)
	}
	return b.String()
}

// CutEnd shortens s to width columns at its end.
func CutEnd(s string, width int) string {
	if width < Width(dots) {
		return ansi.Truncate(s, max(width, 0), "")
	}
	return ansi.Truncate(s, width, dots)
}

// piece is one character or escape.
type piece struct {
	text  string
	width int
}

func pieces(s string) (all []piece) {
	quoted := strings.HasPrefix(s, `"`)
	for s != "" {
		text, width := ansi.FirstGraphemeCluster(s, ansi.GraphemeWidth)
		if quoted && text == `\` {
			if _, _, rest, err := strconv.UnquoteChar(s, '"'); err == nil {
				text = s[:len(s)-len(rest)]
				width = Width(text)
			}
		}
		all, s = append(all, piece{text, width}), s[len(text):]
	}
	return all
}
