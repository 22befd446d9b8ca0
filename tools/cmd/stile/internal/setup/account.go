package setup

import (
	"context"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
)

// These are the rules of a node's accounts file.
var accountName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

const maxPrefixes = 1000

// An account is the name of one.
type account string

func (a account) secretFile() string { return secretsFolder + "/accounts/" + string(a) }

func (a account) urlFile() string { return accountsURLs + "/" + string(a) + ".url" }

// entry names the account's part of the accounts file for the installer.
func (a account) entry() string { return accountsFile + ":" + string(a) }

func changeAccount(ctx context.Context, dir, name string, command func(*cluster, account) (*plan, error)) (string, error) {
	if !accountName().MatchString(name) {
		return "", fmt.Errorf("%.80q is no name for an account: give 1 to 64 letters, digits, dots, hyphens and underscores, with a letter or a digit first", name)
	}
	return change(ctx, dir, func(c *cluster) (*plan, error) { return command(c, account(name)) })
}

// AddAccount adds an account that may lock the keys with the prefixes, and returns the next steps.
func AddAccount(ctx context.Context, dir, name string, prefixes []string) (string, error) {
	err := checkPrefixes(prefixes)
	if err != nil {
		return "", err
	}
	return changeAccount(ctx, dir, name, func(c *cluster, a account) (*plan, error) { return c.addAccount(a, prefixes) })
}

// RemoveAccount removes an account with its secret and its URL, and returns the next steps.
func RemoveAccount(ctx context.Context, dir, name string) (string, error) {
	return changeAccount(ctx, dir, name, (*cluster).removeAccount)
}

// RotateAccount gives an account a new secret beside the old one, and returns the next steps.
func RotateAccount(ctx context.Context, dir, name string) (string, error) {
	return changeAccount(ctx, dir, name, (*cluster).rotateAccount)
}

// checkPrefixes refuses at least what a node would refuse, because a node doesn't start with an invalid accounts file.
func checkPrefixes(prefixes []string) error {
	if len(prefixes) == 0 || len(prefixes) > maxPrefixes {
		return fmt.Errorf("--keys has %d prefixes: give 1 to %d, such as --keys billing/,reports/", len(prefixes), maxPrefixes)
	}
	isRefused := func(r rune) bool {
		return strings.ContainsRune("*,;，；`[", r) || unicode.Is(unicode.Quotation_Mark, r) || !unicode.IsPrint(r)
	}
	for _, prefix := range prefixes {
		if strings.ContainsFunc(prefix, isRefused) || !protocol.ValidKey([]byte(prefix)) || !utf8.ValidString(prefix) {
			return fmt.Errorf("--keys: %.80q is no prefix: give the beginning of the keys, such as billing/, in 1 to 255 bytes without *, spaces, quotes, brackets or semicolons", prefix)
		}
	}
	return nil
}

func (c *cluster) hasAccount(n node, a account) (bool, error) {
	entries, err := c.dir.readEntries(n.file(accountsFile))
	return find(entries, string(a)) >= 0, err
}

func (c *cluster) addAccount(a account, prefixes []string) (*plan, error) {
	secret := newSecret()
	text := fmt.Sprintf("%s:\n  secret-file: %s\n  keys: %s\n", a, a.secretFile(), quotedList(prefixes))
	for _, n := range c.Nodes {
		err := c.checkUnused(n, a)
		if err != nil {
			return nil, err
		}
		err = c.dir.setEntry(n.file(accountsFile), string(a), text)
		if err != nil {
			return nil, err
		}
		c.dir.write(n.file(a.secretFile()), []byte(secret+"\n"))
	}
	p := new(plan)
	p.say("The account %s may lock the keys that begin with %s.", a, strings.Join(prefixes, " or "))
	c.addInstall(p, "the account", a.secretFile(), a.entry())
	p.add("Check that the account can lock:", c.stile(a.urlFile(), "check -- "+quote(prefixes[0])))
	p.add("Give the team the content of " + c.dir.path(a.urlFile()) + " as STILE_URL, or a copy of that file as STILE_URL_FILE.")
	return p, c.writeURL(a.urlFile(), secret)
}

