package tablefile

import (
	"testing"

	"github.com/stile-lock/stile/server/internal/core/cluster"
)

func TestABatchWithoutANoteFollowsOneWithANote(t *testing.T) {
	var c composer
	c.begin(1, new(cluster.Note))
	c.begin(1, nil)
	if got := len(c.logBatch()); got != headerLen {
		t.Errorf("the batch has %d bytes, want %d", got, headerLen)
	}
}
