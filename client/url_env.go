package client

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
)

// urlFileTop leaves room for what may stand around a URL.
const urlFileTop = 2 * urlTop

// FindURL returns the URL that counts for a tool such as stile, or nil if there is none. The tool's user has
// given addrs, or "" for nothing. Unless addrs is a URL itself, the URL comes from the environment, by the rules
// of [DialEnv]. Send its secret only to addresses that it [URL.Has].
//
// The error wraps [ErrInvalid], names the variable, and shows no part of a URL.
func FindURL(addrs string) (*URL, error) {
	if IsURL(addrs) {
		return givenURL(addrs)
	}
	e := environment{lookUp: os.LookupEnv}
	u := e.url()
	if addrs != "" {
		return u, e.err
	}
	e.addrs(u)
	return u, cmp.Or(e.err, checkMisspeltAddrs(os.Environ()))
}

// givenURL parses a URL that is given in place of addresses.
func givenURL(text string) (*URL, error) {
	u, err := parseURL(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return u, nil
}

// Reload returns the URL with the secrets and CAs that its File has now. Without a file it returns u.
func (u *URL) Reload() (*URL, error) {
	if u.File == "" {
		return u, nil
	}
	now, err := readURLFile(u.File)
	if err == nil && now.TLS != u.TLS {
		err = fmt.Errorf("%s: the URL's scheme has changed: change it back, or restart the program", shownPath(u.File))
	}
	if err != nil {
		return nil, fmt.Errorf("STILE_URL_FILE: %w", err)
	}
	now.Addrs, now.Variable = u.Addrs, u.Variable
	return now, nil
}

func readURLFile(name string) (*URL, error) {
	raw, err := readUpTo(name, urlFileTop+1)
	if err != nil {
		return nil, err
	}
	if len(raw) > urlFileTop {
		return nil, fmt.Errorf("%s has more than %d KiB: give the right file", shownPath(name), urlFileTop>>10)
	}
	u, err := parseURL(string(textOf(raw)))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", shownPath(name), err)
	}
	u.File = name
	return u, nil
}

// url returns the URL that a variable gives, or nil (SPEC.md 13.36).
func (e *environment) url() *URL {
	var name, value string
	for _, variable := range addrsVariables {
		text, _ := e.lookUp(variable)
		isList := variable == "STILE_ADDRS" && !IsURL(text)
		if isList || strings.TrimSpace(text) == "" {
			continue
		}
		if name != "" {
			e.check(variable, fmt.Errorf("%s gives a URL too: unset one of them", name))
			return nil
		}
		name, value = variable, text
	}
	if name == "" {
		return nil
	}
	read := parseURL
	if name == "STILE_URL_FILE" {
		read = readURLFile
	}
	u, err := read(value)
	e.check(name, err)
	if u != nil {
		u.Variable = name
	}
	return u
}

// addrs returns the addresses for a program that gives none. u is the result of url.
func (e *environment) addrs(u *URL) string {
	list := e.get("STILE_ADDRS")
	if list != "" && !IsURL(list) {
		_, err := parseAddresses(list)
		e.check("STILE_ADDRS", err)
	}
	if u != nil {
		ofURL := strings.Join(u.Addrs, ",")
		isSameSet := isSubset(list, ofURL) && isSubset(ofURL, list)
		if list != "" && !IsURL(list) && !isSameSet {
			// A client that knows no URLs would lock at other nodes than this one.
			e.check("STILE_ADDRS", errors.New("its addresses are not those of "+u.Variable+": give both the same addresses, or unset STILE_ADDRS"))
		}
		return ofURL
	}
	if list == "" { // a script that had no value for the URL must not lock at the local node
		e.get("STILE_URL")
		e.get("STILE_URL_FILE")
	}
	return cmp.Or(list, "127.0.0.1:"+defaultPort)
}
