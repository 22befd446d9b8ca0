package lines

import (
	"fmt"
	"io"
)

// MaxRead limits the bytes read from one connection or testee, so that a flooding
// target can't exhaust the suite's memory. No scenario needs 1 % of it.
const MaxRead = 64 << 20

// Bounded returns a reader that fails if r has more than most bytes.
func Bounded(r io.Reader, most int) io.Reader { return &bounded{r: r, most: most, left: most} }

type bounded struct {
	r          io.Reader
	most, left int
}

func (b *bounded) Read(p []byte) (int, error) {
	// One extra byte distinguishes EOF from too much data.
	n, err := b.r.Read(p[:min(len(p), b.left+1)])
	if n > b.left {
		n, err = b.left, fmt.Errorf("more than %d bytes came, and nothing more is read", b.most)
	}
	b.left -= n
	return n, err
}
