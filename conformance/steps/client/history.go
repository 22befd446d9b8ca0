package client

import (
	"errors"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/clienthistory"
)

// registerHistory has the steps of the mixed workload.
func (s *scenario) registerHistory(sc *godog.ScenarioContext) {
	var servers *clienthistory.Servers
	var workload *clienthistory.Workload
	step(sc, `3 servers with one lock table`, func() error {
		err := s.servers(3)
		if err == nil {
			servers = clienthistory.Serve(s.net)
		}
		return err
	})
	step(sc, `a mixed workload runs for (\d+) s, while the servers (.+)`, func(length int, kinds string) (err error) {
		if servers == nil || s.session == nil {
			return errors.New("the workload needs a client, and servers with one lock table")
		}
		workload, err = clienthistory.Run(servers, s.session, s.sessionError, kinds, time.Duration(length)*time.Second)
		return err
	})
	judge := func(expression string, check func(*clienthistory.Workload) error) {
		step(sc, expression, func() error {
			if workload == nil {
				return errors.New("no workload has run")
			}
			return check(workload)
		})
	}
	judge(`the client has never opened a way to two holders`, (*clienthistory.Workload).HadOneHolder)
	judge(`every call has ended`, (*clienthistory.Workload).CallsHaveEnded)
	judge(`the client renews nothing any more`, (*clienthistory.Workload).RenewsNothing)
}
