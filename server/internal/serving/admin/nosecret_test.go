package admin

import (
	"net/http"
	"strings"
	"testing"
)

func TestAdviceOfANodeWithoutSecrets(t *testing.T) {
	_, h := newHandler(t)
	for path, isBreak := range map[string]bool{"/break": true, "/soft-break": true, "/old-secrets/close": false} {
		code, body, _ := get(h, "POST", path)
		warnsOfRestart := strings.Contains(body, "--admin-secret-file") && strings.Contains(body, "loses all locks at a restart")
		if code != http.StatusForbidden || !warnsOfRestart {
			t.Errorf("%s: %d %s", path, code, body)
		}
		offersRelease := strings.Contains(body, "`stile release KEY --token TOKEN`, but only if its holder is dead")
		if offersRelease != isBreak {
			t.Errorf("%s: %s", path, body)
		}
	}
}
