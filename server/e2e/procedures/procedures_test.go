package procedures

import "testing"

var modes = []string{"sync", "quorum"}

// Each cluster begins with the machines 1, 2 and 3.
var procedures = []struct {
	name   string
	follow func(t *testing.T, mode string) *cluster
}{
	{"add a first node", listChange{to: []int{4, 1, 2, 3}}.follow},
	{"add a last node", listChange{to: []int{1, 2, 3, 4}}.follow},
	{"replace the first node", listChange{to: []int{4, 2, 3}}.follow},
	{"replace the last node", listChange{to: []int{1, 2, 4}}.follow},
	{"replace the dead first node", listChange{to: []int{4, 2, 3}, dead: true}.follow},
	{"replace the dead last node", listChange{to: []int{1, 2, 4}, dead: true}.follow},
	{"remove the first node", listChange{to: []int{2, 3}}.follow},
	{"remove the last node", listChange{to: []int{1, 2}}.follow},
	{"rotate the client secret", rotation{file: clientSecret}.follow},
	{"rotate the admin secret", rotation{file: adminSecret}.follow},
	{"rotate the read secret", rotation{file: readSecret}.follow},
	{"rotate the cluster secret", rotateClusterSecret},
	{"rotate the secret of an account", rotateAccountSecret},
	{"replace the CA", caChange{}.follow},
	{"replace the CA with mTLS", caChange{mutual: true}.follow},
}

// These changes keep only one node, which is no majority in quorum mode.
var changesOfTwoNodes = map[string]listChange{
	"replace the first of two nodes":      {from: []int{1, 2}, to: []int{4, 2}},
	"replace the dead first of two nodes": {from: []int{1, 2}, to: []int{4, 2}, dead: true},
	"replace the dead last of two nodes":  {from: []int{1, 2}, to: []int{1, 4}, dead: true},
}

func TestProceduresKeepLocks(t *testing.T) {
	for _, procedure := range procedures {
		for _, mode := range modes {
			t.Run(procedure.name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				procedure.follow(t, mode).checkOutcome()
			})
		}
	}
	for name, change := range changesOfTwoNodes {
		for _, mode := range []string{"sync", "async"} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				change.follow(t, mode).checkOutcome()
			})
		}
	}
}

func (c *cluster) checkOutcome() {
	until(c.t, c.checkStatus)

	// Open connections hide a wrong secret or certificate, and a standby hides a wrong address.
	c.restart(c.list)
	c.awaitFirstActive()
	until(c.t, c.checkStatus)
	for _, p := range c.pairs {
		p.finish()
	}
}
