package accounts

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// hash stands for a secret.
type hash = [sha256.Size]byte

// File is the content of a file of accounts, with their secrets. It never changes.
type File struct {
	names        []string // in the order of the file
	rules        map[string]*Rules
	secrets      map[hash]string   // the account of each secret
	secretsOf    map[string][]hash // by account, in the order of the lines
	certificates map[string]string // the account of each name; "" if several claim it and none has it
	digest       [sha256.Size]byte
	problems     map[string]string // by account
	problem      string            // the first of them
}

// Len is the number of accounts.
func (f *File) Len() int { return len(f.names) }

// Secrets returns the number of secrets, and the accounts that have two, as during a change.
func (f *File) Secrets() (n int, withTwo []string) {
	return len(f.secrets), slices.DeleteFunc(slices.Clone(f.names), func(name string) bool { return len(f.secretsOf[name]) < 2 })
}

// OwnerOf returns the account with this secret, or "". first is whether the secret is the account's
// current one: the first line of its file, which clients that read the file send.
func (f *File) OwnerOf(secret []byte) (account string, first bool) {
	h := sha256.Sum256(secret)
	account = f.secrets[h]
	return account, account != "" && f.secretsOf[account][0] == h
}

// ProblemOf says why the secrets or the certificate of an account are not in force as they are
// written, or returns "".
func (f *File) ProblemOf(account string) string { return f.problems[account] }

// Sources are what a file refers to.
type Sources struct {
	// Secrets returns the lines of a secret file. An error affects only the account with this file.
	Secrets func(path string) ([][]byte, error)
	// Earlier is the registry whose accounts keep their secrets if need be. It may be nil.
	Earlier *Registry
	// Taken returns the setting of the node that has this secret already, or "".
	Taken func(secret []byte) string
	// Certificates: clients show certificates, which the node verifies. Only Parse needs it.
	Certificates bool
}

// Load gives the accounts their secrets and certificates. Whatever is wrong with those of one account
// is a problem of that account:
//
//   - A secret of the node itself stays the node's.
//   - What several accounts claim stays with the account that had it before. If none of them had it,
//     none gets it, because the clients of one would get the rights of the other.
//   - An account that is left without a secret keeps those that it had before.
func (l *List) Load(from Sources) *File {
	f := &File{
		rules: map[string]*Rules{}, secrets: map[hash]string{}, secretsOf: map[string][]hash{},
		certificates: map[string]string{}, problems: map[string]string{},
	}
	for _, e := range l.entries {
		f.names = append(f.names, e.name)
		f.rules[e.name] = e.rules
	}
	f.loadSecrets(l, from)
	f.loadCertificates(l, from.Earlier.File())
	f.problem = f.firstProblems()
	f.digest = f.sum()
	return f
}

// winner returns which of the accounts gets what they all claim, or "".
func winner(claimants []string, earlier string) string {
	switch {
	case len(claimants) == 1:
		return claimants[0]
	case slices.Contains(claimants, earlier):
		return earlier
	}
	return ""
}

// rival returns a claimant other than the account, the winner if there is one.
func rival(claimants []string, winner, account string) string {
	switch {
	case winner != "":
		return winner
	case claimants[0] != account:
		return claimants[0]
	}
	return claimants[1]
}

func sharedSecret(other string) string {
	return "it has a secret of the account " + other + ": give each account a new secret of its own"
}

