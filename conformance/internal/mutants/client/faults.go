package client

import "time"

// Faults are switches that each break one rule. The last ones are variations that
// a correct client may have.
type Faults struct {
	// Connections: SPEC.md 13.1 to 13.3.
	OneConnection     bool          // to a single address
	TwoEach           bool          // connections to each address
	SecondConnection  bool          // after a redirect to a listed address
	Beat              time.Duration // instead of 3 s
	NoPing            bool          // and so never gives a silent connection up
	NeverGivesUp      bool          // pings, but does nothing about silence
	PingsPileUp       bool          // a ping every second, answered or not
	UnknownOpIsNoPong bool
	NoIdlePing        bool
	ClosesPolitely    bool // without a reset

	// Rotation: 13.4, 13.5.
	NoRotation         bool // always starts at the first connection
	RotationSkips      bool // skips the first connection after a full cycle
	ReleaseMovesCursor bool
	KeepMovesCursor    bool
	SparesServe        bool // a connection that answered M stays in the rotation
	SparesForEver      bool // an M that names it does not bring it back
	SparesClosed       bool // a connection that answered M is closed
	SparesNeverServe   bool // also when no other connection is live
	SparesStaySpares   bool // also when they were lost and are back

	// Acquire: 13.6, 13.7.
	WaitInSeconds     bool // cut to whole seconds
	NoOwnClock        bool
	LateGrantDropped  bool
	NoCancel          bool
	CancelOnce        bool // never resends a cancel
	FailsAndForgets   bool // no cancel after an error
	OneNonce          bool // the same for all calls
	NoNonce           bool
	GivesUpOnLoss     bool // an error as soon as the connection is lost
	FailsEarly        bool // an error after one server did not serve
	NoDemand          bool // no dial on demand
	WholeWait         bool // instead of what is left, after moving on
	FreshNonces       bool // a new one for each try
	SpentIsFinal      bool
	BehindAYounger    bool // a nonce repeated behind a younger acquire of its key (9.9)
	YoungestFirst     bool // of several that lost one connection (9.9)
	BehindALonger     bool // queues behind a longer wait, and ignores its own limit
	CancelWaits       bool // for a second
	TimeoutMovesOn    bool // tries the next server after T
	SlowDemand        bool // a dial on demand comes 0.9 s later
	LastReasonWins    bool // reports no_connection although servers answered
	NeverAgain        bool // never retries a server that was not active
	GoesOnForEver     bool
	RetryFromTheCall  bool // counts the retry time from the call, even after queueing
	RefusalIsNoLoss   bool // a refusal never restarts the retry time
	EachRefusalLoses  bool // every refusal restarts the retry time
	WaitsForDials     bool // before it asks others again
	NoPauses          bool // before all are asked again
	RestsLong         bool // before an address that refused is dialled again
	Crowds            bool // sends any number of requests on one connection (3.6)
	RetriesAnything   bool // tries the next server after any error
	AnyAnswerGrants   bool // every answer but T
	SameNonces        bool // in each process
	NoncesByProcessID bool // without random characters
	Reentrant         bool // a second caller gets the lock of the first
	TimeoutSettles    bool // no cancel after a T, even if an earlier request was lost

	// A silent server: 13.10.
	NeverElsewhere      bool // until the connection is reset
	AsksTheSilent       bool // follows a redirect back to the silent server
	SameTokenReleased   bool
	SupersededIsFinal   bool // even if the call's own older request superseded it
	HandsOutTheReleased bool // a grant that it is told of again

	// Redirects: 13.8, 13.9.
	RedirectIgnored bool
	RedirectFails   bool // a redirect fails the call
	ZeroIsNoLimit   bool // a wait that is over is sent as 0
	ListedOnly      bool
	UnlistedForEver bool
	FollowsAnywhere bool
	SecretToAnybody bool

	// Lease: 13.11.
	CountsAsAsked      bool // the lease asked for, whatever was granted
	KeepsAsAsked       bool // likewise for a keep
	AnyAnswerCounts    bool // also one on another connection
	CountsFromRead     bool
	CountsFromAcquire  bool // also after a wait
	NoKeepFirst        bool
	HandsOutTheEnded   bool // returns a lock whose lease has expired
	AsksWithTheOld     bool // reuses the nonce of an expired grant
	KeepFromRead       bool
	CancelledKeepHangs bool // its call never ends
	KeepOnce           bool
	KeepNotHeldIgnored bool
	LateKeepRevives    bool
	NeverLost          bool
	NoMargin           bool // counts on the whole lease of a grant
	NoKeepMargin       bool // likewise for a keep
	NotLowered         bool // by a shorter keep, before its answer
	NotCapped          bool // by an unanswered keep
	SilenceSetsNoCap   bool // only a keep whose connection ends sets the cap
	FirstLostKeepCaps  bool // a later one doesn't, even if it is shorter
	LastLostKeepCaps   bool // it replaces the cap of an earlier one, even if it is longer
	FirstKeepForgotten bool // a keep that was lost before the lock was handed out caps nothing
	EarlierKeepCounts  bool // its late answer sets the count
	LateKeepReleases   bool // a lost lock
	ReleasesTheLost    bool // after not-held to a keep
	RoundsLeaseUp      bool // to whole seconds
	RaisedBySending    bool // a longer keep, before its answer
	FirstKeepAsAsked   bool // the keep before the lock is handed out counts for the lease that it asked for
	AssumesTheDefault  bool // of 30 s
	KeepGainsNothing   bool
	KeepsOverlap       bool // and each answer sets the count
	HeldUntilAnswered  bool // although its release was sent
	TokenOfTheKey      bool // a keep or a release takes the token of the key's latest grant
	RedirectRenews     bool // M to a keep counts like K
	ReleasesUnanswered bool // a lock whose keep has no answer after 3 s
	HeldAgain          bool // after its release has failed
	OneTimer           bool // for all locks, so only the newest is reported as lost
	ReleaseStopsTimers bool // of all locks
	TrustsTheFirstKeep bool // hands the lock out, although the lease of that keep has ended too
	WakesAnotherTimer  bool // when a keep lowers a count: that of the oldest lock
	CloseStopsTimers   bool // and reports no loss

	// Renewal and blocks: 13.32.
	NeverRenews         bool
	RenewsTheNewest     bool // and no other lock
	RenewsByTheAsked    bool // after a third of the lease that it asked for
	EntersWithoutGrant  bool
	WorkNotTold         bool
	BlockHidesTheLoss   bool
	FailedWorkKeepsLock bool

	// Release: 13.12, 13.14.
	ReleaseOnce            bool
	ReleasesForEver        bool
	ReleasePace            time.Duration // instead of 200 ms
	ReleasesPileUp         bool          // also while one is owed
	CancelStopsRelease     bool
	NotHeldIsFine          bool
	CopyNotHeld            bool // an error also for a second copy
	ReleaseNotMoved        bool
	ReleaseRetriesAnything bool
	AlwaysNo               bool // always reports the outcome "no"

	// Answers: 2, 3, 13.13, 14.2.
	ByOrder           bool // to the oldest request of its op
	MisfitsIgnored    bool
	DuplicatesTaken   bool
	TwoFromTwo        bool // accepts the same grant from two connections
	NoExtraFields     bool
	KnownProfilesOnly bool
	NoCR              bool
	TokensAsFloats    bool
	ReadIsALine       bool // treats each read as one line

	// Hello and what is sent: 10.2, 13.15.
	NonceAlways        bool
	KeepAlways         bool
	KeysUnchecked      bool
	KeysTooStrict      bool // ASCII only
	DurationsUnchecked bool
	SecretUnchecked    bool

	// Shares: 6.7, 10.2, 13.15.
	ReaderIsALock  bool // /0 is left out
	ShareOfOne     bool // 1 counts as a share
	ShareOnce      bool // only the first request of a call has it
	OneTokenPerKey bool // a release takes the token of the key's latest share
	LockForAShare  bool // if the server has no shares
	ShareUnchecked bool

	// Order and outages: 13.1, 13.4, 13.12, 13.16 to 13.18.
	NoOrder            bool // each acquire goes by the rotation
	NoBarrier          bool
	OvertakesAPause    bool
	NoFurther          bool
	FurtherForEver     bool
	AvoidsTheLast      bool // R, K and C avoid only the connection that has just refused
	NoDialInTurn       bool // R, K and C dial only if no connection is live
	RefusedCopiesCount bool // as copies that may have released the lock
	NothingOwed        bool
	NoCheck            bool
	CheckRenews        bool // for the whole lease
	ChecksByKeep       bool // although the server has W
	CheckRaises        bool // the count, to the lease in the answer to W
	AnyHolderWillDo    bool // whatever token the answer to W names
	OnlyOldestHolds    bool // another holder's token is the loss of a share
	FixedName          bool

	// The profile value: 2.9, 13.20 to 13.23.
	ValueRaw            bool // neither escaped nor unescaped
	ValueOnce           bool // only the first request of a call has it
	ValueUnchecked      bool
	ValueAlways         bool // whatever the hello lists
	QuestionNotMoved    bool
	WatchRepeats        bool // tells of a holder again
	WatchEnds           bool // when no server can be reached
	KeepsLaterKeys      bool // while it waits for an earlier one
	KeysAsUTF16         bool
	WaitForEach         bool
	KeepsSome           bool // after a failure
	SomeNotRenewed      bool
	LostKeyIgnored      bool
	KeepForRecord       bool
	FailureRecorded     bool
	RecordIgnored       bool
	AnyRecordSkips      bool
	HeldSkips           bool
	NoServerIsBusy      bool
	RecordOnce          bool // never resends an F
	RecordReleased      bool // if its F is refused
	MaximumUnchecked    bool
	RecordUnchecked     bool // whatever the lease in the answer to its F
	OnceNeedsValue      bool
	RecordReleasedEarly bool // before its until
	PeriodOfTheCall     bool // not computed anew with the key

	// Passing a lock on: 13.22.
	DetachIgnored    bool
	LostNotDetached  bool // although the call succeeds
	KeepBeforeClaim  bool
	ClaimLossIgnored bool
	DetachKeepsClaim bool // and goes on renewing it
	OutlivesTheClaim bool // releases the lock after the claim has ended
	ClaimUnrecorded  bool
	RecordNotAwaited bool // sends the R with the F
	ClaimFirst       bool // released before the lock

	// The profile fast_release: 13.17, 13.24.
	NeverFast          bool
	SetsWait           bool
	AlwaysFast         bool // without the option
	ExplicitIsFast     bool
	FastUnwritten      bool // the block ends before the release is written
	FastOnce           bool // never resends it
	FastAtTheEnd       bool // of the lease
	FastAfterALoss     bool
	FastAfterARedirect bool
	OvertakesARelease  bool
	FollowsOnlyIfFast  bool

	// The program: 9.8, 13.1, 13.11.
	StaysOpen          bool // when it is closed
	ForkedNonces       bool // a child counts on from its parent's
	ForkedConnections  bool // a child uses its parent's
	ForkedLocks        bool // a child releases its parent's
	LeaseStandsStill   bool // while the program is blocked
	RenewsTheForgotten bool

	// The profile exit: 13.29.
	exit exitFault

	// Allowed variations.
	StartLast     bool // the rotation starts elsewhere
	RotatesR      bool // R and K rotate, with their own cursor
	ExtraDial     bool // redials at once when a connection with a waiting acquire is lost
	NoHello       bool
	StrictDial    bool // an attempt in the background has only 1 s
	WaitsOutDials bool // a call waits for an attempt in the background, for all its 3 s
	LongPauses    bool // 250 ms whenever a call has dialled
	LongForms     bool // durations with zeros at the end, and lines with CR LF
	OneByOne      bool // does not try several keys at once
}
