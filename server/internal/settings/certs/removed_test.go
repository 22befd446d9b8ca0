package certs

import (
	"crypto/x509"
	"testing"
)

func TestOnlyAnotherNameOrKeyRemovesACA(t *testing.T) {
	ca := func(name, key, raw string) *x509.Certificate {
		return &x509.Certificate{RawSubject: []byte(name), RawSubjectPublicKeyInfo: []byte(key), Raw: []byte(raw)}
	}
	c, leaf := new(Certs), ca("client", "its key", "leaf")
	c.now.Store(&loaded{clientIssuers: map[issuer]bool{issuerOf(ca("ours", "key", "renewed")): true}})
	for name, test := range map[string]struct {
		chains [][]*x509.Certificate
		want   bool
	}{
		"no certificate":         {nil, false},
		"an expired, renewed CA": {[][]*x509.Certificate{{leaf, ca("ours", "key", "expired")}}, false},
		"one of two chains":      {[][]*x509.Certificate{{leaf, ca("old", "old key", "")}, {leaf, ca("ours", "key", "")}}, false},
		"another key":            {[][]*x509.Certificate{{leaf, ca("ours", "old key", "")}}, true},
	} {
		if got := c.HasRemovedCA(test.chains); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
