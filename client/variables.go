package client

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stile-lock/stile/client/internal/logqueue"
)

// variables are those that [DialEnv] reads, in the order of SPEC.md 13.26.
var variables = []string{
	"STILE_ADDRS", "STILE_SECRET_FILE", "STILE_TLS", "STILE_TLS_CA", "STILE_TLS_CERT", "STILE_TLS_KEY", "STILE_NAME", "STILE_RETRY_FOR",
	"STILE_PLAINTEXT",
}

const (
	variableTop     = 64 // characters of a name that may be misspelt
	misspeltAtMost  = 2  // characters
	variableOfNodes = "STILE_TLS_CRL"
)

// checkVariables names the variables that look misspelt. It never shows a value, which may be a secret. A misspelt
// STILE_ADDRS is an error, because the client would lock at the local node (SPEC.md 13.26).
func checkVariables(log *logqueue.Queue, environ []string) error {
	hasAddrs := slices.ContainsFunc(environ, func(entry string) bool { return strings.HasPrefix(entry, "STILE_ADDRS=") })
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		meant := meantVariable(name)
		meansAddrs := meant == "STILE_ADDRS" || strings.HasPrefix(name, "STILE_") && strings.HasPrefix(strings.ToUpper(name), "STILE_ADDR")
		if meansAddrs && !hasAddrs {
			return fmt.Errorf("%w: %q: there is no such setting: the addresses belong in STILE_ADDRS", ErrInvalid, name)
		}
		if meant != "" {
			log.Warn("stile: an environment variable looks misspelt, and is ignored: rename it", "name", name, "meant", meant)
		}
	}
	return nil
}

// meantVariable returns the variable that name is a misspelling of, or "".
func meantVariable(name string) (meant string) {
	exempt := slices.Contains(variables, name) || name == variableOfNodes
	if exempt || !strings.HasPrefix(name, "STILE_") || utf8.RuneCountInString(name) > variableTop {
		return ""
	}
	name = strings.ToUpper(name)
	least, extends := variableTop, false
	for _, known := range variables {
		if known != "STILE_TLS" && strings.HasPrefix(name, known) {
			extends = true
		}
		d := editDistance([]rune(name), []rune(known))
		if d < least {
			least, meant = d, known
		}
	}
	if least > misspeltAtMost && !extends {
		return ""
	}
	return meant
}

// editDistance is the number of characters to insert, delete or replace.
func editDistance(a, b []rune) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range a {
		diagonal := row[0]
		row[0] = i + 1
		for j := range b {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, row[j+1]+1, row[j]+1)
		}
	}
	return row[len(b)]
}
