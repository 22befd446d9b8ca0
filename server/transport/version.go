package transport

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/server/internal/versions"
)

// The versions of the handshake; see the package's comment.
const (
	// version is in the first line, and is all that aa8c2a8 speaks.
	version = 1
	// introducing adds an introduction before each hello.
	introducing = 2

	// offerShift is where the number of a dial has the dialer's highest version.
	offerShift = 56
)

// maxRelease is the greatest length of a release's name.
const maxRelease = 64

// settingsField begins the field of an introduction that has Config.Settings.
const settingsField = "settings="

// introduction is what a node says of its versions and its settings.
type introduction struct {
	speaks   int // the highest cluster version that it allows
	needs    int // the cluster version as it knows it
	release  string
	settings string
}

// unintroduced stands for a node that speaks only the first version of the handshake.
var unintroduced = introduction{speaks: versions.Oldest, needs: versions.Oldest, release: "aa8c2a8"}

// introduction returns this node's.
func (m *Mesh) introduction() introduction {
	own := introduction{speaks: max(m.cfg.MaxVersion, versions.Oldest), needs: versions.Oldest, release: cmp.Or(m.cfg.Release, "unknown")}
	if m.cfg.Version != nil {
		own.needs = m.cfg.Version()
	}
	if m.cfg.Settings != nil {
		own.settings = m.cfg.Settings()
	}
	return own
}

func (i introduction) encode() []byte {
	release := strings.Map(func(r rune) rune {
		if notPrintable(r) {
			return '_'
		}
		return r
	}, i.release)
	text := fmt.Appendf(nil, "%d %d %.*s", i.speaks, i.needs, maxRelease, release)
	if i.settings != "" {
		text = append(text, " "+settingsField+i.settings...)
	}
	return text
}

func notPrintable(r rune) bool { return r <= ' ' || r > '~' }

var errIntroduction = errors.New("the peer's introduction can't be read")

// parseIntroduction ignores further fields, which a later release may add.
func parseIntroduction(text []byte) (introduction, error) {
	f := strings.SplitN(string(text), " ", 5)
	if len(f) < 3 {
		return introduction{}, errIntroduction
	}
	speaks, err1 := strconv.ParseUint(f[0], 10, 31)
	needs, err2 := strconv.ParseUint(f[1], 10, 31)
	release := f[2]
	if err1 != nil || err2 != nil || needs < versions.Oldest || needs > speaks ||
		release == "" || len(release) > maxRelease || strings.ContainsFunc(release, notPrintable) {
		return introduction{}, errIntroduction
	}
	i := introduction{speaks: int(speaks), needs: int(needs), release: release}
	if len(f) > 3 && strings.HasPrefix(f[3], settingsField) {
		i.settings = f[3][len(settingsField):]
	}
	return i, nil
}

// tooOld returns an error if one of two nodes can't speak the cluster version of the other one.
func tooOld(a uint8, ofA introduction, b uint8, ofB introduction) error {
	if ofB.speaks < ofA.needs {
		a, b = b, a
		ofA, ofB = ofB, ofA
	}
	if ofA.speaks >= ofB.needs {
		return nil
	}
	return fmt.Errorf("node %d (release %s) speaks cluster version %d at most, and node %d (release %s) is at version %d, which never falls: "+
		"upgrade node %[1]d, or remove its --max-cluster-version", a, ofA.release, ofA.speaks, b, ofB.release, ofB.needs)
}

var (
	errFirstRelease = errors.New("the peer runs release 37bce33, which can't form a cluster with later ones: stop all nodes, upgrade them, and start them again")
	errWrongProof   = fmt.Errorf("%w: the peer does not have this node's cluster secret: set the same --cluster-secret-file on all nodes", errUnproved)
)

// readFirstAnswer reads the hello or reason and the proof that follow the verdict in the first
// version of the handshake. Release 37bce33 names that version too, but sends 8 more bytes before
// them. Only the proof tells the two forms apart, so it tries the shorter reading first. If both
// are equally long, it returns a hello of 37bce33 too, which the caller can't read.
func (m *Mesh) readFirstAnswer(r io.Reader, transcript []byte) (text []byte, err error) {
	type reading struct{ skip, length int }
	answer := make([]byte, 8+2) // both forms are longer
	if _, err := io.ReadFull(r, answer); err != nil {
		return nil, err
	}
	var readings []reading
	for _, skip := range []int{0, 8} {
		if n := int(binary.LittleEndian.Uint16(answer[skip:])); n <= MaxHello {
			readings = append(readings, reading{skip, n})
		}
	}
	if len(readings) == 0 {
		return nil, fmt.Errorf("a hello of %d bytes, the limit is %d", binary.LittleEndian.Uint16(answer), MaxHello)
	}
	slices.SortStableFunc(readings, func(a, b reading) int { return a.skip + a.length - b.skip - b.length })
	for tried, as := range readings {
		end, have := as.skip+2+as.length, len(answer)
		answer = append(answer, make([]byte, end+proofSize-have)...)
		if _, err := io.ReadFull(r, answer[have:]); err != nil && tried == 0 {
			return nil, err
		} else if err != nil {
			break
		}
		if !hmac.Equal(answer[end:], m.proof(acceptorLabel, slices.Concat(transcript, answer[:end]))) {
			continue
		}
		if as.skip > 0 {
			return nil, errFirstRelease
		}
		return bytes.Clone(answer[2:end]), nil
	}
	return nil, errWrongProof
}
