package disk

import "testing"

func TestWhatFileSystemsReport(t *testing.T) {
	const unit, minusFive = 4096, undefined - 4
	for name, c := range map[string]struct {
		counts     blockCounts
		free, size int64
	}{
		"a reserve for root":         {blockCounts{unit, 30, 20, 10}, 10 * unit, 30 * unit},
		"full but for the reserve":   {blockCounts{unit, 30, 20, 0}, 0, 30 * unit},
		"full":                       {blockCounts{unit, 30, 0, 0}, 0, 30 * unit},
		"the reserve is in use":      {blockCounts{unit, 30, 2, minusFive}, 0, 30 * unit},
		"all counts are 0":           {blockCounts{unit, 0, 0, 0}, 0, 0},
		"all counts are -1":          {blockCounts{unit, undefined, undefined, undefined}, 0, 0},
		"only the total":             {blockCounts{unit, 30, undefined, undefined}, 0, 0},
		"the total is 0":             {blockCounts{unit, 0, 10, 10}, 10 * unit, 10 * unit},
		"the total is -1":            {blockCounts{unit, undefined, 10, 10}, 10 * unit, 10 * unit},
		"the available count is -1":  {blockCounts{unit, 30, 20, undefined}, 20 * unit, 30 * unit},
		"the unit is 0":              {blockCounts{0, 30, 20, 10}, 0, 0},
		"the unit is -1":             {blockCounts{-1, 30, 20, 10}, 0, 0},
		"8 EiB":                      {blockCounts{1 << 20, 1 << 43, 1 << 43, 1 << 43}, maxSpace, maxSpace},
		"16 EiB":                     {blockCounts{1 << 20, 1 << 44, 1 << 44, 1 << 44}, maxSpace, maxSpace},
		"8 EiB in units of one byte": {blockCounts{1, 1 << 63, 1 << 63, 1 << 63}, maxSpace, maxSpace},
	} {
		free, size := c.counts.space()
		if free != c.free || size != c.size {
			t.Errorf("%s: %d of %d bytes are free, want %d of %d", name, free, size, c.free, c.size)
		}
	}
}
