package procedures

import (
	"testing"

	"github.com/stile-lock/stile/protocol/testca"
)

// The names of the TLS files. Each machine has its own certificate under the name of the manual's first node.
const (
	caFile     = "ca.pem"
	nodeCert   = "n1.pem"
	nodeKey    = "n1.key"
	clientCert = "backup.pem"
	clientKey  = "backup.key"
)

// A caChange replaces the CA.
type caChange struct {
	mutual bool // the clients have certificates too
}

func (change caChange) follow(t *testing.T, mode string) *cluster {
	settings := documentedSettings(t)
	if change.mutual {
		settings += "tls-client-ca: " + secretsDir + "/" + caFile
	}
	c := newCluster(t, mode, settings)
	issueToClients := func(ca *testca.CA) {
		if change.mutual {
			ca.IssueTo(c.clientsFile(clientCert), c.clientsFile(clientKey), "backup", nil, nil)
		}
	}
	oldCA, newCA := c.ca, testca.New(t, "new")
	both := c.read(oldCA.File) + c.read(newCA.File)
	issueToClients(oldCA)
	c.setUp()

	c.follow("security.md", "Replace the CA", []step{
		{"Give every node a CA file that contains both the old CA and the new CA. Wait until each node logs `changed file reloaded`.", func() {
			c.awaitReload("", func() { c.giveNodes(caFile, both) })
		}},
		{"Give every client and Prometheus that CA file too. In the URLs, put both CAs into `ca`, with a comma between them. " +
			"With mTLS, give each client a certificate from the new CA.", func() {
			c.giveClients(caFile, both)
			issueToClients(newCA)
		}},
		{"Restart each client that doesn't read these from files that environment variables name.", func() { c.restartClients(readsFilesOnce) }},
		{"Give every node a certificate from the new CA. Wait until each node logs `changed file reloaded`.", func() {
			c.awaitReload("", func() { c.issueToNodes(newCA) })
		}},
		{"Remove the old CA from the CA files and the URLs.", func() { c.trustOnly(newCA) }},
	})
	return c
}
