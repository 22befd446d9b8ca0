package transport

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

const (
	// lineVersion is in the first line. handshakeVersion is in the number of the dial, and is the acceptor's first byte.
	lineVersion, handshakeVersion = 1, 2

	// offerShift is where the number of a dial has the dialer's highest version.
	offerShift = 56
)

// maxRelease is the greatest length of a release's name.
const maxRelease = 64

// settingsField begins the field of an introduction that has Config.Settings.
const settingsField = "settings="

// storesField follows the settings if Config.Stores is set.
const storesField = "stores"

// introduction is what a node says of its versions and its settings.
type introduction struct {
	speaks   int // the highest cluster version that it allows
	needs    int // the cluster version as it knows it
	release  string
	settings string
	stores   bool
}

// introduction returns this node's.
func (m *Mesh) introduction() introduction {
	own := introduction{speaks: cmp.Or(m.cfg.MaxVersion, versions.Oldest), needs: versions.Oldest, release: cmp.Or(m.cfg.Release, "unknown"), stores: m.cfg.Stores}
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
	text := fmt.Appendf(nil, "%d %d %.*s %s%s", i.speaks, i.needs, maxRelease, release, settingsField, i.settings)
	if i.stores {
		text = append(text, " "+storesField...)
	}
	return text
}

func notPrintable(r rune) bool { return r <= ' ' || r > '~' }

// ErrVersion says that two nodes have no version in common.
var ErrVersion = errors.New("the versions don't fit")

var (
	errOldRelease   = fmt.Errorf("%w: the peer's release is too old for this one: upgrade all nodes to the previous release first, as the changelog says", ErrVersion)
	errIntroduction = errors.New("the peer's introduction can't be read")
)

// parseIntroduction ignores further fields, which a later release may add.
func parseIntroduction(text []byte) (introduction, error) {
	f := strings.Split(string(text), " ")
	if len(f) < 3 {
		return introduction{}, errIntroduction
	}
	// Such a peer may speak cluster version 4, but it can't read all messages of that version.
	if len(f) == 3 || !strings.HasPrefix(f[3], settingsField) {
		return introduction{}, errOldRelease
	}
	speaks, err1 := strconv.ParseUint(f[0], 10, 31)
	needs, err2 := strconv.ParseUint(f[1], 10, 31)
	release := f[2]
	if err1 != nil || err2 != nil || needs > speaks ||
		release == "" || len(release) > maxRelease || strings.ContainsFunc(release, notPrintable) {
		return introduction{}, errIntroduction
	}
	return introduction{speaks: int(speaks), needs: int(needs), release: release, settings: f[3][len(settingsField):], stores: slices.Contains(f[4:], storesField)}, nil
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

var errWrongProof = fmt.Errorf("%w: the peer does not have this node's cluster secret: set the same --cluster-secret-file on all nodes", errUnproved)
