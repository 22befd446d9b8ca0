package fencing

import (
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

// The epoch file is one line: a mark with the cluster version, the epoch, the node that has taken
// it, the rest of the record, and a checksum of all that.
//
// Every release reads this file first. So its mark keeps older releases out of the whole directory,
// and every later version must keep the mark and the checksum where they are.
const epochMark = "stile-epoch-"

// firstVersion marks the file until the nodes have agreed on a cluster version.
const firstVersion = 1

var (
	errNoEpochFile = errors.New("not an epoch file")
	errChecksum    = errors.New("the checksum is wrong")
)

func withChecksum(body string) string {
	return fmt.Sprintf("%s %08x\n", body, crc32.ChecksumIEEE([]byte(body)))
}

func encodeEpoch(r record, version int) string {
	return withChecksum(fmt.Sprintf("%s%d %d %d %d %d", epochMark, version, r.N, r.Node, r.at, r.ahead))
}

// decodeEpoch reads the file. Of a version above versions.Newest it returns only that version.
func decodeEpoch(text string) (r record, version int, err error) {
	line, _, _ := strings.Cut(text, "\n")
	fields := strings.Split(line, " ")
	number, marked := strings.CutPrefix(fields[0], epochMark)
	v, err := strconv.ParseUint(number, 10, 31)
	if !marked || err != nil || v < firstVersion {
		return record{}, 0, errNoEpochFile
	}
	version = int(v)
	body := strings.Join(fields[:len(fields)-1], " ")
	if withChecksum(body) != line+"\n" {
		return record{}, 0, errChecksum
	}
	if version > versions.Newest {
		return record{}, version, nil
	}
	if version == firstVersion && len(fields) == 4 {
		body += " 0 0" // 37bce33 stored only the epoch and the node
	}
	_, err = fmt.Sscanf(body, epochMark+"%d %d %d %d %d", &v, &r.N, &r.Node, &r.at, &r.ahead)
	asWritten := err == nil && text == line+"\n" && encodeEpoch(r, version) == withChecksum(body)
	inRange := r.N > 0 && r.N <= maxEpoch && r.Node < MaxNodes
	if !asWritten || !inRange {
		return record{}, 0, errNoEpochFile
	}
	return r, version, nil
}
