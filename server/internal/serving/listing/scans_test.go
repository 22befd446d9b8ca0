package listing

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersShareTheScansOfALargeTable(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		for _, key := range []string{"oldest", "second"} {
			table.hold(key)
			time.Sleep(time.Second)
		}
		want := func(when, key string) {
			t.Helper()
			r, _, err := l.scans.recent(t.Context(), Selection{}, Viewer{Wait: true})
			if err != nil || string(r.longest[0]) != key {
				t.Fatalf("%s: %+v, %v; want %s first", when, r, err, key)
			}
			synctest.Wait()
		}
		want("the first caller waits for a scan", "oldest")
		table.release("oldest")
		want("the next one shares it", "oldest")
		time.Sleep(time.Second)
		want("a scan is due, and the caller does not wait", "oldest")
		want("it has ended", "second")
		table.release("second")
		table.hold("third")
		time.Sleep(time.Minute)
		want("the last scan is too old", "third")

		reads := table.reads
		time.Sleep(time.Minute)
		if l.scans.running || table.reads != reads {
			t.Error("the table is scanned although nobody looks")
		}
	})
}

func TestWhoGetsTheFindingsOfAScan(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		for _, key := range []string{"b/1", "a/2", "a/1"} {
			table.hold(key)
			time.Sleep(time.Second)
		}
		table.hold("a/1", "a/1", "b/1") // waiters
		allowed := "a/"
		only := Selection{Only: func(key []byte) bool { return strings.HasPrefix(string(key), allowed) }}
		want := func(when string, of Selection, most int, by Viewer, keys string, scan Scan) {
			t.Helper()
			busiest, longest, got, err := l.Top(t.Context(), of, most, by)
			if both := first(2, busiest) + ", " + first(2, longest); err != nil || both != keys || got != scan {
				t.Errorf("%s: %q, %+v, %v; want %q, %+v", when, both, got, err, keys, scan)
			}
			synctest.Wait()
		}
		want("a small table", Selection{}, 2, Viewer{}, "a/1 b/1, b/1 a/2", Scan{})
		table.fill()
		scanned := Scan{Ended: true, Began: table.Now()}
		want("no scan has ended", Selection{}, 2, Viewer{}, ", ", Scan{Pending: true})
		want("one has", Selection{}, sharedTop, Viewer{}, "a/1 b/1, b/1 a/2", scanned)
		want("more keys than a scan finds", Selection{}, sharedTop+1, Viewer{}, "a/1 b/1, b/1 a/2", Scan{})
		want("a selection without a name", only, 2, Viewer{}, "a/1, a/2 a/1", Scan{})
		want("an account that waits", only, 2, Viewer{Account: "a", Wait: true}, "a/1, a/2 a/1", scanned)
		allowed = "a/2"
		want("it has lost a key", only, 2, Viewer{Account: "a"}, ", a/2", scanned)
		time.Sleep(2*minScanPause + outdatedSlack)
		scanned.Pending = true
		want("an old scan", Selection{}, 2, Viewer{}, "a/1 b/1, b/1 a/2", scanned)

		c, scan, err := l.RecentPage(t.Context(), Selection{After: []byte("a/1")}, sharedTop, Viewer{Wait: true})
		if keys := first(3, c.Keys); err != nil || !scan.Ended || keys != "a/2 b/1 z/00000" || string(c.Next(nil)) != "z/00098" {
			t.Errorf("a page has %q, then %q: %+v, %v", keys, c.Next(nil), scan, err)
		}
		c, scan, err = l.RecentPage(t.Context(), Selection{}, sharedTop+1, Viewer{})
		if keys := first(2, c.Keys); err != nil || scan != (Scan{}) || keys != "a/1 a/2" {
			t.Errorf("a long page has %q: %+v, %v", keys, scan, err)
		}
	})
}

