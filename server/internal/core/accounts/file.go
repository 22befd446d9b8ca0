package accounts

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/spelling"
	"github.com/stile-lock/stile/server/internal/core/yamlmap"
)

// Limits of a file.
const (
	maxAccounts = 10_000
	maxPrefixes = 1000 // in one list
)

// List is what a file of accounts says, without the content of the secret files that it names.
// It never changes.
type List struct{ entries []entry }

// entry is one account of a List.
type entry struct {
	name                    string
	secretFile, certificate string // one of them may be ""
	rules                   *Rules
}

// SecretFiles returns the paths of the secret files as they are written, each once.
func (l *List) SecretFiles() []string {
	var paths []string
	for _, e := range l.entries {
		if e.secretFile != "" {
			paths = append(paths, e.secretFile)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

var (
	validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
	fields    = []string{"secret-file", "certificate", "keys", "watch", "max-held", "max-waiting", "max-connections", "max-lease", "max-hold"}
)

// Parse is ParseList and Load in one step.
func Parse(raw []byte, from Sources) (*File, error) {
	l, err := ParseList(raw, from.Certificates)
	if err != nil {
		return nil, err
	}
	return l.Load(from), nil
}

// ParseList reads a file of accounts. certificates says whether clients show certificates. Errors
// name the line.
func ParseList(raw []byte, certificates bool) (*List, error) {
	top, err := yamlmap.Parse(raw)
	if err != nil {
		return nil, err
	}
	if top == nil {
		return nil, errors.New("it is empty: restore it, or write {} for no accounts")
	}
	all, err := yamlmap.Entries(top, "the name of an account, and its settings indented below it")
	if err != nil {
		return nil, err
	}
	p := parser{certificates: certificates, credentials: map[place]string{}}
	for _, account := range all {
		err = p.addAccount(account.Name, account.Value)
		if err != nil {
			return nil, err
		}
	}
	return &p.list, nil
}

// parser has the state of ParseList.
type parser struct {
	list         List
	certificates bool
	credentials  map[place]string // the account of each secret-file and certificate, by the place of that name
}

// place is where something is written in the file.
type place struct{ line, column int }

func (p *parser) addAccount(name string, settings *yaml.Node) error {
	switch {
	case strings.HasPrefix(name, ".") && settings.Anchor != "":
		return nil // a template: it counts where it is merged
	case strings.HasPrefix(name, "."):
		return yamlmap.ErrorAt(settings, "%.80q begins with a dot, so it is a template, but it has no anchor: write one like &defaults after the colon", name)
	case !validName.MatchString(name):
		return yamlmap.ErrorAt(settings, "%.80q is no name for an account: want 1 to 64 letters, digits, dots, hyphens and underscores", name)
	case len(p.list.entries) == maxAccounts:
		return yamlmap.ErrorAt(settings, "there are more than %d accounts", maxAccounts)
	}
	all, err := yamlmap.Entries(settings, "the settings of "+name+", indented: "+strings.Join(fields, ", "))
	if err != nil {
		return err
	}
	e := entry{name: name, rules: new(Rules)}
	given := map[string]yamlmap.Entry{}
	for _, field := range all {
		setting := spelling.Name(field.Name, fields)
		other, isGiven := given[setting]
		if isGiven {
			return yamlmap.ErrorAt(field.Value, "%.80q and %.80q in line %d are one setting: use one spelling", field.Name, other.Name, other.Value.Line)
		}
		given[setting] = field
		err = p.set(&e, setting, field)
		if err != nil {
			return err
		}
	}
	switch {
	case e.secretFile == "" && e.certificate == "":
		return yamlmap.ErrorAt(settings, "nobody could use %s: give it secret-file or certificate", name)
	case len(e.rules.keys)+len(e.rules.watch) == 0:
		return yamlmap.ErrorAt(settings, "%s may do nothing: give it keys or watch, or remove it", name)
	}
	p.list.entries = append(p.list.entries, e)
	return nil
}

// set puts one setting into the entry.
func (p *parser) set(e *entry, setting string, field yamlmap.Entry) (err error) {
	r, n := e.rules, field.Value
	switch setting {
	case "keys":
		r.keys, err = prefixesOf(n)
		return err
	case "watch":
		r.watch, err = prefixesOf(n)
		return err
	}
	if !slices.Contains(fields, setting) {
		return yamlmap.ErrorAt(n, "an account has no setting %.80q: want %s", field.Name, strings.Join(fields, ", "))
	}
	if !isText(n) {
		return yamlmap.ErrorAt(n, "%s takes a single value", field.Name)
	}
	switch setting {
	case "secret-file":
		e.secretFile = n.Value
		err = p.claim(e.name, n)
	case "certificate":
		e.certificate = n.Value
		err = p.claim(e.name, n)
		if !p.certificates {
			err = errors.New("clients show no certificate without --tls-client-ca")
		}
	case "max-held":
		r.MaxHeld, err = limitOf(n.Value)
	case "max-waiting":
		r.MaxWaiting, err = limitOf(n.Value)
	case "max-connections":
		r.MaxConnections, err = limitOf(n.Value)
	case "max-lease":
		r.MaxLease, err = durationOf(n.Value, time.Minute, "1m")
	case "max-hold":
		r.MaxHold, err = durationOf(n.Value, time.Second, "1s")
	}
	if err != nil {
		return yamlmap.ErrorAt(n, "%s: %w", field.Name, err)
	}
	return nil
}

// claim refuses a secret-file or a certificate that an alias has already given to another account.
func (p *parser) claim(account string, field *yaml.Node) error {
	at := place{field.Line, field.Column}
	other, merged := p.credentials[at]
	if merged {
		return fmt.Errorf("both %s and %s would get it from this line: give each account its own, and merge only what they share", other, account)
	}
	p.credentials[at] = account
	return nil
}

// isText reports whether the node is a value that means what it says.
func isText(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.Value != "" && n.Tag != "!!null" && n.Style&yaml.TaggedStyle == 0
}

// prefixesOf reads a list, or a single prefix. No value is an empty list, as templates write it.
func prefixesOf(n *yaml.Node) (prefixes, error) {
	if n.Kind == yaml.ScalarNode && n.Tag == "!!null" && n.Style&yaml.TaggedStyle == 0 {
		return nil, nil
	}
	list := yamlmap.Items(n)
	if len(list) > maxPrefixes {
		return nil, yamlmap.ErrorAt(n, "a list has at most %d prefixes", maxPrefixes)
	}
	var all []string
	for _, prefix := range list {
		if !isText(prefix) {
			return nil, yamlmap.ErrorAt(prefix, "want a prefix like billing/; an empty one would allow all keys, which is for the node's --secret-file")
		}
		err := CheckPrefix(prefix.Value, "[billing/, reports/], with the brackets")
		if err != nil {
			return nil, yamlmap.ErrorAt(prefix, "%w", err)
		}
		all = append(all, prefix.Value)
	}
	return newPrefixes(all), nil
}

// CheckPrefix refuses a prefix that no key has, or that is most likely mistyped. The error shows
// several as the way to write a list.
func CheckPrefix(p, several string) error {
	isQuote := func(r rune) bool { return r == '`' || unicode.Is(unicode.Quotation_Mark, r) }
	isInvisible := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	switch {
	case strings.Contains(p, "*"):
		return fmt.Errorf("%.80q is a prefix, not a pattern: leave out the * and what follows it", p)
	case strings.ContainsAny(p, ",;，；"), strings.HasPrefix(p, "[") && !strings.Contains(p, "]"):
		return fmt.Errorf("%.80q would be a single prefix, with its punctuation: write several as %s", p, several)
	case strings.TrimFunc(p, isQuote) != p:
		return fmt.Errorf("the quotation marks in %.80q would be part of the prefix: leave them out", p)
	case strings.ContainsFunc(p, isInvisible), !protocol.ValidKey([]byte(p)):
		return fmt.Errorf("%.80q is no prefix: want 1 to 255 bytes without spaces or invisible characters, and several as %s", p, several)
	}
	return nil
}

func limitOf(text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("want a whole number from 1 to 2147483647, not %.80q; leave it out for no limit", text)
	}
	return n, nil
}

func durationOf(text string, least time.Duration, leastText string) (time.Duration, error) {
	d, err := spelling.Duration(text)
	if err != nil || d < least || d > protocol.MaxSeconds || d%time.Millisecond != 0 {
		return 0, fmt.Errorf("want a duration like 1h, at least %s, not %.80q", leastText, text)
	}
	return d, nil
}