func (f *File) loadSecrets(l *List, from Sources) {
	earlier := from.Earlier.File()
	faults := map[string]string{} // by account
	claimants := map[hash][]string{}
	for _, e := range l.entries {
		if e.secretFile == "" {
			continue
		}
		lines, err := from.Secrets(e.secretFile)
		if err != nil {
			faults[e.name] = err.Error()
			continue
		}
		for _, secret := range lines {
			h, setting := sha256.Sum256(secret), from.Taken(secret)
			switch {
			case setting != "":
				faults[e.name] = "it has a secret of " + setting + ", which keeps the rights of that setting: give both a new secret"
			case !slices.Contains(f.secretsOf[e.name], h):
				claimants[h] = append(claimants[h], e.name)
				f.secretsOf[e.name] = append(f.secretsOf[e.name], h)
			}
		}
	}
	for h, all := range claimants {
		owner := winner(all, earlier.secrets[h])
		if owner != "" {
			f.secrets[h] = owner
		}
	}
	for _, name := range f.names {
		f.secretsOf[name] = slices.DeleteFunc(f.secretsOf[name], func(h hash) bool {
			lost := f.secrets[h] != name
			if lost {
				faults[name] = sharedSecret(rival(claimants[h], f.secrets[h], name))
			}
			return lost
		})
	}
	kept := f.keepSecrets(earlier, faults)
	for name, fault := range faults {
		effect, advice := "has only one of its two secrets", ""
		switch {
		case len(f.secretsOf[name]) == 0:
			effect = "has no secret"
		case kept[name]:
			effect, advice = "keeps its earlier secrets", ": to revoke them, leave an empty file there for a minute"
		}
		f.problems[name] = fmt.Sprintf("the account %s %s until its secret-file is repaired (%s)%s", name, effect, fault, advice)
	}
}

// keepSecrets gives the accounts that a fault has left without a secret their earlier ones, and
// returns these accounts. An account that has copied such a secret loses it, which is a fault too.
func (f *File) keepSecrets(earlier *File, faults map[string]string) (kept map[string]bool) {
	kept = map[string]bool{}
	for due := slices.Sorted(maps.Keys(faults)); len(due) > 0; due = due[1:] {
		name := due[0]
		if len(f.secretsOf[name]) > 0 {
			continue
		}
		kept[name] = true
		for _, h := range earlier.secretsOf[name] {
			copier := f.secrets[h]
			if copier != "" {
				f.secretsOf[copier] = slices.DeleteFunc(f.secretsOf[copier], func(other hash) bool { return other == h })
				faults[copier] = sharedSecret(name)
				due = append(due, copier)
			}
			f.secrets[h] = name
			f.secretsOf[name] = append(f.secretsOf[name], h)
		}
	}
	return kept
}

func (f *File) loadCertificates(l *List, earlier *File) {
	claimants := map[string][]string{}
	for _, e := range l.entries {
		if e.certificate != "" {
			claimants[e.certificate] = append(claimants[e.certificate], e.name)
		}
	}
	for certificate, all := range claimants {
		owner := winner(all, earlier.certificates[certificate])
		f.certificates[certificate] = owner
		for _, name := range all {
			if name == owner {
				continue
			}
			if f.problems[name] != "" {
				f.problems[name] += "; "
			}
			f.problems[name] += fmt.Sprintf("the account %s does not get the certificate %.80q, because the account %s names it too: give each account its own",
				name, certificate, rival(all, owner, name))
		}
	}
}

func (f *File) firstProblems() string {
	const most = 10 // a missing directory may have a thousand
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(f.problems)) {
		if len(texts) == most {
			texts = append(texts, fmt.Sprintf("and %d more accounts have such problems", len(f.problems)-most))
			break
		}
		texts = append(texts, f.problems[name])
	}
	return strings.Join(texts, "; ")
}

// sum returns the digest. Nodes of different releases compare it, so its input must not change.
func (f *File) sum() [sha256.Size]byte {
	var lines []string
	for name, r := range f.rules {
		lines = append(lines, fmt.Sprintf("%s {%v %v %d %d %d %v}", name, r.keys, r.watch, r.MaxHeld, r.MaxWaiting, r.MaxConnections, r.MaxLease))
		if r.MaxHold > 0 {
			lines = append(lines, fmt.Sprintf("%s max-hold %v", name, r.MaxHold))
		}
	}
	for h, name := range f.secrets {
		lines = append(lines, fmt.Sprintf("%s secret %x", name, h))
	}
	for certificate, name := range f.certificates {
		lines = append(lines, fmt.Sprintf("%s certificate %q", name, certificate))
	}
	slices.Sort(lines)
	return sha256.Sum256([]byte(strings.Join(lines, "\n")))
}
