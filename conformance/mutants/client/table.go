package client

import (
	_ "embed"
	"time"

	"github.com/stile-lock/stile/conformance/mutants/internal/record"
)

// Mutant is a client that is wrong in one rule; see mutants.Mutant.
type Mutant struct {
	Name   string
	Clause string
	Faults Faults

	Fails, Sometimes []string // as in mutants.Mutant
}

// Different lists correct clients that differ from the Go client.
var Different = []Mutant{
	{Name: "plain"},
	{Name: "other rotation start, R and K rotated too, an extra dial", Faults: Faults{StartLast: true, RotatesR: true, ExtraDial: true},
		Fails: []string{"C-13.4-release-goes-home", "C-13.4-keep-goes-home", "C-13.4-cancel-goes-home"}},
}

//go:embed fails.txt
var recorded string

func init() {
	for i, m := range Mutants {
		Mutants[i].Fails, Mutants[i].Sometimes = record.Complete(recorded, m.Name, m.Fails, m.Sometimes)
	}
}

// Mutants lists the wrong clients. Each names the scenario that was made for its rule.
var Mutants = []Mutant{
	{Name: "one-connection", Clause: "13.1", Faults: Faults{OneConnection: true}, Fails: []string{"C-13.1-two-for-one"}},
	{Name: "two-connections-each", Clause: "13.1", Faults: Faults{TwoEach: true}, Fails: []string{"C-13.1-one-each"}},
	{Name: "second-connection-after-redirect", Clause: "13.1", Faults: Faults{SecondConnection: true}, Fails: []string{"C-13.1-after-redirect"}},
	{Name: "beat-1s", Clause: "13.2", Faults: Faults{Beat: time.Second}, Fails: []string{"C-13.2-beat"}},
	{Name: "beat-10s", Clause: "13.2", Faults: Faults{Beat: 10 * time.Second}, Fails: []string{"C-13.2-beat"}},
	{Name: "no-ping", Clause: "13.3", Faults: Faults{NoPing: true}, Fails: []string{"C-13.3-ping"}},
	{Name: "never-gives-up", Clause: "13.3", Faults: Faults{NeverGivesUp: true}, Fails: []string{"C-13.3-reset"}},
	{Name: "pings-pile-up", Clause: "13.3", Faults: Faults{PingsPileUp: true}, Fails: []string{"C-13.3-one-ping"}},
	{Name: "unknown-op-is-no-pong", Clause: "13.3", Faults: Faults{UnknownOpIsNoPong: true}, Fails: []string{"C-13.3-unknown-op-is-a-pong"}},
	{Name: "no-idle-ping", Clause: "13.3", Faults: Faults{NoIdlePing: true}, Fails: []string{"C-13.3-idle"}},
	{Name: "closes-politely", Clause: "11.3", Faults: Faults{ClosesPolitely: true}, Fails: []string{"C-11.3-reset"}},
	{Name: "no-rotation", Clause: "13.4", Faults: Faults{NoRotation: true}, Fails: []string{"C-13.4-cycle"}},
	{Name: "rotation-skips", Clause: "13.4", Faults: Faults{RotationSkips: true}, Fails: []string{"C-13.4-cycle"}},
	{Name: "release-moves-cursor", Clause: "13.4", Faults: Faults{ReleaseMovesCursor: true}, Fails: []string{"C-13.4-only-acquires"}},
	{Name: "keep-moves-cursor", Clause: "13.4", Faults: Faults{KeepMovesCursor: true}, Fails: []string{"C-13.4-keep-goes-home"}},
	{Name: "spares-serve", Clause: "13.5", Faults: Faults{SparesServe: true}, Fails: []string{"C-13.5-out-of-the-rotation"}},
	{Name: "spares-for-ever", Clause: "13.5", Faults: Faults{SparesForEver: true}, Fails: []string{"C-13.5-serves-again"}},
	{Name: "spares-closed", Clause: "13.5", Faults: Faults{SparesClosed: true}, Fails: []string{"C-13.5-kept-warm"}},
	{Name: "spares-never-serve", Clause: "13.5", Faults: Faults{SparesNeverServe: true}, Fails: []string{"C-13.5-last-one"}},
	{Name: "spares-stay-spares", Clause: "13.5", Faults: Faults{SparesStaySpares: true}, Fails: []string{"C-13.5-reconnected"}},
	{Name: "wait-in-seconds", Clause: "13.6", Faults: Faults{WaitInSeconds: true}, Fails: []string{"C-13.6-fields/milliseconds"}},
	{Name: "no-own-clock", Clause: "13.6", Faults: Faults{NoOwnClock: true}, Fails: []string{"C-13.6-late-grant-after-limit"}},
	{Name: "late-grant-dropped", Clause: "13.6", Faults: Faults{LateGrantDropped: true}, Fails: []string{"C-13.6-late-grant"}},
	{Name: "gives-up-late", Clause: "13.6", Faults: Faults{CancelWaits: true}, Fails: []string{"C-13.6-gives-up-at-once"}},
	{Name: "behind-a-longer", Clause: "13.6", Faults: Faults{BehindALonger: true}, Fails: []string{"C-13.6-shorter-limit"}},
	{Name: "timeout-moves-on", Clause: "13.6", Faults: Faults{TimeoutMovesOn: true}, Fails: []string{"C-13.6-server-timeout"}},
	{Name: "no-cancel", Clause: "13.6", Faults: Faults{NoCancel: true}, Fails: []string{"C-13.6-cancel"}},
	{Name: "cancel-sent-once", Clause: "13.6", Faults: Faults{CancelOnce: true}, Fails: []string{"C-13.6-cancel-pace"}},
	{Name: "no-cancel-after-an-error", Clause: "13.6", Faults: Faults{FailsAndForgets: true}, Fails: []string{"C-13.6-cancel-after-failure"}},
	{Name: "one-nonce", Clause: "13.6", Faults: Faults{OneNonce: true}, Fails: []string{"C-13.6-a-nonce-each"}},
	{Name: "no-nonce", Clause: "13.6", Faults: Faults{NoNonce: true}, Fails: []string{"C-13.8-same-nonce"}},
	{Name: "gives-up-on-loss", Clause: "13.7", Faults: Faults{GivesUpOnLoss: true}, Fails: []string{"C-13.13-misfit"}},
	{Name: "fails-early", Clause: "13.7", Faults: Faults{FailsEarly: true}, Fails: []string{"C-13.13-misfit"}},
	{Name: "never-asks-again", Clause: "13.7", Faults: Faults{NeverAgain: true}, Fails: []string{"C-13.7-goes-on"}},
	{Name: "goes-on-for-ever", Clause: "13.7", Faults: Faults{GoesOnForEver: true}, Fails: []string{"C-13.7-gives-up"}},
	{Name: "no-pauses", Clause: "13.7", Faults: Faults{NoPauses: true}, Fails: []string{"C-13.7-goes-on"}},
	{Name: "waits-for-dials", Clause: "13.7", Faults: Faults{WaitsForDials: true}, Fails: []string{"C-13.7-mute-address"}},
	{Name: "refused-address-rests", Clause: "13.7", Faults: Faults{RestsLong: true}, Fails: []string{"C-13.7-dialled-again"}},
	{Name: "retry-from-the-call", Clause: "13.7", Faults: Faults{RetryFromTheCall: true}, Fails: []string{"C-13.7-retry-from-the-loss"}},
	{Name: "refusal-is-no-loss", Clause: "13.7", Faults: Faults{RefusalIsNoLoss: true}, Fails: []string{"C-13.7-retry-from-a-refusal"}},
	{Name: "each-refusal-is-a-loss", Clause: "13.7", Faults: Faults{EachRefusalLoses: true}, Fails: []string{"C-13.7-held-is-not-queued"}},
	{Name: "last-reason-wins", Clause: "13.7", Faults: Faults{LastReasonWins: true}, Fails: []string{"C-13.7-gives-up"}},
	{Name: "never-asks-elsewhere", Clause: "13.10", Faults: Faults{NeverElsewhere: true}, Fails: []string{"C-13.10-elsewhere"}},
	{Name: "late-second-grant-kept", Clause: "13.10", Faults: Faults{LateGrantDropped: true}, Fails: []string{"C-13.10-late-answer/other-token"}},
	{Name: "asks-the-silent-again", Clause: "13.10", Faults: Faults{AsksTheSilent: true}, Fails: []string{"C-13.10-speaks-again"}},
	{Name: "same-token-released", Clause: "13.10", Faults: Faults{SameTokenReleased: true}, Fails: []string{"C-13.10-late-answer/same-token"}},
	{Name: "superseded-is-final", Clause: "13.10", Faults: Faults{SupersededIsFinal: true}, Fails: []string{"C-13.10-superseded-by-pending"}},
	{Name: "no-dial-on-demand", Clause: "13.7", Faults: Faults{NoDemand: true}, Fails: []string{"C-13.12-pace"}},
	{Name: "slow-dial-on-demand", Clause: "13.7", Faults: Faults{SlowDemand: true}, Fails: []string{"C-13.7-all-refuse"}},
	{Name: "whole-wait", Clause: "13.7", Faults: Faults{WholeWait: true}, Fails: []string{"C-13.8-wait-left"}},
	{Name: "fresh-nonces", Clause: "13.7", Faults: Faults{FreshNonces: true}, Fails: []string{"C-13.8-same-nonce"}},
	{Name: "spent-is-final", Clause: "13.7", Faults: Faults{SpentIsFinal: true}, Fails: []string{"C-13.7-spent"}},
	{Name: "behind-a-younger", Clause: "9.9", Faults: Faults{BehindAYounger: true}, Fails: []string{"C-9.9-not-behind-a-younger"}},
	{Name: "youngest-first", Clause: "9.9", Faults: Faults{YoungestFirst: true}, Fails: []string{"C-9.9-oldest-first"}},
	{Name: "retries-anything", Clause: "5.4", Faults: Faults{RetriesAnything: true}, Fails: []string{"C-13.14-acquire/queue-full"}},
	{Name: "redirect-ignored", Clause: "13.8", Faults: Faults{RedirectIgnored: true}, Fails: []string{"C-13.8-same-nonce"}},
	{Name: "redirect-is-an-error", Clause: "13.8", Faults: Faults{RedirectFails: true}, Fails: []string{"C-13.8-listed"}},
	{Name: "listed-only", Clause: "13.8", Faults: Faults{ListedOnly: true}, Fails: []string{"C-13.8-same-nonce"}},
	{Name: "unlisted-for-ever", Clause: "13.8", Faults: Faults{UnlistedForEver: true}, Fails: []string{"C-13.8-unlisted-is-dropped"}},
	{Name: "follows-anywhere", Clause: "13.9", Faults: Faults{FollowsAnywhere: true}, Fails: []string{"C-13.9-refused/unspecified-v4"}},
	{Name: "secret-to-anybody", Clause: "13.9", Faults: Faults{SecretToAnybody: true}, Fails: []string{"C-13.9-secret"}},
	{Name: "wait-over-is-no-limit", Clause: "13.7", Faults: Faults{ZeroIsNoLimit: true}, Fails: []string{"C-13.8-wait-over"}},
	{Name: "lease-counted-from-the-read", Clause: "13.11", Faults: Faults{CountsFromRead: true}, Fails: []string{"C-13.11-asks-again"}},
	{Name: "lease-as-asked", Clause: "13.11", Faults: Faults{CountsAsAsked: true}, Fails: []string{"C-13.11-granted-lease"}},
	{Name: "keep-as-asked", Clause: "13.11", Faults: Faults{KeepsAsAsked: true}, Fails: []string{"C-13.11-kept-lease"}},
	{Name: "any-answer-counts", Clause: "13.11", Faults: Faults{AnyAnswerCounts: true}, Fails: []string{"C-13.11-other-connections"}},
	{Name: "lease-counted-from-the-acquire", Clause: "13.11", Faults: Faults{CountsFromAcquire: true}, Fails: []string{"C-13.11-after-a-wait"}},
	{Name: "no-keep-first", Clause: "13.11", Faults: Faults{NoKeepFirst: true}, Fails: []string{"C-13.11-keep-first"}},
	{Name: "hands-out-the-ended", Clause: "13.11", Faults: Faults{HandsOutTheEnded: true}, Fails: []string{"C-13.11-asks-again"}},
	{Name: "asks-with-the-old-nonce", Clause: "13.11", Faults: Faults{AsksWithTheOld: true}, Fails: []string{"C-13.11-keep-first-not-held"}},
	{Name: "keep-counted-from-the-read", Clause: "13.11", Faults: Faults{KeepFromRead: true}, Fails: []string{"C-13.11-keep-counts-from-its-sending"}},
	{Name: "keep-sent-once", Clause: "13.11", Faults: Faults{KeepOnce: true}, Fails: []string{"C-13.11-keep-again"}},
	{Name: "keep-not-held-ignored", Clause: "13.11", Faults: Faults{KeepNotHeldIgnored: true}, Fails: []string{"C-13.11-keep-not-held"}},
	{Name: "late-keep-revives", Clause: "13.11", Faults: Faults{LateKeepRevives: true}, Fails: []string{"C-13.11-keep-too-late"}},
	{Name: "never-lost", Clause: "13.11", Faults: Faults{NeverLost: true}, Fails: []string{"C-13.11-keep-not-held"}},
	{Name: "release-sent-once", Clause: "13.12", Faults: Faults{ReleaseOnce: true}, Fails: []string{"C-13.12-elsewhere"}},
	{Name: "release-for-ever", Clause: "13.12", Faults: Faults{ReleasesForEver: true}, Fails: []string{"C-13.12-pace"}},
	{Name: "release-every-second", Clause: "13.12", Faults: Faults{ReleasePace: time.Second}, Fails: []string{"C-13.12-elsewhere"}},
	{Name: "releases-pile-up", Clause: "13.12", Faults: Faults{ReleasesPileUp: true}, Fails: []string{"C-13.12-each-its-own-answer"}},
	{Name: "cancel-stops-release", Clause: "13.12", Faults: Faults{CancelStopsRelease: true}, Fails: []string{"C-13.12-the-caller-goes"}},
	{Name: "not-held-is-fine", Clause: "13.12", Faults: Faults{NotHeldIsFine: true}, Fails: []string{"C-13.12-each-its-own-answer"}},
	{Name: "not-held-to-a-copy-is-an-error", Clause: "13.12", Faults: Faults{CopyNotHeld: true}, Fails: []string{"C-13.12-not-held-to-a-copy"}},
	{Name: "release-not-moved", Clause: "13.12", Faults: Faults{ReleaseNotMoved: true}, Fails: []string{"C-13.12-moved"}},
	{Name: "release-retries-anything", Clause: "13.12", Faults: Faults{ReleaseRetriesAnything: true}, Fails: []string{"C-13.12-other-code"}},
	{Name: "always-no", Clause: "13.14", Faults: Faults{AlwaysNo: true}, Fails: []string{"C-13.14-acquire/unknown-code"}},
	{Name: "answers-by-order", Clause: "3.2", Faults: Faults{ByOrder: true}, Fails: []string{"C-13.13-misfit/another-key"}},
	{Name: "misfits-ignored", Clause: "13.13", Faults: Faults{MisfitsIgnored: true}, Fails: []string{"C-13.13-duplicate"}},
	{Name: "duplicates-taken", Clause: "13.13", Faults: Faults{DuplicatesTaken: true}, Fails: []string{"C-13.13-duplicate"}},
	{Name: "two-from-two", Clause: "13.13", Faults: Faults{TwoFromTwo: true}, Fails: []string{"C-13.13-duplicate-elsewhere"}},
	{Name: "no-extra-fields", Clause: "14.2", Faults: Faults{NoExtraFields: true}, Fails: []string{"C-14.2-extra-fields"}},
	{Name: "known-profiles-only", Clause: "14.2", Faults: Faults{KnownProfilesOnly: true}, Fails: []string{"C-14.2-unknown-profiles"}},
	{Name: "cr-kept", Clause: "2.2", Faults: Faults{NoCR: true}, Fails: []string{"C-2.2-line-ends"}},
	{Name: "a-read-is-a-line", Clause: "2.1", Faults: Faults{ReadIsALine: true}, Fails: []string{"C-2.1-in-pieces"}},
	{Name: "tokens-as-floats", Clause: "8.4", Faults: Faults{TokensAsFloats: true}, Fails: []string{"C-8.4-token/above-2-to-53"}},
	{Name: "no-hello", Clause: "10.2", Faults: Faults{NoHello: true}, Fails: []string{"C-10.2-hello-first"}},
	{Name: "nonce-always", Clause: "10.2", Faults: Faults{NonceAlways: true}, Fails: []string{"C-10.2-core-only"}},
	{Name: "keep-always", Clause: "10.2", Faults: Faults{KeepAlways: true}, Fails: []string{"C-10.2-no-keep"}},
	{Name: "keys-unchecked", Clause: "13.15", Faults: Faults{KeysUnchecked: true}, Fails: []string{"C-13.15-key"}},
	{Name: "keys-too-strict", Clause: "13.15", Faults: Faults{KeysTooStrict: true}, Fails: []string{"C-13.15-good-keys/not-ascii"}},
	{Name: "durations-unchecked", Clause: "13.15", Faults: Faults{DurationsUnchecked: true}, Fails: []string{"C-13.15-duration"}},
	{Name: "secret-unchecked", Clause: "13.15", Faults: Faults{SecretUnchecked: true}, Fails: []string{"C-13.15-secret"}},
	{Name: "reader-is-a-lock", Clause: "6.7", Faults: Faults{ReaderIsALock: true}, Fails: []string{"C-6.7-field/reader"}},
	{Name: "share-of-one", Clause: "6.7", Faults: Faults{ShareOfOne: true}, Fails: []string{"C-6.7-one"}},
	{Name: "share-once", Clause: "6.7", Faults: Faults{ShareOnce: true}, Fails: []string{"C-6.7-sent-again"}},
	{Name: "one-token-per-key", Clause: "6.7", Faults: Faults{OneTokenPerKey: true}, Fails: []string{"C-6.7-own-token"}},
	{Name: "lock-for-a-share", Clause: "10.2", Faults: Faults{LockForAShare: true}, Fails: []string{"C-10.2-no-share"}},
	{Name: "share-unchecked", Clause: "13.15", Faults: Faults{ShareUnchecked: true}, Fails: []string{"C-13.15-share"}},
	{Name: "stays-open", Clause: "13.1", Faults: Faults{StaysOpen: true}, Fails: []string{"C-13.1-closed"}},
	{Name: "forked-nonces", Clause: "9.8", Faults: Faults{ForkedNonces: true}, Fails: []string{"C-9.8-fork"}},
	{Name: "forked-connections", Clause: "9.8", Faults: Faults{ForkedConnections: true}, Fails: []string{"C-9.8-fork"}},
	{Name: "forked-locks", Clause: "9.8", Faults: Faults{ForkedLocks: true}, Fails: []string{"C-9.8-fork"}},
	{Name: "lease-stands-still", Clause: "13.11", Faults: Faults{LeaseStandsStill: true}, Fails: []string{"C-13.11-blocked"}},
	{Name: "renews-the-forgotten", Clause: "13.11", Faults: Faults{RenewsTheForgotten: true}, Fails: []string{"C-13.11-forgotten"}},
	{Name: "crowds", Clause: "3.6", Faults: Faults{Crowds: true}, Fails: []string{"C-3.6-stays-below"}},
}
