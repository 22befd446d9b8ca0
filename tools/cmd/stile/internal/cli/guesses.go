package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// A guess is a group of names that newcomers try for a variable.
type guess struct {
	names []string // without STILE_
	right string
	takes string
}

var guesses = []guess{
	{strings.Fields("URLS URI DSN SERVER_URL"), urlVariable, "stiles://SECRET@HOST,…"},
	{strings.Fields("URL_PATH URI_FILE"), urlFileVariable, "the path of a file with the URL"},
	{
		strings.Fields("ADDR ADDRESS ADDRESSES HOST HOSTS HOSTNAME PORT SERVER SERVERS SERVER_ADDR SERVER_ADDRESS SERVER_HOST SERVER_PORT ENDPOINT ENDPOINTS NODE NODES"),
		"STILE_ADDRS", "HOST:PORT,…",
	},
	{
		strings.Fields("ADMIN_ADDR ADMIN_ADDRESS ADMIN_ADDRESSES ADMIN_HOST ADMIN_HOSTS ADMIN_PORT ADMIN_URL ADMIN_SERVER ADMIN_ENDPOINT ADMIN_ENDPOINTS"),
		"STILE_ADMIN_ADDRS", "HOST:PORT,…",
	},
	{
		strings.Fields("SECRET PASSWORD PASS PASSWD AUTH AUTH_TOKEN API_KEY API_TOKEN ACCESS_TOKEN PASSWORD_FILE TOKEN_FILE"),
		"STILE_SECRET_FILE", takesSecretFile,
	},
	{strings.Fields("ADMIN_SECRET ADMIN_PASSWORD ADMIN_TOKEN ADMIN_PASSWORD_FILE ADMIN_TOKEN_FILE"), "STILE_ADMIN_SECRET_FILE", takesSecretFile},
	{strings.Fields("SSL USE_SSL USE_TLS TLS_ENABLED"), "STILE_TLS", "true or false"},
	{strings.Fields("CA CA_FILE CAFILE CACERT CA_CERT SSL_CA TLS_CA_FILE TLS_CAFILE TLS_CACERT TLS_CA_CERT"), "STILE_TLS_CA", takesPEMFile},
	{strings.Fields("CERT CERT_FILE CLIENT_CERT SSL_CERT TLS_CERT_FILE TLS_CLIENT_CERT"), "STILE_TLS_CERT", takesPEMFile},
	{strings.Fields("KEY_FILE CLIENT_KEY SSL_KEY TLS_KEY_FILE TLS_CLIENT_KEY"), "STILE_TLS_KEY", takesPEMFile},
	{strings.Fields("CLIENT_NAME CLIENT_ID"), "STILE_NAME", "the name that operators see"},
}

const (
	takesSecretFile = "the path of a file with the secret"
	takesPEMFile    = "the path of a PEM file"
)

func guessOf(name string) (guess, bool) {
	for _, g := range guesses {
		if slices.Contains(g.names, strings.TrimPrefix(name, "STILE_")) {
			return g, true
		}
	}
	return guess{}, false
}

// warningAboutValue returns a warning, or "", for a variable that Kubernetes or stile lock may set. Only its
// value shows that a user has guessed the name. There is no warning if the right variable is set too,
// because a script may build that from STILE_PORT.
func warningAboutValue(name, value string) string {
	isFencingToken := strings.Trim(value, "0123456789") == ""
	if name == "STILE_TOKEN" && !isFencingToken && os.Getenv("STILE_SECRET_FILE") == "" && !hasURLVariable() {
		return "STILE_TOKEN is for a lock's fencing token, which is a number: did you mean STILE_SECRET_FILE? It takes " + takesSecretFile
	}
	g, guessed := guessOf(name)
	isOfService := strings.Contains(value, "://") // like tcp://10.0.0.1:5625
	if !guessed || isOfService || value == "" || os.Getenv(g.right) != "" || hasURLVariable() {
		return ""
	}
	return g.warning(name)
}

func (g guess) question() string {
	return fmt.Sprintf("did you mean %s? It takes %s", g.right, g.takes)
}

func (g guess) warning(name string) string {
	return name + " is ignored, because there is no such setting: " + g.question()
}
