package cli

import "testing"

func TestTheAdvisedReleaseReachesTheNode(t *testing.T) {
	for _, test := range []struct {
		given      Globals
		node, want string
	}{
		{Globals{Addrs: defaultAddrs, Admin: defaultAdmin}, "172.17.0.2:5625", ""},
		{Globals{Addrs: defaultAddrs, Admin: defaultAdmin}, "[::]:9000", " --addrs 127.0.0.1:9000"},
		{Globals{Addrs: defaultAddrs, Admin: "https://[::1]:5626"}, "0.0.0.0:5625", " --addrs '[::1]:5625'"},
		{Globals{Addrs: "a,b", Admin: "a:5626", TLSCA: "my ca.pem"}, "10.0.0.1:5625", " --addrs a,b --tls-ca 'my ca.pem'"},
		{Globals{Addrs: defaultAddrs, SecretFile: "my secret", TLS: true}, "", " --secret-file 'my secret' --tls"},
	} {
		a := &app{Globals: test.given, line: []string{"once", "k", "--", "backup", "--tls"}} // a flag of the job
		got := a.releaseLine("k", 7, reachable(test.node, a.Admin))
		if got != "stile release k --token 7"+test.want {
			t.Errorf("%s gives %q, want the flags %q", test.node, got, test.want)
		}
	}
}
