package config

import (
	"bytes"
	"testing"
)

func wantError(t *testing.T, want string, args ...string) {
	t.Helper()
	_, err := Parse(args, new(bytes.Buffer))
	if err == nil || err.Error() != want {
		t.Errorf("got %v\nwant %s", err, want)
	}
}

func TestGuessedVariables(t *testing.T) {
	const (
		listen = ": did you mean STILE_LISTEN? It takes HOST:PORT"
		secret = ": did you mean STILE_SECRET_FILE? It takes the path of a file that contains the secret"
		addrs  = ": did you mean STILE_ADDRS? It is a variable of clients, which stiled ignores"
	)
	for name, want := range map[string]string{
		"STILE_HOST": listen, "STILE_BIND": listen, "STILE_ADDR": listen, "STILE_LISTEN_ADDRESS": listen,
		"STILE_PASSWORD": secret, "STILE_SECRET": secret,
		"STILE_ENDPOINT": addrs, "STILE_ADRS": addrs,
		"STILE_DATA_DIR":      ": did you mean STILE_STATE_DIR?",
		"STILE_DATADIR":       ": did you mean STILE_STATE_DIR?",
		"STILE_CONFIG_FILE":   ": did you mean STILE_CONFIG?",
		"STILE_TLS_CERT_FILE": ": did you mean STILE_TLS_CERT?",
		"STILE_ACCOUNTS":      ": did you mean STILE_ACCOUNTS_FILE?",
		"STILE_ADMNI":         ": did you mean STILE_ADMIN?",
		"STILE_HOME":          "", "STILE_USER": "", "STILE_ENV": "", "STILE_PATH": "", "STILE_LOG_FILE": "", "STILE_": "",
	} {
		t.Run(name, func(t *testing.T) {
			clean(t)
			t.Setenv(name, "value")
			wantError(t, "the environment has "+name+", but there is no such setting"+want)
		})
	}
}

func TestGuessedVariablesThatOnlyWarn(t *testing.T) {
	for name, want := range map[string]string{
		"STILE_PORT": "STILE_LISTEN. It takes HOST:PORT", "STILE_ADMIN_PORT": "STILE_ADMIN. It", "STILE_HTTP_PORT": "STILE_HTTP. It",
		"STILED_PORT": "STILE_LISTEN", "STILED_HOST": "STILE_LISTEN", "stile_host": "STILE_LISTEN",
		"STILED_DATA_DIR": "STILE_STATE_DIR", "STILED_PASSWORD": "STILE_SECRET_FILE",
	} {
		t.Run(name, func(t *testing.T) {
			clean(t)
			t.Setenv(name, "7000")
			c := warns(t, name+" in the environment is ignored: the setting is "+want)
			if c.Listen != "127.0.0.1:5625" {
				t.Errorf("listen is %s", c.Listen)
			}
		})
	}
}

func TestVariablesThatAreNoGuesses(t *testing.T) {
	clean(t)
	for _, service := range []string{"STILE", "STILED", "STILE_ADMIN", "STILE_HTTP", "STILE_LISTEN", "STILE_XYZ"} {
		for suffix, value := range map[string]string{
			"_PORT": "tcp://10.0.0.1:5625", "_SERVICE_HOST": "10.0.0.1", "_SERVICE_PORT": "5625", "_SERVICE_PORT_CLIENT": "5625",
			"_PORT_5625_TCP": "tcp://10.0.0.1:5625", "_PORT_5625_TCP_PORT": "5625", "_PORT_5625_TCP_ADDR": "10.0.0.1",
		} {
			t.Setenv(service+suffix, value)
		}
	}
	for _, name := range append([]string{"STILED", "STILED_PID", "STILED_ARGS", "STILED_URL", "STILE_XYZ_PORT"}, ofClients...) {
		t.Setenv(name, "7000")
	}
	c := parse(t)
	if len(c.Warnings) > 0 {
		t.Errorf("warnings %q", c.Warnings)
	}
	t.Setenv("STILE_PORT", "7000")
	c = parse(t, "--listen=127.0.0.1:7000")
	if len(c.Warnings) > 0 {
		t.Errorf("with --listen: warnings %q", c.Warnings)
	}
}

func TestGuessedFlagsAndSettings(t *testing.T) {
	clean(t)
	wantError(t, "unknown flag --port: did you mean --listen? It takes HOST:PORT", "--port", "7000")
	wantError(t, "unknown flag --data-dir: did you mean --state-dir?", "--data-dir=/srv/stile")
	refused(t, []string{"--config", file(t, "host: 127.0.0.1\n")}, `there is no setting "host": did you mean listen? It takes HOST:PORT`)
}
