package config

import (
	"errors"
	"fmt"
)

// checkProtected refuses an address at which everybody could take locks. addr is empty if there is none.
func (c *Config) checkProtected(flag, addr string, h host) error {
	if addr == "" || h.loopback || c.Secrets != nil || c.Accounts != nil || c.TLSClientCA != "" {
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
	hasAdminSecret := c.AdminSecrets != nil || c.ReadSecrets != nil
	if c.Admin != "" && c.AdminRequireSecret && !hasAdminSecret {
		return errors.New("--admin-require-secret needs a secret to ask for: give --admin-secret-file, --read-secret-file or --secret-file")
	}
	if c.Admin != "" && !admin.loopback && !hasAdminSecret {
		if !c.Insecure {
			return fmt.Errorf("--admin %s is reachable from other machines, and the admin server would need no secret: give --admin-secret-file, --read-secret-file or --secret-file, use a loopback address, or --insecure if the network is private", c.Admin)
		}
		c.Warnings = append(c.Warnings, "INSECURE: the admin server at "+c.Admin+" is reachable from other machines and needs no secret: everybody who reaches it sees all keys and clients")
	}
	return nil
}
