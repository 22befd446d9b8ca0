package client

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stile-lock/stile/client/internal/logqueue"
)

// variables are those that [DialEnv] reads, in the order of SPEC.md 13.26.
var variables = []string{
	"STILE_ADDRS", "STILE_SECRET_FILE", "STILE_TLS", "STILE_TLS_CA", "STILE_TLS_CERT", "STILE_TLS_KEY", "STILE_NAME", "STILE_RETRY_FOR",
	"STILE_PLAINTEXT", "STILE_URL", "STILE_URL_FILE",
}

// addrsVariables are those that give the addresses.
var addrsVariables = []string{"STILE_ADDRS", "STILE_URL", "STILE_URL_FILE"}

const (
	variableTop     = 64 // characters of a name that may be misspelt
	misspeltAtMost  = 2  // characters
	variableOfNodes = "STILE_TLS_CRL"
)

// checkMisspeltAddrs refuses a misspelling of the variables for the addresses if none of them has a value, because the client
// would lock at the local node (SPEC.md 13.26).
func checkMisspeltAddrs(environ []string) error {
	if slices.ContainsFunc(environ, givesAddrs) {
		return nil
	}
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		meant := meantVariable(name)
		isLikeAddrs := strings.HasPrefix(name, "STILE_") && strings.HasPrefix(strings.ToUpper(name), "STILE_ADDR") && name != "STILE_ADDRS"
		if slices.Contains(addrsVariables, meant) || isLikeAddrs {
			printable := strings.Trim(quoted(name), `"`)
			return fmt.Errorf("%w: the environment has %s, but the addresses belong in %s", ErrInvalid, printable, cmp.Or(meant, "STILE_ADDRS"))
		}
	}
	return nil
}

func givesAddrs(entry string) bool {
	name, value, _ := strings.Cut(entry, "=")
	return slices.Contains(addrsVariables, name) && strings.TrimSpace(value) != ""
}

// warnOfMisspelt names the variables that look misspelt. It never shows a value, which may be a secret.
func warnOfMisspelt(log *logqueue.Queue, environ []string) {
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if meant := meantVariable(name); meant != "" {
			log.Warn("stile: an environment variable looks misspelt, and is ignored: rename it", "name", name, "meant", meant)
		}
	}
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
		// STILE_ULR is as near to STILE_TLS as to STILE_URL, and must not lead to the local node.
		if d < least || d == least && hasSameBytes(name, known) {
			least, meant = d, known
		}
	}
	if least > misspeltAtMost && !extends {
		return ""
	}
	return meant
}

func hasSameBytes(a, b string) bool {
	return slices.Equal(slices.Sorted(slices.Values([]byte(a))), slices.Sorted(slices.Values([]byte(b))))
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
