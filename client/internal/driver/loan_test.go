package driver

import "testing"

// The answer to a write can be read, and the socket lent, before its writer is back from that write.
func TestARequestThatABusyWriterTakesEndsTheLoan(t *testing.T) {
	s := &socket{hasWriter: true, loan: loan{state: loanOffered, ended: make(chan struct{}, 1)}}
	s.findWriter()
	if len(s.loan.ended) == 0 {
		t.Error("nobody reads the answer until the loan is over")
	}
}
