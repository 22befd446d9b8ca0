package server

import (
	_ "embed"
	"time"

	"github.com/stile-lock/stile/conformance/internal/mutants/internal/record"
)

// Mutant is a server that is wrong in one rule; see mutants.Mutant.
type Mutant struct {
	Name   string
	Clause string
	On     Config // the rest of its configuration
	Fails  []string
	// As in mutants.Mutant.
	Sometimes []string
}

// Some rules apply only to servers with one of these configurations.
var (
	asksSecret = Config{Secret: "open-sesame"}
	hasLimits  = Config{Connections: 150, Unanswered: 1100, Waiters: 1000, Default: 5 * time.Second, Longest: 60 * time.Second}
	coreOnly   = Config{Core: true}
)

// Different lists correct servers that differ from the reference node. They fail
// only @should scenarios.
var Different = []Mutant{
	{Name: "plain", On: withHTTP},
	// Its queues are short, and its tokens are above 2^63.
	{Name: "core",
		On:    Config{Core: true, Default: 2 * time.Second, Unanswered: 1024, Waiters: 100, Gaps: true, Pieces: true, GrantFirst: true},
		Fails: []string{"S-6.4-thousand", "S-8.4-below-2-63"}},
	// It has all profiles, a secret and limits, and does only what is required.
	{Name: "all",
		On: Config{
			Secret: "s", Default: time.Hour, Longest: 24 * time.Hour, Connections: 250, Unanswered: 4096, Waiters: 2500, Held: 1000, Account: "a",
			Remembers: 10 * time.Second, Late: 20 * time.Millisecond, Chatty: true, Exit: true,
		}},
}

// Mutants has a server for each bug below.
var Mutants []Mutant

//go:embed fails.txt
var recorded string

// add registers a mutant and returns its name, the value of Config.Bug.
func add(m Mutant) string {
	m.Fails, m.Sometimes = record.Complete(recorded, m.Name, m.Fails, m.Sometimes)
	Mutants = append(Mutants, m)
	return m.Name
}

