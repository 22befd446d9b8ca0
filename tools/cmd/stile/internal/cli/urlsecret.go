package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
)

// Every user of a machine can see a command line, and errors end up in logs and mails. So stile refuses a secret in
// an argument, and repeats no argument that may have one.

const whereURLBelongs = "put a URL with a secret into STILE_URL, or into a file that STILE_URL_FILE names"

var (
	// secretURL also matches in quotes, and with a slash too few. A path or a name may have an @ for other reasons.
	secretURL = lazy.Regexp(`(?is)stiles?:/.*@`)
	anyURL    = lazy.Regexp(`(?i)@|stiles?:/`)

	flagOfError     = lazy.Regexp(`^--[a-z-]+: `)
	variableOfError = lazy.Regexp(`\(from envar (STILE_[A-Z_]+)=`)
)

// checkNoSecret refuses a URL where it doesn't belong. Valid keys and the job's command may contain anything.
func checkNoSecret(command *kong.Context) error {
	for _, flag := range command.Flags() {
		if !flag.Set || flag.PlaceHolder == "KEY" || flag.Name == "shell" {
			continue
		}
		isGiven := givenFlags(command)[flag.Name] > 0
		mayHaveSecret := slices.ContainsFunc(textsOf(flag.Target), func(text string) bool { return isMisplacedURL(flag, text, isGiven) })
		switch {
		case !mayHaveSecret:
		case isGiven || len(flag.Envs) == 0:
			return misplacedURL("--" + flag.Name)
		default:
			return misplacedURL(flag.Envs[0])
		}
	}
	for _, p := range command.Path {
		if p.Positional == nil || p.Positional.Name == "text" {
			continue
		}
		texts := textsOf(p.Positional.Target)
		if p.Positional.Name == "key" && protocol.ValidKey([]byte(texts[0])) { // the error for any other key would repeat it
			continue
		}
		if p.Positional.Name == "command" {
			// No program has such a name, so the URL was meant for stile.
			texts = texts[:min(1, len(texts))]
		}
		if slices.ContainsFunc(texts, secretURL().MatchString) {
			return misplacedURL("an argument")
		}
	}
	return nil
}

func isMisplacedURL(flag *kong.Flag, text string, isGiven bool) bool {
	switch {
	case flag.Name == "addrs":
		return isGiven && strings.Contains(text, "@")
	case flag.Name == "admin":
		return client.IsURL(text)
	case flag.Group != nil && flag.Group.Key == "Security" && !filepath.IsAbs(text):
		return anyURL().MatchString(text) && !exists(text)
	}
	return secretURL().MatchString(text)
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func misplacedURL(where string) error {
	if where == "--addrs" {
		return errors.New("--addrs has a secret, which every user of this machine can see in the list of processes: " + whereURLBelongs)
	}
	return fmt.Errorf("%s is invalid, and is not shown because it looks like a URL: %s", where, whereURLBelongs)
}

// textsOf returns the strings of a flag or an argument.
func textsOf(target reflect.Value) []string {
	if value := reflect.Indirect(target); value.Kind() == reflect.String {
		return []string{value.String()}
	}
	texts, _ := reflect.TypeAssert[[]string](target)
	return texts
}

// withoutURL replaces an error of the parser that repeats a URL.
func withoutURL(err error) error {
	text := err.Error()
	if !anyURL().MatchString(text) {
		return err
	}
	if variable := variableOfError().FindStringSubmatch(text); variable != nil {
		return misplacedURL(variable[1])
	}
	if flag := flagOfError().FindString(text); flag != "" {
		return misplacedURL(strings.TrimSuffix(flag, ": "))
	}
	return misplacedURL("an argument")
}

// keyInHint returns a key for a hint about a wrong command line, where the key may be a misplaced URL.
func keyInHint(key string) string {
	if secretURL().MatchString(key) {
		return "KEY"
	}
	return key
}
