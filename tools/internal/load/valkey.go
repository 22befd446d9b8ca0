package load

import (
	"fmt"

	"github.com/stile-lock/stile/protocol"
)

// Valkey is the lock of [Redis] without its script: Valkey 9 releases it with DELIFEQ.
type Valkey struct{ Redis }

// Greet implements Wire. It checks that the server has DELIFEQ.
func (Valkey) Greet(c *Conn) error {
	c.Out = append(c.Out, "DELIFEQ stile-bench/none none\r\n"...)
	line, err := c.line()
	if err != nil {
		return fmt.Errorf("DELIFEQ: %w", err)
	}
	if string(line) != ":0" {
		return fmt.Errorf("DELIFEQ is answered %q: use Valkey 9 or later", line)
	}
	return nil
}

func (w Valkey) appendRequest(out []byte, op protocol.Op, s *slot) []byte {
	if op != protocol.OpRelease {
		return w.Redis.appendRequest(out, op, s)
	}
	out = append(out, "*3\r\n$7\r\nDELIFEQ\r\n"...)
	out = appendBulk(out, s.key[:])
	return appendBulk(out, s.nonce[:])
}
