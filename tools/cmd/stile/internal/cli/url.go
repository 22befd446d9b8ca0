package cli

import (
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/client"
)

// The variables of a URL. They have no flags, because a flag would show the secret in the list of processes.
const (
	urlVariable     = "STILE_URL"
	urlFileVariable = "STILE_URL_FILE"
)

// findURL sets a.url. Only the commands that ask servers call it, so that a wrong URL stops no other command.
func (a *app) findURL() error {
	file := os.Getenv(urlFileVariable)
	readsFile := strings.TrimSpace(file) != "" && !client.IsURL(a.addrsFlag())
	if readsFile {
		err := checkPath(urlFileVariable, file)
		if err != nil {
			return err
		}
		a.warnIfReadable(urlFileVariable, file)
	}
	u, err := client.FindURL(a.addrsFlag())
	if err != nil {
		return failed(ExitFailure, "%s", strings.TrimPrefix(err.Error(), client.ErrInvalid.Error()+": "))
	}
	a.url = u
	return nil
}

// hasURLVariable reports whether the environment gives a URL, without reading that URL.
func hasURLVariable() bool {
	return strings.TrimSpace(os.Getenv(urlVariable)+os.Getenv(urlFileVariable)) != "" || client.IsURL(os.Getenv("STILE_ADDRS"))
}

// hasURL reports whether findURL would find a URL or its error.
func (a *app) hasURL() bool { return client.IsURL(a.Addrs) || hasURLVariable() }

// addrsFlag returns "" unless the command line has --addrs.
func (a *app) addrsFlag() string {
	if a.given["addrs"] == 0 {
		return ""
	}
	return a.Addrs
}

// usesURLsAddrs is false without a URL, and if --addrs replaces the URL's addresses.
func (a *app) usesURLsAddrs() bool {
	return a.url != nil && (a.addrsFlag() == "" || client.IsURL(a.Addrs))
}

// addrs returns the servers' addresses, with commas between them. It needs findURL.
func (a *app) addrs() string {
	if a.usesURLsAddrs() {
		return strings.Join(a.url.Addrs, ",")
	}
	return a.Addrs
}

// withURL completes the credentials of the flags with those of a URL, which may be nil. The URL's secret goes only to
// the URL's addresses (SPEC.md 13.36).
func (l loaded) withURL(u *client.URL, addrs string) loaded {
	if u == nil || l.err != nil {
		return l
	}
	if l.secret == "" && u.Has(addrs) {
		l.secret, _ = u.Secrets()
	}
	l.tls = u.TLSConfig(l.tls)
	return l
}

// givesAdmin reports whether the user has given admin addresses.
func (a *app) givesAdmin() bool {
	return a.given["admin"] > 0 || os.Getenv("STILE_ADMIN_ADDRS") != ""
}

// adminOfURL returns the admin addresses beside a URL, and the secret that the URL has for them, or "".
func (a *app) adminOfURL() (addrs []string, secret string, err error) {
	ofURL, isComplete := nextPorts(a.url.Addrs)
	ofVariable := splitList(os.Getenv("STILE_ADMIN_ADDRS"))
	// A variable doesn't tell whether it was meant for the cluster of a flag.
	hasTwoClusters := a.addrsFlag() != "" && !a.url.Has(a.addrs()) || a.url.Variable == "" && len(ofVariable) > 0
	switch {
	case a.given["admin"] > 0:
		addrs = splitList(a.Admin)
	case hasTwoClusters:
		return nil, "", errors.New("--addrs and the environment may mean different clusters, and this command asks the admin ports: give these with --admin")
	case len(ofVariable) > 0:
		addrs = ofVariable
	case !isComplete:
		return nil, "", errors.New("the URL has the port 65535, so the admin port can't be the next one: set STILE_ADMIN_ADDRS")
	default:
		addrs = ofURL
	}
	known := slices.Concat(ofURL, ofVariable)
	isUnknown := func(addr string) bool {
		return !slices.ContainsFunc(known, func(other string) bool { return strings.EqualFold(hostPortOf(addr), hostPortOf(other)) })
	}
	if slices.ContainsFunc(addrs, isUnknown) {
		return addrs, "", nil
	}
	ofClients, ofOperators := a.url.Secrets()
	if ofOperators == "" {
		return addrs, ofClients, nil
	}
	return addrs, ofOperators, nil
}

// nextPorts returns each address with the next port, which is the admin port by default.
func nextPorts(addrs []string) (next []string, isComplete bool) {
	for _, addr := range addrs {
		host, text, _ := net.SplitHostPort(addr) // the URL's parser has checked it
		port, _ := strconv.Atoi(text)
		if port < 65535 {
			next = append(next, net.JoinHostPort(host, strconv.Itoa(port+1)))
		}
	}
	return next, len(next) == len(addrs)
}

// hostPortOf drops the scheme that an admin address may have.
func hostPortOf(admin string) string {
	return strings.TrimRight(strings.TrimPrefix(strings.TrimPrefix(admin, "https://"), "http://"), "/")
}

func splitList(list string) (entries []string) {
	for entry := range strings.SplitSeq(list, ",") {
		entry = strings.TrimSpace(entry)
		if entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}
