package plaintext

import "testing"

func TestWhichAddressesAreLocal(t *testing.T) {
	for address, isLocal := range map[string]bool{
		"127.0.0.9:1": true, "[::1]:1": true, "[::ffff:127.0.0.1]:1": true, "0.0.0.0:1": true, "[::]:1": true, ":1": true,
		"10.0.0.1:1": false, "[::ffff:10.0.0.1]:1": false, "[fe80::1%eth0]:1": false, "localhost:1": false,
	} {
		err := control("tcp", address, nil)
		if (err == nil) != isLocal {
			t.Errorf("%s: %v", address, err)
		}
	}
}
