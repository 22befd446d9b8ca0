package admit

import (
	"bytes"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Claim is the claim of a resumed lock (SPEC.md 13.22), with the key and the token of that lock.
type Claim struct {
	Key   []byte
	Token uint64
	grant locktable.TiedGrant
}

const claimInfix = "#resumed-"

// maxKeyInClaim leaves room for the suffix with the longest token.
const maxKeyInClaim = 226

// ClaimKey returns the key of a lock's claim.
func ClaimKey(key []byte, token uint64) []byte {
	end := min(len(key), maxKeyInClaim)
	for end > 0 && end < len(key) && !utf8.RuneStart(key[end]) {
		end--
	}
	return fmt.Appendf(nil, "%s%s%d", key[:end], claimInfix, token)
}

// parseClaim returns the lock that a key claims. The token is 0 for any other key.
func parseClaim(claim []byte) (key []byte, token uint64) {
	at := bytes.LastIndex(claim, []byte(claimInfix))
	if at < 1 {
		return nil, 0
	}
	digits := string(claim[at+len(claimInfix):])
	token, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || digits[0] == '0' {
		return nil, 0
	}
	return claim[:at], token
}

// ClaimsOf returns the claims that an ended process holds in this shard. The caller calls ExitResumed for each,
// before it calls Exit.
func (s *Shard) ClaimsOf(e Exit) []Claim {
	var claims []Claim
	isClaim := func(key []byte) bool {
		_, token := parseClaim(key)
		return token != 0
	}
	for _, grant := range s.Table.TiedGrants(e.Tie, isClaim) {
		key, token := parseClaim(grant.Key)
		claims = append(claims, Claim{key, token, grant})
	}
	return claims
}

// ExitResumed frees a resumed lock of this shard like its claim in ofClaim (SPEC.md 4.10), and reports whether
// that has shortened its lease. The caller has locked both shards: once the claim has ended, the
// lock may belong to the next process.
func (s *Shard) ExitResumed(now locktable.Time, e Exit, c Claim, ofClaim *Shard) bool {
	if s.Mode != contract.Serve || ofClaim.Mode != contract.Serve {
		return false
	}
	ended := ofClaim.Table.TiedOwner(now, c.grant)
	if ended == nil || !e.mayEnd(ended, c.grant.Key) || !e.mayEnd(ended, c.Key) {
		return false
	}
	return s.Table.ExitResumed(now, c.Key, c.Token, ended, e.At+locktable.Time(e.Delay))
}
