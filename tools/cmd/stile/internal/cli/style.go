package cli

import (
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"charm.land/lipgloss/v2"
	"golang.org/x/term"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/listing"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

var (
	normal = lipgloss.NewStyle()
	good   = normal.Foreground(lipgloss.Color("2"))
	bad    = normal.Foreground(lipgloss.Color("1"))
)

// colour reports whether the output is coloured: on a terminal, unless NO_COLOR is set.
func (a *app) colour() bool {
	return onTerminal(a.Out) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

func (a *app) println(style lipgloss.Style, text string) {
	if a.colour() {
		text = style.Render(text)
	}
	fmt.Fprintln(a.Out, text)
}

func onTerminal(w io.Writer) bool {
	f := fileOf(w)
	return f != nil && term.IsTerminal(int(f.Fd()))
}

// unlimited is the width of a pipe or a file.
const unlimited = math.MaxInt32

// widthOf returns the width of a terminal, or unlimited.
func widthOf(out io.Writer) int {
	if onTerminal(out) {
		if width, _, err := term.GetSize(int(fileOf(out).Fd())); err == nil && width > 0 {
			return width
		}
	}
	return unlimited
}

// say prints a sentence, in lines that fit the terminal.
func (a *app) say(style lipgloss.Style, text string) {
	for _, line := range listing.Wrap(text, widthOf(a.Out)) {
		a.println(style, line)
	}
}

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return shown.Text(text)
}

// short is a duration in at most two units.
func short(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	case d < time.Hour:
		return d.Round(time.Second).String()
	case d < 48*time.Hour:
		return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
	}
	return fmt.Sprintf("%dd%dh", int(d.Hours())/24, int(d.Hours())%24)
}