// Callers who keep asking for new views are all served, and get a quarter of a processor at most.
func TestScansLeaveTheProcessorToClients(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		for i := range 4000 {
			table.hold(fmt.Sprint(i))
		}
		table.perRead = scanSlice
		began := time.Now()
		for i := range 20 {
			_, _ = l.scans.ask(Selection{Prefix: fmt.Append(nil, "meanwhile", i)}, "", topShare)
			time.Sleep(scanSlice)
			synctest.Wait()
			_, scan, err := l.scans.recent(t.Context(), Selection{Prefix: fmt.Append(nil, i)}, Viewer{Wait: true})
			if err != nil || scan.Pending {
				t.Fatal(scan, err)
			}
		}
		worked := time.Duration(table.reads) * table.perRead
		if took := time.Since(began); worked > took*3/10 || worked < took/5 {
			t.Errorf("the scans have worked for %v of %v", worked, took)
		}
	})
}

// A view that comes during a scan gets the next one without being asked for again. Meanwhile it keeps its room.
func TestViewsThatComeDuringAScan(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		table.perRead = time.Millisecond
		ask := func(view int) (known bool) {
			found, _ := l.scans.ask(Selection{Prefix: fmt.Append(nil, view)}, "a", topShare)
			return found != nil
		}
		for view := range accountViews + 1 {
			ask(view)
			synctest.Wait()
		}
		time.Sleep(minScanPause)
		for view := range accountViews + 1 {
			if known := ask(view); known != (view < accountViews) {
				t.Errorf("view %d was scanned: %t", view, known)
			}
		}
	})
}

func TestFindingsAreOutdatedAfterTwoPauses(t *testing.T) {
	for age, want := range map[time.Duration]bool{7*time.Second - 1: false, 7 * time.Second: true} {
		withTable(t, func(t *testing.T, _ *testTable, l *Lister) {
			l.scans.ask(Selection{}, "", topShare)
			time.Sleep(age)
			if _, pending := l.scans.ask(Selection{}, "", topShare); pending != want {
				t.Errorf("after %v a scan is pending: %t", age, pending)
			}
		})
	}
}

func TestAShardIsLockedEquallyLongForManyViews(t *testing.T) {
	withTable(t, func(t *testing.T, table *testTable, l *Lister) {
		const keys, views = 4 * readAtOnce, 16
		for i := range keys {
			table.hold(fmt.Sprint(i))
		}
		var surveys []*survey
		for range views {
			surveys = append(surveys, newSurvey(l.table, Selection{}, 0, 0))
		}
		_, _ = l.table.scanSlowly(t.Context(), surveys)
		if table.reads < keys*views/readAtOnce {
			t.Errorf("%d keys were read for %d views in %d portions", keys, views, table.reads)
		}
	})
}

func TestAnAccountReplacesOnlyItsOwnIdleViews(t *testing.T) {
	var vs views
	of := func(i int) Selection { return Selection{Prefix: fmt.Append(nil, i)} }
	other := vs.of(of(0), "b")
	for i := range 3 * accountViews {
		vs.of(of(i), "a")
	}
	if len(vs.byAccount["a"]) != accountViews || vs.of(of(0), "b") != other {
		t.Errorf("the views are %v", vs.byAccount)
	}
	for _, v := range vs.byAccount["a"] {
		v.urgent = true
	}
	if vs.of(of(-1), "a") != nil {
		t.Error("a view that waits for its scan was replaced")
	}
	if vs.of(Selection{}, "a") == nil {
		t.Error("there is no room for the view of all keys")
	}
}

func TestTheLeastRecentlyUsedViewGoesButNotThatOfTheMetrics(t *testing.T) {
	withTable(t, func(t *testing.T, _ *testTable, l *Lister) {
		ask := func(prefix string) (known bool) {
			found, _ := l.scans.ask(Selection{Prefix: []byte(prefix)}, "", topShare)
			time.Sleep(time.Second)
			return found != nil
		}
		ask("")
		for i := range operatorViews - 1 {
			ask(fmt.Sprint(i))
		}
		ask("0")
		ask("new")
		if !ask("") || !ask("0") || !ask("2") || ask("1") {
			t.Errorf("the views are %v", l.scans.views.byAccount)
		}
	})
}

func BenchmarkSurvey(b *testing.B) {
	table, l := newTable()
	for i := range 1 << 20 {
		table.hold(fmt.Sprint(i))
	}
	for b.Loop() {
		_, _ = newSurvey(l.table, Selection{}, sharedTop, sharedTop).run(b.Context())
	}
}
