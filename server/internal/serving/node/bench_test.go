package node_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"testing"

	"github.com/stile-lock/stile/protocol/testca"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/certs"
)

// BenchmarkAcquire measures an acquire and a release over a real connection: of one key, where
// each request waits for the answer before it, and of 64 keys at once.
func BenchmarkAcquire(b *testing.B) {
	ca := testca.New(b, "bench")
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	files, err := certs.Open(certs.Files{Cert: cert, Key: key})
	if err != nil {
		b.Fatal(err)
	}
	for _, transport := range []string{"tcp", "tls"} {
		for _, keys := range []int{1, 64} {
			b.Run(fmt.Sprintf("%s/keys=%d", transport, keys), func(b *testing.B) {
				last := uint64(100_000_000)
				cfg := node.Config{Config: node.With(), Tokens: func() (uint64, bool) { last++; return last, true }}
				if transport == "tls" {
					cfg.TLS = files
				}
				n := node.New(cfg)
				defer n.Shutdown(context.Background())
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					b.Fatal(err)
				}
				go n.Serve(l)
				nc, err := net.Dial("tcp", l.Addr().String())
				if err != nil {
					b.Fatal(err)
				}
				if transport == "tls" {
					nc = tls.Client(nc, &tls.Config{RootCAs: ca.Pool, ServerName: "127.0.0.1"})
				}
				defer nc.Close()
				var acquires, releases []byte
				for i := range keys {
					acquires = fmt.Appendf(acquires, "A key/%d 0 30\n", i)
				}
				in := bufio.NewReaderSize(nc, 64<<10)
				b.ReportAllocs()
				for b.Loop() {
					if _, err := nc.Write(acquires); err != nil {
						b.Fatal(err)
					}
					releases = releases[:0]
					for range keys {
						line, err := in.ReadSlice('\n')
						if err != nil || line[0] != 'A' {
							b.Fatalf("%q, %v", line, err)
						}
						releases = append(append(releases, 'R'), line[1:bytes.LastIndexByte(line, ' ')]...)
						releases = append(releases, '\n')
					}
					if _, err := nc.Write(releases); err != nil {
						b.Fatal(err)
					}
					if _, err := in.Discard(len(releases)); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