// The bugs. Each breaks one rule, and names the scenario that was made for that rule.
var (
	bugLIFO = add(Mutant{Name: "lifo", Clause: "6.2", // the newest waiter is granted first
		Fails: []string{"S-6.2-end-of-the-line"}})
	bugBarging = add(Mutant{Name: "barging", Clause: "6.2", // a released key is free for a moment
		Fails: []string{"S-6.2-end-of-the-line"}})
	bugSlowHandOver = add(Mutant{Name: "slow-hand-over", Clause: "6.2", // a released key is granted 0.4 s late
		Fails: []string{"S-6.2-at-once"}})
	bugGrantsTwo = add(Mutant{Name: "grants-two", Clause: "6.2", // a release grants to two
		Fails: []string{"S-6.2-end-of-the-line"}})
	bugTokenTwice = add(Mutant{Name: "token-twice", Clause: "8.1", // two grants have one token
		Fails: []string{"S-8.1-next-grant"}})
	bugTokenFalls = add(Mutant{Name: "token-falls", Clause: "8.1", // tokens fall
		Fails: []string{"S-8.1-after-a-lease"}})
	bugTokenPerKey = add(Mutant{Name: "token-per-key", Clause: "8.1", // each key counts its own tokens
		Fails: []string{"S-8.1-many"}})
	bugTokenAtArrival = add(Mutant{Name: "token-at-arrival", Clause: "8.1", // a waiter's token is drawn when its request arrives
		Fails: []string{"S-8.1-drawn-at-the-grant"}})
	bugGrantAfterT = add(Mutant{Name: "grant-after-t", Clause: "6.3", // a request that timed out stays queued
		Fails: []string{"S-6.3-not-after-the-limit"}})
	bugWaitZero = add(Mutant{Name: "wait-zero", Clause: "4.1", // a wait of 0 does not queue
		Fails: []string{"S-4.1-do-not-queue-leaves-nothing"}})
	bugQueuesMinusOne = add(Mutant{Name: "queues-minus-one", Clause: "4.1", // a wait of -1 queues for a moment
		Fails: []string{"S-4.1-do-not-queue"}})
	bugTimesOutLate = add(Mutant{Name: "times-out-late", Clause: "7.3", // a wait ends 0.4 s late
		Fails: []string{"S-7.3-wait"}})
	bugTimesOutEarly = add(Mutant{Name: "times-out-early", Clause: "7.3", // a wait ends when four fifths are over
		Fails: []string{"S-7.3-wait"}})
	bugNeverReclaims = add(Mutant{Name: "never-reclaims", Clause: "7.2", // a lease does not end
		Fails: []string{"S-7.2-chain"}})
	bugReclaimsEarly = add(Mutant{Name: "reclaims-early", Clause: "7.3", // a lease ends when half of it is over
		Fails: []string{"S-7.3-lease"}})
	bugReclaimsLate = add(Mutant{Name: "reclaims-late", Clause: "7.3", // a lease ends 0.4 s late
		Fails: []string{"S-7.3-lease"}})
	bugLongerLease = add(Mutant{Name: "longer-lease", Clause: "7.1", // no lease is under a second
		Fails: []string{"S-7.1-as-asked/milliseconds"}})
	bugLeaseFromRequest = add(Mutant{Name: "lease-from-request", Clause: "7.2", // a lease counts from the request
		Fails: []string{"S-7.2-chain"}})
	bugAnyToken = add(Mutant{Name: "any-token", Clause: "4.2", // any token releases
		Fails: []string{"S-4.2-old-token"}})
	bugOwnConnection = add(Mutant{Name: "own-connection", Clause: "4.2", // only the connection that was granted may release
		Fails: []string{"S-4.2-any-connection"}})
	bugReleaseAlwaysFine = add(Mutant{Name: "release-always-fine", Clause: "4.2", // a release that finds nothing is answered R
		Fails: []string{"S-4.2-old-token"}})
	bugEchoesAnotherKey = add(Mutant{Name: "echoes-another-key", Clause: "3.2", // not-held names another key
		Fails: []string{"S-3.2-echo"}})
	bugAnyOrder = add(Mutant{Name: "any-order", Clause: "3.3", // answers come when they are ready
		Fails: []string{"S-3.3-do-not-queue-in-turn"}})
	bugWholeRequestWaits = add(Mutant{Name: "whole-request-waits", Clause: "3.3", // the request waits with its answer
		Fails: []string{"S-3.3-held-back"}})
	bugRefusalOvertakes = add(Mutant{Name: "refusal-overtakes", Clause: "3.3", // refusals do not take their turn
		Fails: []string{"S-3.3-refusals-in-turn"}})
	bugStaleLease = add(Mutant{Name: "stale-lease", Clause: "3.3", // a delayed answer carries the whole lease
		Fails: []string{"S-3.3-told-late"}})
	bugStopsReading = add(Mutant{Name: "stops-reading", Clause: "3.5", // a connection is not read while an acquire waits
		Fails: []string{"S-11.3-closed"}})
	bugTellsOfTheEnd = add(Mutant{Name: "tells-of-the-end", Clause: "3.1", // the holder is told of the end of its lease
		Fails: []string{"S-3.1-nothing-unsolicited"}})
	bugUnfinishedLine = add(Mutant{Name: "unfinished-line", Clause: "2.2", // a last line without LF is executed
		Fails: []string{"S-2.2-unfinished"}})
	bugKeepsCR = add(Mutant{Name: "keeps-cr", Clause: "2.2", // CR before LF is not dropped
		Fails: []string{"S-2.2-cr-before-lf"}})
	bugEmptyLine = add(Mutant{Name: "empty-line", Clause: "2.2", // an empty line is refused
		Fails: []string{"S-2.2-empty"}})
	bugLongLines = add(Mutant{Name: "long-lines", Clause: "5.1", // a line of any length is skipped
		Fails: []string{"S-5.1-too-long"}})
	bugSpaces = add(Mutant{Name: "spaces", Clause: "2.3", // spaces are taken as in a shell
		Fails: []string{"S-2.3-control-bytes/tab-for-sp"}})
	bugWraps = add(Mutant{Name: "wraps", Clause: "2.5", // big numbers wrap
		Fails: []string{"S-2.5-bad-lease/tenth-digit"}})
	bugFoldsCase = add(Mutant{Name: "folds-case", Clause: "2.6", // keys are case-insensitive
		Fails: []string{"S-2.6-equal-bytes"}})
	bugClosesOnBadKey = add(Mutant{Name: "closes-on-bad-key", Clause: "5.2", // a bad key closes the connection
		Fails: []string{"S-5.2-bad-key"}})
	bugClosesOnBadRequest = add(Mutant{Name: "closes-on-bad-request", Clause: "5.2", // a bad request closes the connection
		Fails: []string{"S-5.2-fields"}})
	bugClosesOnUnknownOp = add(Mutant{Name: "closes-on-unknown-op", Clause: "5.2", On: coreOnly, // an unknown op closes the connection
		Fails: []string{"S-5.2-unknown-op"}})
	bugBadKeyAsRequest = add(Mutant{Name: "bad-key-as-request", Clause: "5.2", // a bad key is called a bad request
		Fails: []string{"S-5.2-bad-key"}})
	bugExtraFields = add(Mutant{Name: "extra-fields", Clause: "5.2", // extra fields of a release are ignored
		Fails: []string{"S-5.2-fields/after-the-token"}})
	bugGhostAfterDrop = add(Mutant{Name: "ghost-after-drop", Clause: "6.5", // a disconnected waiter stays queued
		Fails: []string{"S-6.5-closed-by-the-server"}})
	bugDropReleases = add(Mutant{Name: "drop-releases", Clause: "6.5", // a drop releases what was held
		Fails: []string{"S-6.5-holder-keeps"}})
	bugGoesOn = add(Mutant{Name: "goes-on", Clause: "11.4", // the connection goes on after a line that is no request
		Fails: []string{"S-11.4-not-executed"}})
	bugRevives = add(Mutant{Name: "revives", Clause: "4.3", // a keep revives what has ended
		Fails: []string{"S-4.3-no-revival"}})
	bugKeepAdds = add(Mutant{Name: "keep-adds", Clause: "4.3", // a keep adds to what is left
		Fails: []string{"S-4.3-extends"}})
	bugKeepOnlyExtends = add(Mutant{Name: "keep-only-extends", Clause: "4.3", // a keep does not shorten
		Fails: []string{"S-4.3-shortens"}})
	bugKeepNewToken = add(Mutant{Name: "keep-new-token", Clause: "4.3", // a keep changes the token
		Fails: []string{"S-4.3-any-connection"}})
	bugForgetsNonce = add(Mutant{Name: "forgets-nonce", Clause: "9.2", // a nonce is forgotten when its grant ends
		Fails: []string{"S-9.2-lease-ended"}})
	bugRepeatRenews = add(Mutant{Name: "repeat-renews", Clause: "9.5", // asking again renews the lease
		Fails: []string{"S-9.5-after-a-drop"}})
	bugRepeatNewToken = add(Mutant{Name: "repeat-new-token", Clause: "9.5", // asking again gives a new token
		Fails: []string{"S-9.5-after-a-drop"}})
	bugRepeatWholeLease = add(Mutant{Name: "repeat-whole-lease", Clause: "9.5", // asking again tells of the whole lease
		Fails: []string{"S-9.5-after-a-drop"}})
	bugTakeOverAtTheEnd = add(Mutant{Name: "take-over-at-the-end", Clause: "9.4", // a repeated acquire goes to the end of the queue
		Fails: []string{"S-9.6-comes-back"}})
	bugTakeOverOldTerms = add(Mutant{Name: "take-over-old-terms", Clause: "9.4", // the older request's wait and lease stay
		Fails: []string{"S-9.4-new-limit"}})
	bugTakeOverQueues = add(Mutant{Name: "take-over-queues", Clause: "9.4", // with -1 the place is not given up
		Fails: []string{"S-9.4-gives-up"}})
	bugNoGrace = add(Mutant{Name: "no-grace", Clause: "9.6", // a waiter that dropped is forgotten at once
		Fails: []string{"S-9.6-comes-back"}})
	bugGraceForEver = add(Mutant{Name: "grace-for-ever", Clause: "9.6", // a disconnected waiter is never forgotten
		Fails: []string{"S-9.6-too-late"}})
	bugDetachedBlocks = add(Mutant{Name: "detached-blocks", Clause: "9.6", // a detached waiter holds the others up
		Fails: []string{"S-9.6-is-skipped"}})
	bugCancelForgets = add(Mutant{Name: "cancel-forgets", Clause: "4.4", // a cancel that overtook its acquire is forgotten
		Fails: []string{"S-4.4-unknown"}})
	bugCancelKeepsPlace = add(Mutant{Name: "cancel-keeps-place", Clause: "4.4", // a cancelled acquire stays queued
		Fails: []string{"S-4.4-at-its-turn"}})
	bugCancelKeepsGrant = add(Mutant{Name: "cancel-keeps-grant", Clause: "4.4", // a cancel does not end a grant
		Fails: []string{"S-4.4-again"}})
	bugNormalises = add(Mutant{Name: "normalises", Clause: "2.3", // two spellings of a letter are one key
		Fails: []string{"S-2.3-not-normalised"}})
	bugShortKeys = add(Mutant{Name: "short-keys", Clause: "2.6", // a key of 255 bytes is too long
		Fails: []string{"S-2.6-longest"}})
	bugShortLines = add(Mutant{Name: "short-lines", Clause: "5.1", // a line has at most 1,000 bytes
		Fails: []string{"S-5.1-not-yet"}})
	bugReleaseLater = add(Mutant{Name: "release-later", Clause: "3.4", // a release is answered before it takes effect
		Fails: []string{"S-3.4-release-then-acquire"}})
	bugReentrant = add(Mutant{Name: "reentrant", Clause: "3.5", // a holder is granted its key again
		Fails: []string{"S-3.5-not-reentrant"}})
	bugLeaseUntold = add(Mutant{Name: "lease-untold", Clause: "4.1", // a grant reports two seconds too many
		Fails: []string{"S-4.1-free"}})
	bugNoDefault = add(Mutant{Name: "no-default", Clause: "4.1", // a lease of 0 is refused
		Fails: []string{"S-4.1-default-lease"}})
	bugCancelsElsewhere = add(Mutant{Name: "cancels-elsewhere", Clause: "4.4", // a cancel also ends the grants of other keys under the nonce
		Fails: []string{"S-4.4-only-its-own"}})
	bugHelloOnce = add(Mutant{Name: "hello-once", Clause: "4.6", // a second hello is refused
		Fails: []string{"S-4.6-again"}})
	bugShortNames = add(Mutant{Name: "short-names", Clause: "4.6", // a name of 64 bytes is too long
		Fails: []string{"S-4.6-long-name"}})
	bugShortNonces = add(Mutant{Name: "short-nonces", Clause: "5.2", // a nonce of 32 bytes is too long
		Fails: []string{"S-5.2-longest-nonce"}})
	bugTimeoutForgets = add(Mutant{Name: "timeout-forgets", Clause: "9.2", // a nonce whose wait has ended may be used again
		Fails: []string{"S-9.2-timed-out"}})
	bugSilenceFrees = add(Mutant{Name: "silence-frees", Clause: "11.2", // a connection that is silent for 2 s is closed
		Fails: []string{"S-11.2-idle"}})
	bugOneAtATime = add(Mutant{Name: "one-at-a-time", Clause: "11.7", // a connection is accepted when the one before has said something
		Fails: []string{"S-11.7-silent"}})
	bugLastRelease = add(Mutant{Name: "last-release", Clause: "3.2", // a release is answered with the key of the one before
		Fails: []string{"S-3.2-release-echo"}})
	bugRefusedWaits = add(Mutant{Name: "refused-waits", Clause: "5.4", // a refused acquire is queued
		Fails: []string{"S-5.4-refused-acquire"}})
	bugGreets = add(Mutant{Name: "greets", Clause: "2.1", // a connection that says nothing is greeted
		Fails: []string{"S-2.1-no-greeting"}})
	bugFreeCR = add(Mutant{Name: "free-cr", Clause: "2.2", // a CR before the LF does not count
		Fails: []string{"S-2.2-cr-counts"}})
	bugDropsPieces = add(Mutant{Name: "drops-pieces", Clause: "2.2", // a line that comes in many pieces is lost
		Fails: []string{"S-2.2-pieces"}})
	bugThreeAtOnce = add(Mutant{Name: "three-at-once", Clause: "2.2", // of three lines or more that come at once only the first is read
		Fails: []string{"S-2.2-several"}})
	bugOnlyUTF8 = add(Mutant{Name: "only-utf-8", Clause: "2.3", // a key has to be UTF-8
		Fails: []string{"S-2.3-any-bytes/not-utf-8"}})
	bugVersionLast = add(Mutant{Name: "version-last", Clause: "4.6", // the number of fields of a hello is looked at before its version
		Fails: []string{"S-4.6-version-first/alone"}})
	bugShortNumbers = add(Mutant{Name: "short-numbers", Clause: "2.5", // a wait of nine digits is refused
		Fails: []string{"S-2.5-good-wait/longest"}})
	bugZeroWaitEnds = add(Mutant{Name: "zero-wait-ends", Clause: "2.5", // a wait of 0.000 is over at once
		Fails: []string{"S-2.5-zeros-wait"}})
	bugZeroLease = add(Mutant{Name: "zero-lease", Clause: "2.5", // a lease of 0.000 is not the default
		Fails: []string{"S-2.5-zeros-lease"}})
	bugPaddedKeep = add(Mutant{Name: "padded-keep", Clause: "2.5", // leading zeros in a keep are skipped
		Fails: []string{"S-2.5-bad-keep/leading-zero"}})
	bugPortZero = add(Mutant{Name: "port-zero", Clause: "2.7", // a hello is answered with port 0
		Fails: []string{"S-2.7-hello"}})
	bugEchoesInText = add(Mutant{Name: "echoes-in-text", Clause: "2.8", // the text of an error repeats the line
		Fails: []string{"S-2.8-no-control-bytes"}})
	bugLosesAnswers = add(Mutant{Name: "loses-answers", Clause: "3.1", // every thousandth answer of a connection is lost
		Fails: []string{"S-3.5-pipelined"}})
	bugHelloLater = add(Mutant{Name: "hello-later", Clause: "3.4", On: asksSecret, // a secret counts after 50 ms
		Fails: []string{"S-3.4-hello-then-acquire"}})
	bugUnboundedConnection = add(Mutant{Name: "unbounded-connection", Clause: "3.6", On: hasLimits, // there may be more unanswered than its limit
		Fails: []string{"S-3.6-beyond"}})
	bugSlowDoNotQueue = add(Mutant{Name: "slow-do-not-queue", Clause: "4.1", // a first acquire that does not queue is answered after 0.4 s
		Fails: []string{"S-4.1-do-not-queue-free"}})
	bugTakesNonces = add(Mutant{Name: "takes-nonces", Clause: "4.1", On: coreOnly, // a nonce that is not known of is ignored
		Fails: []string{"S-4.1-no-nonces"}})
	bugKeepsForEver = add(Mutant{Name: "keeps-for-ever", Clause: "4.3", On: hasLimits, // the maximum does not hold for a keep
		Fails: []string{"S-4.3-maximum"}})
	bugKeepEchoesLease = add(Mutant{Name: "keep-echoes-lease", Clause: "4.3", // a keep that the maximum has cut is answered with the lease asked for
		Fails: []string{"S-4.3-lease-granted"}})
	bugCancelMissesDetached = add(Mutant{Name: "cancel-misses-detached", Clause: "4.4", // a detached acquire is not cancelled
		Fails: []string{"S-4.4-detached"}})
	bugPingsAnything = add(Mutant{Name: "pings-anything", Clause: "4.5", // the word of a ping may be ?
		Fails: []string{"S-4.5-bad-word/question"}})
	bugPingNeedsSecret = add(Mutant{Name: "ping-needs-secret", Clause: "4.5", On: asksSecret, // a ping needs the secret
		Fails: []string{"S-4.5-without-secret"}})
	bugBadVersionAsRequest = add(Mutant{Name: "bad-version-as-request", Clause: "4.6", // a missing version is called a bad request
		Fails: []string{"S-4.6-bad-version"}})
	bugForgetsProfiles = add(Mutant{Name: "forgets-profiles", Clause: "4.6", // only the first hello tells of all profiles
		Fails: []string{"S-4.6-hello"}})
	bugForgetsTrustedProfiles = add(Mutant{Name: "forgets-profiles-behind-a-secret", Clause: "4.6", On: asksSecret, // the same
		Fails: []string{"S-10.4-accepted"}})
	bugRefusesSecret = add(Mutant{Name: "refuses-secret", Clause: "4.6", // a secret where none is asked for is refused
		Fails: []string{"S-4.6-secret-not-asked-for"}})
	bugSecretFirst = add(Mutant{Name: "secret-first", Clause: "5.1", On: asksSecret, // the secret is looked at before the fields
		Fails: []string{"S-10.4-form-comes-first"}})
	bugUnboundedLine = add(Mutant{Name: "unbounded-line", Clause: "6.4", On: hasLimits, // more may wait for a key than its limit
		Fails: []string{"S-6.4-queue-full"}})
	bugTakeOverNeedsPlace = add(Mutant{Name: "take-over-needs-place", Clause: "6.4", On: hasLimits, // a place in a full queue is not taken over
		Fails: []string{"S-6.4-take-over"}})
	bugOtherDefault = add(Mutant{Name: "other-default", Clause: "7.1", On: hasLimits, // the default is half of what it is said to be
		Fails: []string{"S-7.1-default"}})
	bugRefusesLongLeases = add(Mutant{Name: "refuses-long-leases", Clause: "7.1", On: hasLimits, // a lease above the maximum is refused
		Fails: []string{"S-7.1-maximum"}})
	bugLowMaximum = add(Mutant{Name: "low-maximum", Clause: "7.1", On: hasLimits, // no lease is above 50 s
		Fails: []string{"S-7.1-sixty"}})
	bugCancelFrees = add(Mutant{Name: "cancel-frees", Clause: "9.2", // a nonce is unknown after a cancel
		Fails: []string{"S-9.2-cancelled"}})
	bugHandedOnForgets = add(Mutant{Name: "handed-on-forgets", Clause: "9.2", // a nonce is unknown when its request was granted after a wait
		Fails: []string{"S-9.2-handed-on"}})
	bugUnauthorizedSpends = add(Mutant{Name: "unauthorized-spends", Clause: "9.2", On: asksSecret, // an acquire without the secret spends its nonce
		Fails: []string{"S-9.2-unauthorized"}})
	bugQueueFullSpends = add(Mutant{Name: "queue-full-spends", Clause: "9.2", On: hasLimits, // an acquire that finds the queue full spends its nonce
		Fails: []string{"S-9.2-queue-full"}})
	bugUnknownAsRequest = add(Mutant{Name: "unknown-as-request", Clause: "10.1", On: coreOnly, // ops of other profiles are called bad requests
		Fails: []string{"S-10.1-no-keep"}})
	bugAcquiresWithoutSecret = add(Mutant{Name: "acquires-without-secret", Clause: "10.4", On: asksSecret, // an acquire needs no secret
		Fails: []string{"S-10.4-unauthorized/acquire"}})
	bugReleasesWithoutSecret = add(Mutant{Name: "releases-without-secret", Clause: "10.4", On: asksSecret, // a release needs no secret
		Fails: []string{"S-10.4-unauthorized/release"}})
	bugKeepsWithoutSecret = add(Mutant{Name: "keeps-without-secret", Clause: "10.4", On: asksSecret, // a keep needs no secret
		Fails: []string{"S-10.4-unauthorized-keep"}})
	bugCancelsWithoutSecret = add(Mutant{Name: "cancels-without-secret", Clause: "10.4", On: asksSecret, // a cancel needs no secret
		Fails: []string{"S-10.4-unauthorized-cancel"}})
	bugSecretForAll = add(Mutant{Name: "secret-for-all", Clause: "10.4", On: asksSecret, // one secret opens all connections
		Fails: []string{"S-10.4-each-connection"}})
	bugNoneIsWrong = add(Mutant{Name: "none-is-wrong", Clause: "10.4", On: asksSecret, // no secret counts as a wrong one
		Fails: []string{"S-10.4-none-is-not-wrong"}})
	bugGuessesForEver = add(Mutant{Name: "guesses-for-ever", Clause: "10.4", On: asksSecret, // a third wrong secret does not close
		Fails: []string{"S-10.4-third-wrong"}})
	bugClosesOnSecond = add(Mutant{Name: "closes-on-second", Clause: "10.4", On: asksSecret, // a second wrong secret closes
		Fails: []string{"S-10.4-two-wrong"}})
	bugBadHelloLocks = add(Mutant{Name: "bad-hello-locks", Clause: "10.4", On: asksSecret, // a wrong secret takes an earlier right one away
		Fails: []string{"S-10.4-stays-in-force"}})
	bugComparesAPrefix = add(Mutant{Name: "compares-a-prefix", Clause: "10.4", On: asksSecret, // a secret is right when it begins right
		Fails: []string{"S-10.4-third-wrong"}})
	bugRudeClose = add(Mutant{Name: "rude-close", Clause: "11.4", // a connection is closed by a reset
		Fails: []string{"S-11.4-line-arrives"}})
	bugTurnsAwaySilently = add(Mutant{Name: "turns-away-silently", Clause: "11.5", On: hasLimits, // a connection over the limit is closed without an error
		Fails: []string{"S-11.5-limit"}})
	bugBlocksOnWrites = add(Mutant{Name: "blocks-on-writes", Clause: "11.6", // nobody is served while a client does not read
		Fails: []string{"S-11.6-slow-reader"}})
	bugHalfALine = add(Mutant{Name: "half-a-line", Clause: "11.7", // nobody is served between the first byte of a line and its LF
		Fails: []string{"S-11.7-half-a-line"}})
	bugTrimsReleases = add(Mutant{Name: "trims-releases", Clause: "2.3", // spaces at the end of a release are ignored
		Fails: []string{"S-2.3-release-spaces"}})
	bugWaitsIn32Bits = add(Mutant{Name: "waits-in-32-bits", Clause: "2.5", // a wait is counted in milliseconds of 32 bits
		Fails: []string{"S-2.5-long-wait"}})
	bugLongWaitsEnd = add(Mutant{Name: "long-waits-end", Clause: "2.5", // a wait of more than an hour is over at once
		Fails: []string{"S-2.5-long-wait"}})
	bugWaitsInHundredths = add(Mutant{Name: "waits-in-hundredths", Clause: "2.5", // a wait is counted in hundredths of a second
		Fails: []string{"S-2.5-short-wait"}})
	bugLeasesIn32Bits = add(Mutant{Name: "leases-in-32-bits", Clause: "2.5", On: hasLimits, // a lease is counted in milliseconds of 32 bits
		Fails: []string{"S-2.5-long-lease"}})
	bugReplacesBytes = add(Mutant{Name: "replaces-bytes", Clause: "2.6", // all invalid UTF-8 bytes count as equal
		Fails: []string{"S-2.6-not-utf-8"}})
	bugSupersededOvertakes = add(Mutant{Name: "superseded-overtakes", Clause: "3.3", // superseded does not take its turn
		Fails: []string{"S-3.3-superseded-in-turn"}})
	bugSpentOvertakes = add(Mutant{Name: "spent-overtakes", Clause: "3.3", // spent does not take its turn
		Fails: []string{"S-3.3-spent-in-turn"}})
	bugHeldBackWhole = add(Mutant{Name: "held-back-whole", Clause: "3.3", // a new grant whose answer was held back is told with its whole lease
		Fails: []string{"S-3.3-granted-meanwhile"}})
	bugKeepsAnsweredLate = add(Mutant{Name: "keeps-answered-late", Clause: "3.3", // a keep is answered 20 ms later
		Fails: []string{"S-3.3-keeps-in-turn"}})
	bugKeepsLast = add(Mutant{Name: "keeps-last", Clause: "3.4", // a keep takes effect after the line that came with it
		Fails: []string{"S-3.4-keep-then-release"}})
	bugCancelsFirst = add(Mutant{Name: "cancels-first", Clause: "3.4", // a cancel takes effect before the acquire that came with it
		Fails: []string{"S-3.4-acquire-then-cancel"}})
	bugCountsTimeouts = add(Mutant{Name: "counts-timeouts", Clause: "3.6", On: hasLimits, // what was answered T counts as unanswered
		Fails: []string{"S-3.6-answered"}})
	bugShortTokens = add(Mutant{Name: "short-tokens", Clause: "4.2", // tokens are compared by their low 32 bits
		Fails: []string{"S-4.2-other-high-bits"}})
	bugZeroIsFourSeconds = add(Mutant{Name: "zero-is-four-seconds", Clause: "4.1", // a wait of 0 is one of 4 s
		Fails: []string{"S-4.1-wait-0-is-no-limit"}})
	bugKeepsOnce = add(Mutant{Name: "keeps-once", Clause: "4.3", // a second keep is answered and changes nothing
		Fails: []string{"S-4.3-again"}})
	bugKeepsFirstGrants = add(Mutant{Name: "keeps-first-grants", Clause: "4.3", // a keep of a grant that came after a wait changes nothing
		Fails: []string{"S-4.3-handed-on"}})
	bugShorterStays = add(Mutant{Name: "shorter-stays", Clause: "4.3", // a lease that was shortened stays short
		Fails: []string{"S-4.3-shorter-then-longer"}})
	bugZeroIsTheLast = add(Mutant{Name: "zero-is-the-last", Clause: "4.3", // a keep with 0 asks for the lease before
		Fails: []string{"S-4.3-zero"}})
	bugCancelSparesHandedOn = add(Mutant{Name: "cancel-spares-handed-on", Clause: "4.4", // a cancel does not end a grant that came after a wait
		Fails: []string{"S-4.4-handed-on"}})
	bugCancelLIFO = add(Mutant{Name: "cancel-lifo", Clause: "6.2", // a key that a cancel frees goes to the newest waiter
		Fails: []string{"S-6.2-fifo-after-a-cancel"}})
	bugBargingAtTheEnd = add(Mutant{Name: "barging-at-the-end", Clause: "6.2", // the key is free for a moment when a lease has ended
		Fails: []string{"S-6.2-no-barging-at-the-end"}})
	bugTakesTurns = add(Mutant{Name: "takes-turns", Clause: "6.2", // a connection is granted a key again when nobody else waits
		Fails: []string{"S-6.2-two-of-one"}})
	bugNoUndo = add(Mutant{Name: "no-undo", Clause: "6.6", // an unsent grant is not undone
		Fails: []string{"S-6.6-held-back"}})
	bugUndoesTheKnown = add(Mutant{Name: "undoes-the-known", Clause: "6.6", // a grant is undone although another connection was told of it
		Fails: []string{"S-6.6-told-elsewhere"}})
	bugPongOvertakes = add(Mutant{Name: "pong-overtakes", Clause: "3.3", // a waiter's grant is written 30 ms late, with its whole lease
		Fails: []string{"S-3.3-pong-in-turn"}})
	bugLeasesInTicks = add(Mutant{Name: "leases-in-ticks", Clause: "7.2", // leases end at the next of a timer's ticks, each 40 ms
		Fails: []string{"S-7.2-to-the-millisecond"}})
	bugNoncePrefix = add(Mutant{Name: "nonce-prefix", Clause: "9.1", // nonces are compared by their first 16 bytes
		Fails: []string{"S-9.1-whole/last-byte"}})
	bugNonceCase = add(Mutant{Name: "nonce-case", Clause: "9.1", // nonces are compared without their case
		Fails: []string{"S-9.1-whole/case"}})
	bugShorterLimitStays = add(Mutant{Name: "shorter-limit-stays", Clause: "9.4", // a place that is taken over keeps its limit where that is sooner
		Fails: []string{"S-9.4-longer-limit"}})
	bugOldConnectionMatters = add(Mutant{Name: "old-connection-matters", Clause: "9.4", // the connection whose request was taken over takes the place with it
		Fails: []string{"S-9.4-old-connection"}})
	bugGraceGoesOn = add(Mutant{Name: "grace-goes-on", Clause: "9.6", // the grace period still ends for a waiter that returned
		Fails: []string{"S-9.6-grace-ends"}})
	bugNoWayBack = add(Mutant{Name: "no-way-back", Clause: "9.6", // a waiter that returns with a wait of -1 gets T, even if the key is free
		Fails: []string{"S-9.6-do-not-queue"}})
	bugForgetsCancelled = add(Mutant{Name: "forgets-cancelled", Clause: "9.7", // a nonce that a cancel has spent is forgotten after 1 s
		Fails: []string{"S-9.7-cancelled"}})
	bugRemembersFew = add(Mutant{Name: "remembers-few", Clause: "9.7", // 1,000 spent nonces are remembered
		Fails: []string{"S-9.7-many"}})
	bugTakesShares = add(Mutant{Name: "takes-shares", Clause: "6.7", On: coreOnly, // a share that is not known of is ignored
		Fails: []string{"S-6.7-no-shares"}})
	bugPermitTooMany = add(Mutant{Name: "permit-too-many", Clause: "6.7", // a key has one holder more than they allow
		Fails: []string{"S-6.7-permits"}})
	bugPermitLost = add(Mutant{Name: "permit-lost", Clause: "6.7", // a share whose lease ended is not free again
		Fails: []string{"S-6.7-dead-holder"}})
	bugWakesAll = add(Mutant{Name: "wakes-all", Clause: "6.7", // one free share is granted to all waiters
		Fails: []string{"S-6.7-one-for-one"}})
	bugWakesOne = add(Mutant{Name: "wakes-one", Clause: "6.7", // when the key is free, one of several readers is granted it
		Fails: []string{"S-6.7-readers-together"}})
	bugReaderOvertakes = add(Mutant{Name: "reader-overtakes", Clause: "6.7", // a reader is granted the key though a writer waits
		Fails: []string{"S-6.7-nobody-overtakes"}})
	bugWriterBesideReaders = add(Mutant{Name: "writer-beside-readers", Clause: "6.7", // a writer is granted the key beside readers
		Fails: []string{"S-6.7-writer-waits"}})
	bugTimeoutBlocks = add(Mutant{Name: "timeout-blocks", Clause: "6.7", // when a writer's wait ends, the readers behind it go on waiting
		Fails: []string{"S-6.7-writer-gives-up"}})
	bugOwnNumber = add(Mutant{Name: "own-number", Clause: "6.7", // only the number of the client that asks counts
		Fails: []string{"S-6.7-smallest-number/holder"}})
	bugHoldersNumber = add(Mutant{Name: "holders-number", Clause: "6.7", // only the numbers of the holders count
		Fails: []string{"S-6.7-smallest-number/client"}})
	bugOldestHoldersNumber = add(Mutant{Name: "oldest-holders-number", Clause: "6.7", // of the holders' numbers, only that of the oldest counts
		Fails: []string{"S-6.7-smallest-number/later-holder"}})
	bugReleaseEndsAll = add(Mutant{Name: "release-ends-all", Clause: "6.7", // a release ends the shares of all holders
		Fails: []string{"S-6.7-own-grant"}})
)
