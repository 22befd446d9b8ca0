package listing

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func TestAgesOfALargeTable(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		want := func(when, ages string) {
			t.Helper()
			a := l.Ages()
			if got := fmt.Sprint(a.Grant, a.Waiter, a.Scan); got != ages {
				t.Errorf("%s: grant, waiter and scan are %s old, want %s", when, got, ages)
			}
			synctest.Wait() // for a scan that has begun
		}
		want("an empty table", "0s 0s 0s")
		table.hold("hangs")
		time.Sleep(time.Minute)
		table.fill()
		want("the last scan saw no key", "<nil> 0s 1m0s")
		want("the first large scan", "1m0s 0s 0s")
		table.hold("hangs")
		time.Sleep(10 * time.Second)
		want("the last scan saw no waiter", "1m10s <nil> 10s")
		time.Sleep(10 * time.Second)
		want("both are still there", "1m20s 20s 10s")
		time.Sleep(10 * time.Second)
		table.release("hangs")
		want("both are gone", "1m20s 0s 10s")
		want("the next scan", "30s 0s 0s")

		table.release("hangs")
		table.release("z/00000")
		time.Sleep(time.Minute)
		want("the table is small again", "1m30s 0s 0s")
		table.hold("again")
		time.Sleep(time.Second)
		want("and large", "1m31s 0s 1s")
	})
}

func TestTheOldestJobIsNoLeaderAndNoRecord(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		want := func(when, ages string) {
			t.Helper()
			time.Sleep(time.Minute)
			a := l.Ages()
			if got := fmt.Sprint(a.Job, a.Grant); got != ages {
				t.Errorf("%s: the oldest job and grant are %s old, want %s", when, got, ages)
			}
			synctest.Wait() // for a scan that has begun
		}
		table.hold("once")
		want("a running job", "1m0s 1m0s")
		table.finish("once")
		want("a finished job", "0s 0s")
		table.hold("elected")
		table.ask("elected", locktable.Acquire{})
		table.ask("published", locktable.Acquire{Value: "ann"})
		table.ask("shared", locktable.Acquire{Share: 3})
		want("leaders and a share", "0s 1m0s")
		table.hold("hangs", "hangs")
		want("the next run waits", "1m0s 2m0s")
		table.fill()
		want("the table has become large", "2m0s 3m0s")
		want("after a scan", "3m0s 4m0s")
		table.finish("hangs")
		want("the job has finished since the scan", "3m0s 5m0s")
	})
}

func TestAgesOfATableThatIsLargeFromTheStart(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		table.fill()
		for i := range LargeTable {
			table.finish(fmt.Sprintf("z/%05d", i))
		}
		for _, want := range []string{"<nil> <nil>", "0s 0s"} {
			a := l.Ages()
			if got := fmt.Sprint(a.Grant, a.Job); got != want {
				t.Errorf("among records, the oldest grant and job are %s old, want %s", got, want)
			}
			synctest.Wait()
		}
	})
}
