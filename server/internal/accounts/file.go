package accounts

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/stile-lock/stile/protocol"
)

// Limits of a file.
const (
	maxAccounts = 10_000
	maxPrefixes = 1000 // in one list
)

// File is the content of a file of accounts, with their secrets. It never changes.
type File struct {
	names        []string // in the order of the file
	rules        map[string]*Rules
	secrets      map[[sha256.Size]byte]string // the account of each secret's hash
	certificates map[string]string
	digest       [sha256.Size]byte
	unusable     map[string]error // why an account's secret file is of no use
	problem      string
}

// Len is the number of accounts.
func (f *File) Len() int { return len(f.names) }

// Secrets returns the number of secrets, and the accounts that have two, as during a change.
func (f *File) Secrets() (n int, withTwo []string) {
	count := f.secretsByAccount()
	return len(f.secrets), slices.DeleteFunc(slices.Clone(f.names), func(name string) bool { return count[name] < 2 })
}

// Sources are what a file refers to.
type Sources struct {
	// Secrets reads a secret file. Any error but an Unusable makes the file of accounts wrong.
	Secrets func(path string) ([][]byte, error)
	// Earlier is the registry whose secrets stay for accounts with an Unusable file. It may be nil.
	Earlier *Registry
	// Taken returns the setting of the node that has this secret already, or "".
	Taken func(secret []byte) string
	// Certificates: clients show certificates, which the node verifies.
	Certificates bool
}

// Unusable is the error of a secret file that is missing or wrong. Teams write their own, so it
// affects only its account.
type Unusable struct{ Err error }

func (u Unusable) Error() string { return u.Err.Error() }

var (
	validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
	fields    = []string{"secret-file", "certificate", "keys", "watch", "max-held", "max-waiting", "max-connections", "max-lease"}
)

func at(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: "+format, append([]any{n.Line}, args...)...)
}

