package protocol

import (
	"testing"
	"time"
)

func TestAppendAcquireWithoutShare(t *testing.T) {
	key := []byte("k")
	if got := string(AppendAcquire(nil, key, 0, time.Second, nil)); got != "A k 0 1\n" {
		t.Errorf("without a share: %q", got)
	}
	if got := string(AppendAcquire(nil, key, 0, time.Second, nil, 3)); got != "A k 0 1 /3\n" {
		t.Errorf("with a share: %q", got)
	}
	defer func() {
		if recover() == nil {
			t.Error("two shares were accepted")
		}
	}()
	AppendAcquire(nil, key, 0, time.Second, nil, 2, 3)
}
