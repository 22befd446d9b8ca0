package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const oneDay = 24 * time.Hour

// chains issues certificates. Those with the same name have the same key, as a cross-signed root has.
type chains struct {
	t    *testing.T
	keys map[string]ed25519.PrivateKey
	now  time.Time
}

func (c chains) key(name string) ed25519.PrivateKey {
	if c.keys[name] == nil {
		seed := make([]byte, ed25519.SeedSize)
		copy(seed, name)
		c.keys[name] = ed25519.NewKeyFromSeed(seed)
	}
	return c.keys[name]
}

// issue returns a certificate that has so many days left. That of "node" is 30 days old, and that of a CA 1,000.
func (c chains) issue(name, issuer string, days time.Duration) *pem.Block {
	if name == "node" {
		return c.issueFrom(name, issuer, -30, days)
	}
	return c.issueFrom(name, issuer, -1000, days)
}

// issueFrom returns a certificate that is valid between these days, which count from today.
func (c chains) issueFrom(name, issuer string, first, last time.Duration) *pem.Block {
	cert := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: c.now.Add(first * oneDay), NotAfter: c.now.Add(last * oneDay)}
	if name == "node" {
		cert.DNSNames = []string{"n1"}
	} else {
		cert.IsCA, cert.BasicConstraintsValid = true, true
	}
	parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
	der, err := x509.CreateCertificate(rand.Reader, cert, parent, c.key(name).Public(), c.key(issuer))
	if err != nil {
		c.t.Fatal(err)
	}
	return &pem.Block{Type: "CERTIFICATE", Bytes: der}
}

// file returns "" for no blocks.
func (c chains) file(blocks ...*pem.Block) string {
	if len(blocks) == 0 {
		return ""
	}
	var text []byte
	for _, block := range blocks {
		text = append(text, pem.EncodeToMemory(block)...)
	}
	name := filepath.Join(c.t.TempDir(), "file.pem")
	err := os.WriteFile(name, text, 0o600)
	if err != nil {
		c.t.Fatal(err)
	}
	return name
}

func (c chains) files(chain, trusted []*pem.Block) Files {
	key, err := x509.MarshalPKCS8PrivateKey(c.key("node"))
	if err != nil {
		c.t.Fatal(err)
	}
	return Files{Cert: c.file(chain...), Key: c.file(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), CA: c.file(trusted...)}
}

func TestTheChainThatClientsNeedIsWatched(t *testing.T) {
	type blocks = []*pem.Block
	c := chains{t, map[string]ed25519.PrivateKey{}, time.Now()}
	leaf, root := c.issue("node", "issuing", 3), c.issue("root", "root", 900)
	issuing := func(days time.Duration) *pem.Block { return c.issue("issuing", "root", days) }
	cross := func(days time.Duration) *pem.Block { return c.issue("root", "old", days) }
	below, underRoot := c.issue("issuing", "policy", 400), c.issue("node", "root", 300)
	policy, byNextRoot := c.issue("policy", "root", 10), c.issue("issuing", "next", 800)
	shortLived := func(days time.Duration) *pem.Block { return c.issueFrom("issuing", "root", -50, days) }
	for _, tt := range []struct {
		name           string
		chain, trusted blocks
		want           string // the start of the problem
	}{
		{"no chain", blocks{leaf}, nil, ""},
		{"far from its end", blocks{leaf, issuing(400)}, nil, ""},
		{"soon, but after the leaf", blocks{leaf, issuing(10)}, nil, `"CN=issuing" expires`},
		{"expired", blocks{leaf, issuing(-1)}, nil, `"CN=issuing" expired`},
		{"the second of two", blocks{leaf, c.issue("policy", "root", 10), below}, nil, `"CN=policy" expires`},
		{"the second has expired", blocks{leaf, below, c.issue("policy", "root", -1)}, blocks{root}, `"CN=policy" expired`},
		{"renewed in the CA file only", blocks{leaf, issuing(10)}, blocks{root, issuing(400)}, `"CN=issuing" expires`},
		{"renewed in the same file", blocks{leaf, issuing(-1), issuing(400)}, nil, ""},
		{"unrelated", blocks{leaf, issuing(400), c.issue("other", "root", 1)}, nil, ""},
		{"a cross-signed copy of a known root", blocks{leaf, issuing(400), cross(1)}, blocks{root}, ""},
		{"a cross-signed copy beside the root", blocks{leaf, issuing(400), cross(1), root}, nil, ""},
		{"an expired copy of an unknown root", blocks{leaf, issuing(400), cross(-1)}, nil, ""},
		{"an expired copy of a known issuer", blocks{underRoot, cross(-1)}, blocks{root}, ""},
		{"a copy of a known issuer that ended before the leaf began", blocks{underRoot, cross(-40)}, blocks{root}, ""},
		{"an issuer that ended before the leaf began", blocks{leaf, issuing(-40)}, nil, `"CN=issuing" expired`},
		{"short-lived, and after the leaf", blocks{leaf, shortLived(4)}, nil, ""},
		{"short-lived, and with the leaf", blocks{leaf, shortLived(3)}, blocks{root}, ""},
		{"short-lived, and before the leaf", blocks{leaf, shortLived(2)}, nil, `"CN=issuing" expires`},
		{"above a short-lived one", blocks{leaf, c.issueFrom("issuing", "policy", -50, 4), policy}, nil, `"CN=policy" expires`},
		{"renewed by an unknown root", blocks{leaf, byNextRoot, issuing(10)}, blocks{root}, `"CN=issuing" expires`},
		{"renewed by an unknown root, and expired", blocks{leaf, byNextRoot, issuing(-1)}, blocks{root}, `"CN=issuing" expired`},
		{"renewed by an unknown root, below another CA", blocks{leaf, byNextRoot, below, policy}, blocks{root}, `"CN=policy" expires`},
		{"renewed by a known root", blocks{leaf, issuing(10), byNextRoot}, blocks{root, c.issue("next", "next", 900)}, ""},
		{"renewed, but not valid yet", blocks{leaf, c.issueFrom("issuing", "root", 20, 400), issuing(10)}, nil, `"CN=issuing" expires`},
	} {
		files := c.files(tt.chain, tt.trusted)
		expiries, got := open(t, files).Expiries(), ""
		i := slices.IndexFunc(expiries, func(e Expiry) bool { return e.Which == Chain })
		if i >= 0 {
			got = strings.Replace(expiries[i].Problem(time.Now()), " in "+files.Cert, "", 1)
		}
		if !strings.HasPrefix(strings.TrimPrefix(got, "the CA certificate "), tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: the problem is %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestAnExpiredCAIsNamed(t *testing.T) {
	c := chains{t, map[string]ed25519.PrivateKey{}, time.Now()}
	leaf, root := c.issue("node", "issuing", 300), c.issue("root", "root", 5)
	files := c.files([]*pem.Block{leaf, c.issue("issuing", "root", -1)}, []*pem.Block{root})
	problem := open(t, files).Expiries()[1].Problem(time.Now())
	if !strings.Contains(problem, `the authority is "CN=root"`) {
		t.Errorf("the problem of the CA file is %q", problem)
	}
	files.Host = "n1"
	_, err := Open(files)
	if err == nil || !strings.Contains(err.Error(), `because of its CA "CN=issuing"`) {
		t.Errorf("a node of a cluster starts with %v", err)
	}
}