func (c *cluster) checkUnused(n node, a account) error {
	exists, err := c.hasAccount(n, a)
	if err != nil {
		return err
	}
	if exists {
		return fmt.Errorf("the account %s exists, and nothing was changed: its URL is in %s, and you can edit its keys in each node's %s", a, c.dir.path(a.urlFile()), accountsFile)
	}
	for _, file := range []string{n.file(a.secretFile()), a.urlFile()} {
		content, err := c.dir.readIfThere(file)
		if err != nil {
			return err
		}
		if content != nil {
			return fmt.Errorf("%s exists, and nothing was changed: choose another name for the account, or delete that file", c.dir.path(file))
		}
	}
	return nil
}

func (c *cluster) checkExists(a account) error {
	for _, n := range c.Nodes {
		exists, err := c.hasAccount(n, a)
		if err != nil {
			return err
		}
		if !exists {
			return fmt.Errorf("%s has no account %s: give the name as that file has it", c.dir.path(n.file(accountsFile)), a)
		}
	}
	return nil
}

func (c *cluster) removeAccount(a account) (*plan, error) {
	err := c.checkExists(a)
	if err != nil {
		return nil, err
	}
	for _, n := range c.Nodes {
		err = c.dir.setEntry(n.file(accountsFile), string(a), "")
		if err != nil {
			return nil, err
		}
		c.dir.remove(n.file(a.secretFile()))
	}
	c.dir.remove(a.urlFile())
	p := new(plan)
	p.say("The account %s, its secret and its URL are removed. After the next step, its clients are refused, and its locks end with their leases.", a)
	c.addInstall(p, "the list without the account", a.entry(), a.secretFile())
	p.add("Check that the account is gone:", c.stile(operatorsURL, "accounts"))
	return p, nil
}

func (c *cluster) rotateAccount(a account) (*plan, error) {
	err := c.checkExists(a)
	if err != nil {
		return nil, err
	}
	secret := newSecret()
	var secretFiles []string
	for _, n := range c.Nodes {
		file := n.file(a.secretFile())
		content, err := c.dir.read(file)
		if err != nil {
			return nil, err
		}
		old := strings.Fields(string(textOf(content)))
		if len(old) > 1 {
			return nil, fmt.Errorf("%s has two secrets already, and nothing was changed: when no client uses the old secret any more, remove the second line on each node and in each node's folder", c.dir.path(file))
		}
		c.dir.write(file, []byte(strings.Join(append([]string{secret}, old...), "\n")+"\n"))
		secretFiles = append(secretFiles, quote(c.dir.path(file)))
	}
	p := new(plan)
	p.say("The account %s has a new secret beside the old one. If the old one has leaked, skip steps 3 and 4, and take step 2 last.", a)
	c.addInstall(p, "both secrets", a.secretFile())
	p.add("Give the team the new URL in " + c.dir.path(a.urlFile()) + ". A client with STILE_URL_FILE reads it by itself. Restart each other client at a moment when it holds no lock.")
	p.add("Close the connections that use the old secret. Their clients reconnect, and keep their locks:", c.stile(operatorsURL, "old-secrets "+string(a)+" --close"))
	p.add("Wait until this command lists no client, because a listed client would lose its locks:", c.stile(operatorsURL, "old-secrets "+string(a)))
	p.add("Remove the old secret from the directory:",
		"for file in "+strings.Join(secretFiles, " ")+`; do secret=$(head -n 1 "$file") && echo "$secret" >"$file"; done`)
	c.addInstall(p, "the new secret alone", a.secretFile())
	return p, c.writeURL(a.urlFile(), secret)
}
