package ratelog

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := slog.New(slog.NewTextHandler(&out, nil))
		for every, w := range map[time.Duration]*Line{Every: {}, time.Minute: {Every: time.Minute}} {
			out.Reset()
			for range 5 {
				w.Log(log, slog.LevelWarn, "client refused")
			}
			time.Sleep(every - time.Nanosecond)
			w.Log(log, slog.LevelWarn, "client refused")
			time.Sleep(time.Nanosecond)
			w.Log(log, slog.LevelWarn, "client refused")
			lines := strings.Split(strings.TrimSpace(out.String()), "\n")
			if len(lines) != 2 || strings.Contains(lines[0], "not_logged") || !strings.HasSuffix(lines[1], "not_logged_before=5") {
				t.Errorf("every %v: logged:\n%s", every, out.String())
			}
		}
	})
}

// An unstable connection causes six lines a second for a minute. The log gets the first ones, then
// one now and then, and in the end the last one.
func TestBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst, every, all = 20, 5 * time.Second, 360
		var out bytes.Buffer
		log := slog.New(slog.NewTextHandler(&out, nil))
		count := func() int { return strings.Count(out.String(), "\n") }
		w := Line{Every: every, Burst: burst}
		for i := range all {
			w.Log(log, slog.LevelInfo, "peer", slog.Int("n", i+1))
			if i+1 == burst && count() != burst {
				t.Errorf("%d lines at once, want %d", count(), burst)
			}
			time.Sleep(time.Minute / all)
		}
		time.Sleep(every)
		synctest.Wait()
		if n := count(); n < burst+10 || n > burst+int(time.Minute/every)+1 {
			t.Errorf("%d lines of %d", n, all)
		}
		last, accounted := 0, 0
		for line := range strings.Lines(out.String()) {
			skipped := 0
			_, rest, _ := strings.Cut(line, " n=")
			fmt.Sscanf(rest, "%d not_logged_before=%d", &last, &skipped)
			accounted += 1 + skipped
			if last != accounted {
				t.Fatalf("line %d says that %d came before", last, accounted-1)
			}
		}
		if last != all {
			t.Errorf("the last line is %d of %d", last, all)
		}
		// After a while without lines the full limit is available again.
		time.Sleep(time.Hour)
		out.Reset()
		for range burst + 1 {
			w.Log(log, slog.LevelInfo, "again")
		}
		if count() != burst || strings.Contains(out.String(), "not_logged") {
			t.Errorf("after an hour:\n%s", &out)
		}
	})
}
