package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestAGuessedVariableLeadsToTheRightOne(t *testing.T) {
	const silent, noSuggestion = "silent", ""
	for _, test := range []struct {
		variables string
		status    int
		want      string
	}{
		{"URI=stiles://hunter2@h DSN=h ULR=h", 0, "STILE_URL"},
		{"URLFILE=f URL_PATH=f", 0, "STILE_URL_FILE"},
		{"HOST=h SERVER=h ENDPOINT=h ENDPOINTS=h ADDRESS=h PORT=5625 SERVER_PORT=5625", 0, "STILE_ADDRS"},
		{"ADDR=h ADRS=h ADDRES=h", 125, "STILE_ADDRS"},
		{"ADMIN_URL=h ADMIN_PORT=5626 ADMN_ADRS=h", 0, "STILE_ADMIN_ADDRS"},
		{"PASSWORD=hunter2 TOKEN=hunter2 TOKEN_FILE=f", 0, "STILE_SECRET_FILE"},
		{"SECRET=hunter2 SECRET_FLIE=f", 125, "STILE_SECRET_FILE"},
		{"ADMIN_SECRET=hunter2", 125, "STILE_ADMIN_SECRET_FILE"},
		{"CA=f CACERT=f TLS_CA_FILE=f", 0, "STILE_TLS_CA"},
		{"KEY_FILE=f", 0, "STILE_TLS_KEY"},
		{"SSL=1", 0, "STILE_TLS"},
		{"RETRY=1s", 125, "STILE_RETRY_FOR"},
		{"TTL=1 USER=u DB=1 ENV=e HOME=h TLS_CRL=f", 0, noSuggestion},
		{"=x T=x", 125, noSuggestion},
		{"PORT=tcp://10.0.0.1:5625 ADMIN_PORT=tcp://10.0.0.1:5626 SERVER_PORT=udp://10.0.0.1:1 XYZ_PORT=tcp://10.0.0.1:1", 0, silent},
		{"SERVICE_HOST=10.0.0.1 SERVICE_PORT=5625 SERVER_SERVICE_HOST=10.0.0.1 PORT_5625_TCP=tcp://10.0.0.1:5625 PORT_5625_TCP_PORT=5625", 0, silent},
		{"URL=stiles://hunter2@h URL_FILE=f KEY=k TOKEN=7 TOKENS=7 LISTEN=:1 PEERS=h:1 ADMIN=off", 0, silent},
	} {
		for _, variable := range strings.Fields(test.variables) {
			t.Run(variable, func(t *testing.T) {
				name, value, _ := strings.Cut("STILE_"+variable, "=")
				t.Setenv(name, value)
				status, said := keyOfSays()
				got := strings.TrimPrefix(regexp.MustCompile(`did you mean \w+`).FindString(said), "did you mean ")
				if said == "" {
					got = silent
				}
				if status != test.status || got != test.want || strings.Contains(said, "hunter2") {
					t.Errorf("%d %q, want %d and %q", status, said, test.status, test.want)
				}
			})
		}
	}
}

func TestAPortBesideTheAddressesIsSilent(t *testing.T) {
	t.Setenv("STILE_PORT", "5625")
	t.Setenv("STILE_ADDRS", "h:5625")
	status, said := keyOfSays()
	if status != 0 || said != "" {
		t.Errorf("%d %q", status, said)
	}
}

func keyOfSays() (status int, said string) {
	var out, stderr strings.Builder
	status = Run([]string{"key-of", "text"}, Streams{Out: &out, Err: &stderr})
	return status, stderr.String()
}
