package config

import (
	"errors"
	"fmt"
)

// authenticatesClients reports whether a client needs a secret or a certificate.
func (c *Config) authenticatesClients() bool {
	return c.SecretFile != "" || c.AccountsFile != "" || c.TLSClientCA != ""
}

// exposedAddress returns a setting with an address at which other machines reach the node, or "" if there
// is none. It needs checkCluster.
func (c *Config) exposedAddress(listen, forward, web, admin host) string {
	switch {
	case !listen.loopback:
		return "--listen " + c.Listen
	case c.ListenForward != "" && !forward.loopback:
		return "--listen-forward " + c.ListenForward
	case c.HTTP != "" && !web.loopback:
		return "--http " + c.HTTP
	case c.Admin != "" && !admin.loopback:
		return "--admin " + c.Admin
	case c.Unreachable != "":
		// Something forwards the peers to loopback, and the nodes pass their callers' secrets on to each other.
		return "--advertise " + c.Advertise
	}
	return ""
}

// checkEncrypted refuses a node to which secrets would cross the network in clear text. The cluster secret
// does not count, because it is never sent.
func (c *Config) checkEncrypted(exposed string) error {
	takesSecret := c.Secrets != nil || c.Accounts != nil || c.AdminSecrets != nil || c.ReadSecrets != nil
	mayBeClear := c.Plaintext || c.Insecure
	if exposed == "" || !takesSecret || c.TLSCert != "" || mayBeClear {
		return nil
	}
	return fmt.Errorf("%s is reachable from other machines, and secrets would cross the network in clear text: "+
		"give --tls-cert and --tls-key, or --plaintext if nobody else can read the network's traffic", exposed)
}

// checkProtected refuses an address at which everybody could take locks. addr is empty if there is none.
func (c *Config) checkProtected(flag, addr string, h host) error {
	if addr == "" || h.loopback || c.authenticatesClients() {
		return nil
	}
	if !c.Insecure {
		return fmt.Errorf("%s %s is reachable from other machines, and clients need neither a secret nor a certificate: give --secret-file or --tls-client-ca, or --insecure if the network is private", flag, addr)
	}
	c.Warnings = append(c.Warnings, "INSECURE: "+addr+" is reachable from other machines, and clients need no secret and no certificate")
	return nil
}

// checkAdminProtected refuses an admin address at which everybody could see the locks.
func (c *Config) checkAdminProtected(admin host) error {
	hasSecret := c.AdminSecrets != nil || c.ReadSecrets != nil || c.Secrets != nil
	// With only mTLS or accounts, the port still serves the probes and the accounts, and refuses everything else.
	if c.Admin != "" && c.AdminRequireSecret && !hasSecret && !c.authenticatesClients() {
		return errors.New("--admin-require-secret needs a secret to ask for: give --admin-secret-file, --read-secret-file or --secret-file")
	}
	if c.Admin != "" && !admin.loopback && !hasSecret && !c.AdminRequireSecret {
		if !c.Insecure {
			return fmt.Errorf("--admin %s is reachable from other machines, and the admin server would need no secret: give --admin-secret-file, --read-secret-file or --secret-file, use a loopback address, or --insecure if the network is private", c.Admin)
		}
		c.Warnings = append(c.Warnings, "INSECURE: the admin server at "+c.Admin+" is reachable from other machines and needs no secret: everybody who reaches it sees all keys and clients")
	}
	return nil
}
