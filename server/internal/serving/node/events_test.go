package node

import (
	"testing"
	"time"
)

func TestLog(t *testing.T) {
	var l History
	if got := l.Last(); len(got) != 0 {
		t.Errorf("%v", got)
	}
	for i := range 2*KeptEvents + 3 {
		l.Add(Event{Time: time.Unix(int64(i), 0), Kind: EventRole})
	}
	got := l.Last()
	if len(got) != KeptEvents {
		t.Fatalf("%d are kept, want %d", len(got), KeptEvents)
	}
	for i, e := range got {
		if want := int64(2*KeptEvents + 2 - i); e.Time.Unix() != want {
			t.Errorf("number %d is that of %d, want %d", i, e.Time.Unix(), want)
		}
	}
}
