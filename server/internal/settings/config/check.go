package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// CheckConfig is the value of Config.Check that validates the settings and their files, and asks no node.
const CheckConfig = "config"

const (
	// minSecret is the length below which a secret can be guessed: the node accepts the right one
	// however many wrong ones came before.
	minSecret = 16
	// maxOverlaps is how many pairs of accounts with the same keys are named.
	maxOverlaps = 20
)

// withCheckValue gives a --check without a value its default, which kong can't do.
func withCheckValue(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		if arg == "--check" && (i == len(args)-1 || strings.HasPrefix(args[i+1], "-")) {
			args[i] = "--check=" + CheckConfig
		}
	}
	return args
}

// checkWarnings returns the warnings that only --check gives: about what may be meant, and about what a
// running node finds out later.
func (c *Config) checkWarnings() (all []string) {
	short := func(whose string, secrets [][]byte) {
		if slices.ContainsFunc(secrets, func(s []byte) bool { return len(s) < minSecret }) {
			all = append(all, fmt.Sprintf("%s has a secret of fewer than %d bytes, which can be guessed: use 24 random bytes", whose, minSecret))
		}
	}
	for _, s := range c.secretFiles() {
		short(s.flag+" "+s.name, (*s.set).All())
	}
	if c.accountFiles != nil {
		for _, path := range slices.Sorted(maps.Keys(c.accountFiles.secrets)) {
			short("the secret-file "+path, c.accountFiles.secrets[path].lines)
		}
		all = append(all, c.Accounts.File().Overlaps(maxOverlaps)...)
	}
	if c.TLS != nil {
		for _, e := range c.TLS.Expiries() {
			all = append(all, e.Problem(time.Now()))
		}
	}
	if c.AuditLog != "" {
		_, err := os.Stat(filepath.Dir(c.AuditLog))
		if err != nil {
			all = append(all, fmt.Sprintf("--audit-log: %v; the node does not start until this directory exists", err))
		}
		info, err := os.Stat(c.AuditLog)
		if err == nil && info.IsDir() {
			all = append(all, fmt.Sprintf("--audit-log: %s is a directory; the node does not start until you give the name of a file", c.AuditLog))
		}
	}
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}
