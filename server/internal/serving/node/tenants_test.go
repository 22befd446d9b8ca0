package node

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stile-lock/stile/protocol"
)

// pour sends lines, and throws their answers away.
func (c *talk) pour(lines string) {
	go func() { _, _ = io.Copy(io.Discard, c.in) }()
	_, _ = io.WriteString(c.nc, lines)
	synctest.Wait()
}

func TestRefusalsOnTheWireAndOverHTTPAreSummedUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, audited := auditedNode(t, nil)
		var flood strings.Builder
		for i := range 2000 {
			fmt.Fprintf(&flood, "R key%d 1\n", i)
			client := &net.TCPAddr{IP: net.IPv4(10, 0, byte(i>>8), byte(i))}
			gateway{Node: n}.Refused(client, fmt.Append(nil, "key", i), protocol.CodeUnauthorized)
		}
		talkTo(t, n).pour(flood.String())
		calm := talkTo(t, n)
		calm.want("A calm 0 30", "A calm 1")
		calm.want("R calm 1", "R calm 1")
		lines := audited()
		if len(lines) != 1+100+64 || lines[0] != "grant calm released" || n.AuditDropped() > 0 {
			t.Errorf("%d lines, %d dropped, the first is %q", len(lines), n.AuditDropped(), lines[0])
		}
	})
}

func TestNoClientFloodsTheLog(t *testing.T) {
	withTenants(t, func(w tenants) {
		var log bytes.Buffer
		w.n.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		for i := range 100 {
			for _, lines := range []string{
				fmt.Sprintf("H 1 me guess%d\nA k 0 0\n", i), "PROXY TCP4 1\n", "N 1\n", "\x16\x03",
				"H 1 me busy\nA other 0 0\nR busy/k 1\nnonsense\n",
			} {
				c := w.dial(byte(1+i), "")
				c.pour(lines)
				_ = c.nc.Close()
				synctest.Wait()
			}
		}
		if lines := strings.Count(log.String(), "\n"); lines > 4 {
			w.t.Errorf("%d lines are logged:\n%.2000s", lines, &log)
		}
	})
}

func TestAnAccountWithManyKeysLeavesTheHistoryOfAnother(t *testing.T) {
	withTenants(t, func(w tenants) {
		calm := w.dial(1, "calm")
		calm.want("A calm/job 0 30", "A calm/job 1")
		calm.want("R calm/job 1", "R calm/job 1")
		var flood strings.Builder
		for i := range 12_000 {
			fmt.Fprintf(&flood, "A busy/%d/k 0 30\nR busy/%[1]d/k %d\n", i, i+2)
		}
		w.dial(2, "busy").pour(flood.String())
		ofBusy, _ := w.n.Past(func(key []byte) bool { return key[0] == 'b' }, 20_000)
		ofCalm, _ := w.n.Past(func(key []byte) bool { return key[0] == 'c' }, 10)
		if len(ofCalm) != 1 || len(ofBusy) < 4000 || len(ofBusy) > 8192 {
			w.t.Errorf("the history has %d grants of the busy account, and %d of the calm one", len(ofBusy), len(ofCalm))
		}
	})
}
