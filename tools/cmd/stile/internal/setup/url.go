package setup

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
)

const (
	clientsURL    = "clients.url"
	operatorsURL  = "operators.url"
	accountsURLs  = "accounts"
	secretEntropy = 24 // bytes
)

// newSecret has only characters that need no quotes or escapes anywhere. No host has a plus sign, so a URL that has lost
// its @ is malformed. Otherwise a client would look the secret up in DNS, and name it in its error.
func newSecret() string {
	secret := make([]byte, secretEntropy)
	rand.Read(secret)
	return "stile+" + hex.EncodeToString(secret)
}

// A url is the text of a URL (SPEC.md 13.36), in the parts that the commands replace.
type url struct{ scheme, secrets, addresses, rest string }

var urlParts = lazy.Regexp(`^(\w+://)(\S*)@([^\s/?]+)(\S*)$`)

func (u url) line() []byte { return []byte(u.scheme + u.secrets + "@" + u.addresses + u.rest + "\n") }

func addressesOf(list []node) string { return strings.Join(each(list, node.String), ",") }

// writeURL replaces the secrets of a URL, and keeps what the operator may have changed. It creates a missing file.
func (c *cluster) writeURL(file, secrets string) error {
	u, found, err := c.dir.readURL(file)
	if err == nil && !found {
		u, err = c.newURL()
	}
	if err != nil {
		return err
	}
	u.secrets = secrets
	c.dir.write(file, u.line())
	return nil
}

func (c *cluster) newURL() (url, error) {
	certs, err := c.dir.readCAs()
	var encoded []string
	for _, cert := range certs {
		encoded = append(encoded, base64.RawURLEncoding.EncodeToString(cert.Raw))
	}
	return url{scheme: "stiles://", addresses: addressesOf(c.Nodes), rest: "?ca=" + strings.Join(encoded, ",")}, err
}

func (d *directory) readURL(file string) (u url, found bool, err error) {
	content, err := d.readIfThere(file)
	if content == nil || err != nil {
		return url{}, false, err
	}
	parts := urlParts().FindStringSubmatch(strings.TrimSpace(string(textOf(content))))
	if parts == nil {
		return url{}, false, fmt.Errorf("%s has no URL with a secret: correct the file, or move it away", d.path(file))
	}
	return url{parts[1], parts[2], parts[3], parts[4]}, true, nil
}

// updateURLs gives the present addresses to the URLs that have the old ones, and returns their files. A URL with
// other addresses, such as a load balancer's, is the operator's own.
func (c *cluster) updateURLs(p *plan, old []node) (updated []string, err error) {
	ofAccounts, err := c.dir.list(accountsURLs)
	if err != nil {
		return nil, err
	}
	all := []string{clientsURL, operatorsURL}
	for _, name := range ofAccounts {
		if strings.HasSuffix(name, ".url") {
			all = append(all, accountsURLs+"/"+name)
		}
	}
	for _, file := range all {
		u, found, err := c.dir.readURL(file)
		switch {
		case err != nil:
			return nil, err
		case found && u.addresses == addressesOf(old):
			u.addresses = addressesOf(c.Nodes)
			c.dir.write(file, u.line())
			updated = append(updated, c.dir.path(file))
		case found:
			p.say("%s stays as it is, because it has addresses of its own. Make sure that they lead to the new list.", c.dir.path(file))
		}
	}
	return updated, nil
}
