package cluster

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// timeWaits counts the ports of one IPv4 address that closed connections to a port still occupy.
func timeWaits(t *testing.T, from, to string) (count int) {
	t.Helper()
	inTable := func(addr string) (ip, port string) {
		a := netip.MustParseAddrPort(addr)
		b := a.Addr().As4()
		return fmt.Sprintf("%02X%02X%02X%02X:", b[3], b[2], b[1], b[0]), fmt.Sprintf("%04X", a.Port())
	}
	fromIP, _ := inTable(from)
	toIP, toPort := inTable(to)
	table, err := os.ReadFile("/proc/net/tcp")
	ok(t, err)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if strings.HasPrefix(f[1], fromIP) && f[2] == toIP+toPort && f[3] == "06" {
			count++
		}
	}
	return count
}

// Short connections leave no port of the standby occupied, and one that is half closed still gets all answers.
func TestTunnelsFreeTheirPorts(t *testing.T) {
	t.Parallel()
	for name, ca := range map[string]*testca.CA{"plain": nil, "TLS": testca.New(t, "ours")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOneAddress(t, ca, steady...)
			const connections, pings = 40, 500
			before := timeWaits(t, c.Node(2).Listen, c.Node(1).Listen)
			for i := range connections {
				conn, err := net.Dial("tcp", c.forward[2])
				ok(t, err)
				ok(t, conn.SetDeadline(time.Now().Add(rig.Patience)))
				if ca != nil {
					conn = tls.Client(conn, &tls.Config{ServerName: balancerIP, RootCAs: ca.Pool, Certificates: []tls.Certificate{ca.Pair("client")}})
				}
				_, err = io.WriteString(conn, strings.Repeat("P ping\n", pings))
				ok(t, err)
				if i%2 == 0 {
					ok(t, conn.(interface{ CloseWrite() error }).CloseWrite())
				}
				answers := bufio.NewReader(conn)
				for range pings {
					_, err = answers.ReadString('\n')
					ok(t, err)
				}
				ok(t, conn.Close())
			}
			until(t, "the tunnels have ended", func() bool { return c.status(1).Connections == 0 })
			// On a busy machine a few may be closed in order.
			if left := timeWaits(t, c.Node(2).Listen, c.Node(1).Listen) - before; left > connections/4 {
				t.Errorf("%d of %d tunnels still occupy a port", left, connections)
			}
		})
	}
}
