package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"charm.land/lipgloss/v2"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/listing"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// pageRequest returns a function that asks for a page at its first call. Other calls wait for the same answer.
func pageRequest(ctx context.Context, api *adminapi.Client, addr string, q adminapi.Query) func() adminapi.Answer[adminapi.Page] {
	return sync.OnceValue(func() adminapi.Answer[adminapi.Page] {
		page, err := api.Keys(ctx, addr, q)
		return adminapi.Answer[adminapi.Page]{Addr: addr, Got: page, Err: err, At: time.Now()}
	})
}

// keyPrinter prints the pages of stile keys as they arrive, so that it needs memory for two pages only.
type keyPrinter interface {
	// print is called with each page and the time of its arrival. It reports false if the write has failed.
	print(page *adminapi.Page, at time.Time, last bool) bool
}

// optionalColumns are the columns that a listing has only if some key needs them.
type optionalColumns struct{ accounts, shares, values bool }

// appendTo appends the cells of these columns.
func (c optionalColumns) appendTo(cells []string, account, share, value string) []string {
	if c.accounts {
		cells = append(cells, account)
	}
	if c.shares {
		cells = append(cells, share)
	}
	if c.values {
		cells = append(cells, value)
	}
	return cells
}

// keyTable prints pages as one table.
type keyTable struct {
	a       *app
	prefix  string
	hasGone bool // a holder so far is disconnected
	columns optionalColumns
	table   *listing.Listing // nil: no header is printed yet
}

func (k *keyTable) print(page *adminapi.Page, at time.Time, last bool) bool {
	out := bufio.NewWriterSize(k.a.Out, 64<<10)
	if len(page.Keys) > 0 {
		k.draw(out, page.Keys, at)
	} else if last && k.table == nil {
		_, _ = fmt.Fprintln(out, k.noKey()) // Flush returns the error
	}
	k.hasGone = k.hasGone || slices.ContainsFunc(page.Keys, hasGoneHolder)
	if last && k.hasGone && onTerminal(k.a.Out) {
		_, _ = fmt.Fprintf(out, "\n%s\n", strings.Join(listing.Wrap(goneNote, widthOf(k.a.Out)), "\n"))
	}
	return out.Flush() == nil
}

const goneNote = `"gone" means that the holder has disconnected, but still holds the lock.`

func hasGoneHolder(h adminapi.Holding) bool {
	return h.Holder.Gone || slices.ContainsFunc(h.Others, func(g adminapi.Grant) bool { return g.Holder.Gone })
}

// noKey names the prefix only on a terminal, because scripts may compare the sentence.
func (k *keyTable) noKey() string {
	if k.prefix == "" || !onTerminal(k.a.Out) {
		return "No key is held."
	}
	text := fmt.Sprintf("No key is held that begins with %q.", k.prefix)
	if strings.Contains(k.prefix, "*") {
		text += "\nThe argument is a prefix, not a pattern. Leave it out to list all keys."
	}
	return text
}

func (k *keyTable) draw(out *bufio.Writer, keys []adminapi.Holding, at time.Time) {
	columns := optionalColumns{
		accounts: k.columns.accounts || slices.ContainsFunc(keys, hasAccount),
		shares:   k.columns.shares || slices.ContainsFunc(keys, isShared),
		values:   k.columns.values || slices.ContainsFunc(keys, hasValue),
	}
	if k.table == nil || columns != k.columns {
		k.columns, k.table = columns, tableOfKeys(columns)
	}
	addKeys(k.table, keys, at, columns)
	colour := k.a.colour()
	k.table.Draw(widthOf(k.a.Out), func(style lipgloss.Style, text string) {
		if colour {
			text = style.Render(text)
		}
		_, _ = fmt.Fprintln(out, text) // Flush returns the error
	})
}

// keySummary has the fields of the JSON beside the keys. They are those of the last page.
type keySummary struct {
	Node    string `json:"node"`
	Active  bool   `json:"active"`
	Held    int    `json:"held"`
	Waiting int    `json:"waiting"`
	More    bool   `json:"more"`
}

// keyJSON prints pages as one JSON object. With several pages, the summary has to follow the keys.
type keyJSON struct {
	a     *app
	begun bool // the object and its array are open
	comma bool // the array has a key
}

func (k *keyJSON) print(page *adminapi.Page, _ time.Time, last bool) bool {
	summary := keySummary{page.Node, page.Active, page.Held, page.Waiting, page.More()}
	if last && !k.begun {
		whole := struct {
			keySummary
			Keys []adminapi.Holding `json:"keys"`
		}{summary, page.Keys}
		return k.a.json(whole) == nil
	}
	var text []byte
	if !k.begun {
		text, k.begun = append(text, "{\n  \"keys\": ["...), true
	}
	if len(page.Keys) > 0 {
		if k.comma {
			text = append(text, ',')
		}
		elements := bytes.TrimSuffix(indented(page.Keys, "  ")[len("["):], []byte("\n  ]\n"))
		text, k.comma = append(text, elements...), true
	}
	if last {
		text = append(text, "\n  ],"...)
		text = append(text, indented(summary, "")[len("{"):]...)
	}
	_, err := k.a.Out.Write(shown.JSON(text))
	return err == nil
}

// indented encodes what was decoded from JSON before, which can't fail.
func indented(v any, prefix string) []byte {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetIndent(prefix, "  ")
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	if err != nil {
		panic(err)
	}
	return text.Bytes()
}
