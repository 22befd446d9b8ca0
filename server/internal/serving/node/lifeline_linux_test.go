package node

import (
	"bufio"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/settings/config"
)

func TestOnlyAnOrderlyCloseByTheClientIsAProof(t *testing.T) {
	const tie = "exit-0123456789abcdef"
	for _, how := range []string{"close", "reset", "closed by the node", "another port", "a match after another port", "header of a proxy"} {
		t.Run(how, func(t *testing.T) {
			n := aloneNode(t, Config{Config: with(func(c *config.Config) { c.ProxyProtocol = true })})
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			go func() { _ = n.Serve(l) }()
			nc, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			own, verdict, first := *nc.LocalAddr().(*net.TCPAddr), "direct", ""
			switch how {
			case "another port":
				own.Port, verdict = own.Port-1, "indirect"
			case "a match after another port":
				first, verdict = fmt.Sprintf("X 127.0.0.1:1 %s 0\n", tie), "indirect"
			case "header of a proxy":
				first, verdict = fmt.Sprintf("PROXY TCP4 127.0.0.1 127.0.0.1 %d 1\r\n", own.Port), "indirect"
			}
			_ = nc.SetDeadline(time.Now().Add(time.Minute))
			_, _ = fmt.Fprintf(nc, "%sA k 0 600 %s1\nX %v %s 0\n", first, tie, &own, tie)
			in := bufio.NewScanner(nc)
			if how == "a match after another port" {
				in.Scan()
			}
			for _, want := range []string{"A k 1 600", fmt.Sprint("X ", &own, " ", verdict)} {
				if in.Scan(); in.Text() != want {
					t.Fatalf("received %q, want %q", in.Text(), want)
				}
			}
			switch how {
			case "reset":
				_ = nc.(*net.TCPConn).SetLinger(0)
			case "closed by the node":
				n.slots.each((*conn).shut)
				in.Scan()
			}
			_ = nc.Close()
			n.conns.Wait()
			k, held := n.Key([]byte("k"), 0)
			if kept := held && time.Until(k.Until) > time.Minute; kept == (how == "close") {
				t.Errorf("the lease is kept: %v", kept)
			}
		})
	}
}
