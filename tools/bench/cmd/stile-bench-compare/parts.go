package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/stile-lock/stile/tools/bench/internal/workload"
)

func isPart(w workload.Workload) bool {
	return slices.ContainsFunc(workload.Parts, func(part workload.Workload) bool { return part.Name == w.Name })
}

// writeBlock writes a part's figures into the first page that has its marks, or says why it leaves the block as it is.
func (f *flags) writeBlock(w workload.Workload, table *workload.Table) error {
	if len(f.Page) == 0 || !isPart(w) {
		return nil
	}
	if len(table.Doubts) > 0 && !f.Doubtful {
		fmt.Fprintf(os.Stderr, "the block %s is not written: %s\n", w.Name, strings.Join(table.Doubts, ", "))
		return nil
	}
	var err error
	for _, page := range f.Page {
		err = w.WriteBlock(page, table)
		if !errors.Is(err, workload.ErrNoMarks) {
			break
		}
	}
	return err
}

// writeKeptBlocks writes the blocks of the parts whose figures were kept.
func (f *flags) writeKeptBlocks(workloads []workload.Workload) error {
	for _, w := range workloads {
		content, err := os.ReadFile(f.resultOf(w))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		table := new(workload.Table)
		if err == nil {
			err = json.Unmarshal(content, table)
		}
		if err == nil {
			err = f.writeBlock(w, table)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", f.resultOf(w), err)
		}
	}
	return nil
}
