package cli

import "testing"

func TestAddressesForClientsDoNotMoveTheAdminAddress(t *testing.T) {
	for addrs, want := range map[string]bool{
		"127.0.0.1:5625":                 false,
		"localhost":                      false,
		"127.0.0.1:5635, localhost:5625": false,
		"127.0.0.1:5635":                 true,
		"lock1,lock2":                    true,
		"10.0.0.1:5625":                  true,
	} {
		got := lacksDefaultNode(addrs)
		if got != want {
			t.Errorf("%s: %v, want %v", addrs, got, want)
		}
	}
}
