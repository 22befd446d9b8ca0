package procedures

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
)

// A rotation changes the client, admin or read secret.
type rotation struct{ file string }

func (r rotation) follow(t *testing.T, mode string) *cluster {
	c := newCluster(t, mode, documentedSettings(t))
	if r.file == readSecret {
		c.operatorFile = readSecret
	}
	c.setUp()
	oldSecret, newSecret := c.read(c.clientsFile(r.file)), rand.Text()

	c.follow("security.md", "Rotate the client, admin or read secret", []step{
		{"On every node, put the new secret on the first line of the file, and the old secret on the second line. " +
			"Wait until each node logs `changed file reloaded` with `accepted=2`.", func() {
			c.awaitReload("accepted=2", func() { c.giveNodes(r.file, newSecret+"\n"+oldSecret) })
			until(t, c.checkStatus)
		}},
		{"Give the clients the new secret, also in their URLs.", func() {
			c.giveClients(r.file, newSecret)
			until(t, c.checkStatus)
		}},
		{"Restart each client that doesn't read it from a file. Without `admin-secret-file`, Prometheus may be using the client secret too.", func() {
			if r.file == c.clientFile {
				c.restartClients(readsFilesOnce)
			}
		}},
		{"On every node, remove the old secret from the file.", func() {
			c.awaitReload("accepted=1", func() { c.giveNodes(r.file, newSecret) })
		}},
	})
	return c
}

func rotateClusterSecret(t *testing.T, mode string) *cluster {
	c := newCluster(t, mode, documentedSettings(t))
	c.setUp()
	oldSecret, newSecret := c.read(c.clientsFile(clusterSecret)), rand.Text()

	c.follow("security.md", "Rotate the cluster secret", []step{
		{"On every node, put the new secret on the first line of the file, and the old secret on the second line. " +
			"Wait until each node logs `changed file reloaded` with `accepted=2`.", func() {
			c.awaitReload("accepted=2", func() { c.giveNodes(clusterSecret, newSecret+"\n"+oldSecret) })
		}},
		{"On every node, remove the old secret from the file.", func() {
			c.awaitReload("accepted=1", func() { c.giveNodes(clusterSecret, newSecret) })
		}},
	})
	return c
}

func rotateAccountSecret(t *testing.T, mode string) *cluster {
	const account = "billing"
	settings := documentedSettings(t)
	c := newCluster(t, mode, settings+"accounts-file: "+secretsDir+"/accounts.yaml")
	accounts := documentedFile(t, "accounts.md", "Create an account")
	c.giveNodes("accounts.yaml", strings.ReplaceAll(accounts, "secrets/", ""))
	c.clientFile = accountSecret
	c.setUp()
	oldSecret, newSecret := c.read(c.clientsFile(accountSecret)), rand.Text()
	awaitOldSecrets := func(want string, flags ...string) {
		until(t, func() error {
			output, err := c.command(c.list, append([]string{"old-secrets", account}, flags...)...)
			if err == nil && !strings.Contains(output, want) {
				return fmt.Errorf("stile old-secrets does not print %q:\n%s", want, output)
			}
			return err
		})
	}

	c.follow("accounts.md", "Change an account's secret", []step{
		{"On every node, put the new secret on the first line of the account's secret file, and the old secret on the second line. " +
			"Wait until each node logs `changed file reloaded` with the account's name in `two_secrets`.", func() {
			c.awaitReload("two_secrets="+account, func() { c.giveNodes(accountSecret, newSecret+"\n"+oldSecret) })
		}},
		{"Give the clients the new secret.", func() { c.giveClients(accountSecret, newSecret) }},
		{"Restart each client that is not configured with a secret file.", func() { c.restartClients(readsFilesOnce) }},
		{"Run `stile old-secrets billing --close` with the admin secret. The clients reconnect and keep their locks.", func() {
			awaitOldSecrets(string(rereadsFiles), "--close")
		}},
		{"Run `stile old-secrets billing`. A client that is still listed lacks the new secret.", func() { awaitOldSecrets("No connection") }},
		{"Remove the second line. Each node then closes the connections that use the old secret.", func() {
			c.awaitReload("", func() { c.giveNodes(accountSecret, newSecret) })
		}},
	})
	return c
}
