package setup

import "context"

// Renew issues new certificates for all nodes, and returns the next steps.
//
// The nodes keep their keys. So only one file changes, and no crash can leave a node with a key that doesn't fit its certificate.
func Renew(ctx context.Context, name string, certNames []string) (string, error) {
	return change(ctx, name, func(c *cluster) (*plan, error) {
		err := c.addCertNames(certNames)
		if err != nil {
			return nil, err
		}
		p := new(plan)
		err = c.issue(p, c.Nodes)
		p.say("The URLs stay as they are.")
		c.addInstall(p, "the certificates", certFile)
		p.add("Check that each node shows the new date:", c.stile(operatorsURL, "status"))
		return p, err
	})
}
