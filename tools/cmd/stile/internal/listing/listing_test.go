package listing

import (
	"strings"
	"testing"

	"charm.land/lipgloss/v2"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

func listingOf(rows ...[]string) *Listing {
	l := &Listing{Columns: []string{"KEY", "TOKEN", "HOLDER", "ADDRESS", "FOR"}, Spare: []string{"ADDRESS"}, Next: []string{"HOLDER"}}
	for _, cells := range rows {
		l.Add(lipgloss.Style{}, cells...)
	}
	return l
}

func drawn(l *Listing, width int) string {
	all := "\n"
	l.Draw(width, func(_ lipgloss.Style, text string) { all += text + "\n" })
	return all
}

func TestAListingFitsWithoutACut(t *testing.T) {
	for width, want := range map[int]string{
		63: `
KEY       TOKEN               HOLDER       ADDRESS        FOR
鍵鍵鍵鍵  259864247628988417  ann@web1:77  10.0.0.7:4128  10s
          waiting             bob
door      259864247628988418  cid          -              1m10s
`,
		62: `
KEY       TOKEN               HOLDER       FOR
鍵鍵鍵鍵  259864247628988417  ann@web1:77  10s
            address: 10.0.0.7:4128
          waiting             bob
door      259864247628988418  cid          1m10s
`,
		47: `
KEY   TOKEN               HOLDER       FOR
鍵鍵鍵鍵
      259864247628988417  ann@web1:77  10s
        address: 10.0.0.7:4128
      waiting             bob
door  259864247628988418  cid          1m10s
`,
		40: `
KEY
  TOKEN               HOLDER       FOR
鍵鍵鍵鍵
  259864247628988417  ann@web1:77  10s
    address: 10.0.0.7:4128
  waiting             bob
door
  259864247628988418  cid          1m10s
`,
		39: `
KEY       TOKEN               FOR
鍵鍵鍵鍵  259864247628988417  10s
            holder: ann@web1:77
            address: 10.0.0.7:4128
          waiting
            holder: bob
door      259864247628988418  1m10s
            holder: cid
`,
	} {
		got := drawn(listingOf(
			[]string{"鍵鍵鍵鍵", "259864247628988417", "ann@web1:77", "10.0.0.7:4128", "10s"},
			[]string{"", "waiting", "bob"},
			[]string{"door", "259864247628988418", "cid", "-", "1m10s"},
		), width)
		if got != want {
			t.Errorf("width %d:%swant%s", width, got, want)
		}
	}
}

func TestOnlyASingleCellIsWiderThanTheTerminal(t *testing.T) {
	cells := []string{strings.Repeat("schlüssel/", 22), "259864247628988417", strings.Repeat("n", 64), "[2001:db8::7]:4128", "10s"}
	for width := 1; width < 340; width++ {
		got := drawn(listingOf(cells), width)
		for _, cell := range cells {
			if !strings.Contains(got, cell) {
				t.Fatalf("width %d lacks %s:%s", width, cell, got)
			}
		}
		for line := range strings.SplitSeq(got, "\n") {
			if shown.Width(line) > width && strings.Contains(strings.TrimSpace(line), gap) {
				t.Fatalf("width %d:%s", width, got)
			}
		}
	}
}

func TestALongKeyMovesNoColumnAndIsNotRepeated(t *testing.T) {
	const long = "a/key/that/is/longer/than/most"
	got := drawn(listingOf([]string{long, "1", "ann", "a:1"}, []string{long, "2", "bob", "b:1"}, []string{"door", "3"}, []string{long, "4"}), 40)
	const want = `
KEY   TOKEN  HOLDER  ADDRESS  FOR
a/key/that/is/longer/than/most
      1      ann     a:1
      2      bob     b:1
door  3
a/key/that/is/longer/than/most
      4
`
	if got != want {
		t.Errorf("%swant%s", got, want)
	}
}

func TestAFurtherPageHasAHeaderOnlyIfColumnsMove(t *testing.T) {
	l := listingOf()
	for _, page := range []struct{ address, want string }{
		{"a:1", "\nKEY  TOKEN  HOLDER  ADDRESS  FOR\nk    1      ann     a:1      1s\n"},
		{"10.0.0.7:1", "\nk    1      ann     10.0.0.7:1  1s\n"},
		{"[2001:db8::7]:4128", "\nKEY  TOKEN  HOLDER  FOR\nk    1      ann     1s\n       address: [2001:db8::7]:4128\n"},
		{"a:1", "\nk    1      ann     1s\n       address: a:1\n"},
	} {
		l.Add(lipgloss.Style{}, "k", "1", "ann", page.address, "1s")
		got := drawn(l, 40)
		if got != page.want {
			t.Errorf("%swant%s", got, page.want)
		}
	}
}

func TestWrapKeepsWordsWhole(t *testing.T) {
	const text = "! stile-0.stile-peers.example:5625: it is  not ready"
	for width, want := range map[int]string{
		52: text,
		51: "! stile-0.stile-peers.example:5625: it is  not\n  ready",
		20: "!\n  stile-0.stile-peers.example:5625:\n  it is  not ready",
	} {
		got := strings.Join(Wrap(text, width), "\n")
		if got != want {
			t.Errorf("width %d: %q, want %q", width, got, want)
		}
	}
}
