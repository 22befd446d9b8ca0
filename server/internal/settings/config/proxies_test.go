package config_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/settings/config"
)

func TestTrustedProxies(t *testing.T) {
	const web = "--http=127.0.0.1:5627"
	for _, test := range []struct{ other, list, want string }{
		{web, "10.0.0.7, 10.1.2.3/16,::1,fd00::/8,::ffff:10.0.0.8", "[10.0.0.7/32 10.1.0.0/16 ::1/128 fd00::/8 10.0.0.8/32]"},
		{web, "proxy.example", `has "proxy.example": want an IP address or a network`},
		{web, "10.0.0.7:80", "want an IP address or a network"},
		{web, "10.0.0.0/33", "want an IP address or a network"},
		{web, "::ffff:10.0.0.0/104", "want an IP address or a network"},
		{web, strings.Repeat("10.0.0.7,", 1000) + "10.0.0.8", "1001 entries: want at most 1000"},
		{"--admin=off", "10.0.0.7", "needs --http"},
	} {
		cfg, err := config.Parse([]string{test.other, "--http-trusted-proxies", test.list}, io.Discard)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(cfg.TrustedProxies)
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%.80s: got %s, want %s", test.list, got, test.want)
		}
	}
}
