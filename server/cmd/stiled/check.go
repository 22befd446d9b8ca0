package main

import (
	"fmt"

	"github.com/stile-lock/stile/server/internal/settings/config"
)

// checked is the result of --check for settings that Parse has accepted. The problem of an account
// is only a warning: systemd would otherwise refuse everybody's reload because of one team's file.
func checked(cfg *config.Config) string {
	text := "ok: the settings are valid"
	if cfg.Accounts != nil {
		text += fmt.Sprintf("; accounts: %d", cfg.Accounts.File().Len())
	}
	return fmt.Sprintf("%s; warnings: %d", text, len(cfg.Warnings))
}