// Parse reads a file of accounts. Errors name the line.
func Parse(raw []byte, from Sources) (*File, error) {
	var doc, more yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(raw))
	if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
		return nil, errors.New("it is empty: restore it, or write {} for no accounts")
	} else if err != nil {
		return nil, err
	}
	if err := dec.Decode(&more); !errors.Is(err, io.EOF) {
		return nil, errors.New("it has more than one YAML document: accounts after a line `---` would be ignored")
	}
	f := &File{rules: map[string]*Rules{}, secrets: map[[sha256.Size]byte]string{}, certificates: map[string]string{}, unusable: map[string]error{}}
	var lines []string // of the digest
	err := eachPair(doc.Content[0], "the name of an account, and its settings indented below it", func(name, settings *yaml.Node) error {
		switch {
		case !validName.MatchString(name.Value):
			return at(name, "%.80q is no name for an account: want 1 to 64 letters, digits, dots, hyphens and underscores", name.Value)
		case len(f.names) == maxAccounts:
			return at(name, "there are more than %d accounts", maxAccounts)
		}
		rules, err := f.addAccount(name, settings, from)
		if err == nil {
			lines = append(lines, fmt.Sprintf("%s %v", name.Value, *rules))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if from.Earlier != nil {
		f.keepSecrets(from.Earlier.file.Load())
	}
	f.problem = f.describeUnusable()
	for hash, name := range f.secrets {
		lines = append(lines, fmt.Sprintf("%s secret %x", name, hash))
	}
	for certificate, name := range f.certificates {
		lines = append(lines, fmt.Sprintf("%s certificate %q", name, certificate))
	}
	slices.Sort(lines)
	f.digest = sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return f, nil
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// eachPair calls f for the entries of a mapping, whose names must differ.
func eachPair(n *yaml.Node, want string, f func(name, value *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return at(n, "want %s", want)
	}
	seen := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		name := pair[0]
		if line, twice := seen[name.Value]; twice {
			return at(name, "%.80q is in line %d already", name.Value, line)
		}
		seen[name.Value] = name.Line
		if err := f(name, resolved(pair[1])); err != nil {
			return err
		}
	}
	return nil
}

func (f *File) addAccount(account, settings *yaml.Node, from Sources) (*Rules, error) {
	r, name, known := new(Rules), account.Value, false
	err := eachPair(settings, "the settings of "+name+", indented: "+strings.Join(fields, ", "), func(field, n *yaml.Node) (err error) {
		switch field.Value {
		case "keys":
			r.keys, err = prefixesOf(n)
			return err
		case "watch":
			r.watch, err = prefixesOf(n)
			return err
		}
		if !slices.Contains(fields, field.Value) {
			return at(field, "an account has no setting %.80q: want %s", field.Value, strings.Join(fields, ", "))
		}
		if !isText(n) {
			return at(field, "%s takes a single value", field.Value)
		}
		switch field.Value {
		case "secret-file":
			known, err = true, f.addSecrets(name, n.Value, from)
		case "certificate":
			known, err = true, f.addCertificate(name, n.Value, from)
		case "max-held":
			r.MaxHeld, err = limitOf(n.Value)
		case "max-waiting":
			r.MaxWaiting, err = limitOf(n.Value)
		case "max-connections":
			r.MaxConnections, err = limitOf(n.Value)
		case "max-lease":
			if r.MaxLease, err = time.ParseDuration(n.Value); err != nil || r.MaxLease < time.Minute || r.MaxLease > protocol.MaxSeconds || r.MaxLease%time.Millisecond != 0 {
				err = fmt.Errorf("want a duration like 1h, at least 1m, not %.80q", n.Value)
			}
		}
		if err != nil {
			return at(field, "%s: %w", field.Value, err)
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case !known:
		return nil, at(account, "nobody could use %s: give it secret-file or certificate", name)
	case len(r.keys)+len(r.watch) == 0:
		return nil, at(account, "%s may do nothing: give it keys or watch, or remove it", name)
	}
	f.names, f.rules[name] = append(f.names, name), r
	return r, nil
}

// isText reports whether the node is a value that means what it says.
func isText(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.Value != "" && n.Tag != "!!null" && n.Style&yaml.TaggedStyle == 0
}

func prefixesOf(n *yaml.Node) (prefixes, error) {
	list := n.Content
	if n.Kind != yaml.SequenceNode {
		list = []*yaml.Node{n}
	}
	if len(list) > maxPrefixes {
		return nil, at(n, "a list has at most %d prefixes", maxPrefixes)
	}
	var all []string
	for _, p := range list {
		if p = resolved(p); !isText(p) {
			return nil, at(p, "want a prefix like billing/; an empty one would allow all keys, which is for the node's --secret-file")
		}
		if err := CheckPrefix(p.Value, "[billing/, reports/], with the brackets"); err != nil {
			return nil, at(p, "%w", err)
		}
		all = append(all, p.Value)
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

func (f *File) addSecrets(account, path string, from Sources) error {
	secrets, err := from.Secrets(path)
	if errors.As(err, new(Unusable)) {
		f.unusable[account] = err
		return nil
	}
	if err != nil {
		return err
	}
	for _, secret := range secrets {
		hash := sha256.Sum256(secret)
		if other, ok := f.secrets[hash]; ok && other != account {
			return fmt.Errorf("%s has the same secret as %s: give each account its own", account, other)
		}
		if setting := from.Taken(secret); setting != "" {
			return fmt.Errorf("%s has a secret of %s: give each account its own", account, setting)
		}
		f.secrets[hash] = account
	}
	return nil
}

// keepSecrets gives accounts with an unusable file their earlier secrets, unless another has them now.
func (f *File) keepSecrets(earlier *File) {
	for hash, account := range earlier.secrets {
		if f.unusable[account] != nil && f.secrets[hash] == "" {
			f.secrets[hash] = account
		}
	}
}

func (f *File) secretsByAccount() map[string]int {
	count := map[string]int{}
	for _, account := range f.secrets {
		count[account]++
	}
	return count
}

func (f *File) describeUnusable() string {
	const most = 10 // a missing directory may have a thousand
	var texts []string
	count := f.secretsByAccount()
	for _, account := range slices.Sorted(maps.Keys(f.unusable)) {
		if len(texts) == most {
			texts = append(texts, fmt.Sprintf("and the secret files of %d more accounts are unusable", len(f.unusable)-most))
			break
		}
		effect := "has no secret"
		if count[account] > 0 {
			effect = "keeps its earlier secrets"
		}
		texts = append(texts, fmt.Sprintf("the account %s %s until its secret-file is repaired (%v)", account, effect, f.unusable[account]))
	}
	return strings.Join(texts, "; ")
}

func (f *File) addCertificate(account, name string, from Sources) error {
	if !from.Certificates {
		return errors.New("clients show no certificate without --tls-client-ca")
	}
	if other, ok := f.certificates[name]; ok {
		return fmt.Errorf("%s has the same one as %s: give each account its own", account, other)
	}
	f.certificates[name] = account
	return nil
}
