package service

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/settings/config"
)

func TestTheLogEscapesInvisibleCharacters(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		var out strings.Builder
		Logger(&config.Config{LogFormat: format, LogLevel: "info"}, &out).Info("lock broken", slog.String("key", "é\u009b2J\u202e"))
		if !strings.Contains(out.String(), `"é\u009b2J\u202e"`) {
			t.Errorf("%s: %+q", format, out.String())
		}
	}
}
