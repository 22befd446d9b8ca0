// Package fence protects resources with fencing tokens.
//
// A lock alone can't stop a holder that was paused past its lease and lost the
// lock without noticing. A token can, because every later grant has a greater one.
// The resource remembers the greatest token it has seen, and refuses lower ones.
// It accepts an equal token, so a holder may write repeatedly.
//
// Choose the guard by where the data is:
//
//   - in this process: [Guard];
//   - in PostgreSQL or SQLite: package fencesql, one statement in the writer's
//     own transaction;
//   - behind HTTP: package fencehttp, which carries the grant from the holder
//     to the server and refuses stale ones there;
//   - in Redis: package fenceredis, one script that checks and writes.
//
// Every guard takes a [Grant]: a key with its token. A *client.Lock is a Grant.
//
// # Check the token before reading
//
// A read-modify-write must check its token before the read. Otherwise an update
// can be lost: Ann reads and is paused. Her lease expires, and Bob gets the lock
// and reads the same data. Ann resumes and writes; the guard accepts that, because
// it hasn't seen Bob's token yet. Bob then overwrites her update. If Bob checks
// his token first, either Ann is refused or Bob reads her update.
//
// So read and write in one guarded step: one Do, or one transaction that begins
// with the check. For long work, check before the read and again with the write.
// In a database a check counts only after its transaction has committed, even if
// that only reads.
//
// # Shares
//
// The holders of a shared key (client.Share, client.Shared) have different tokens,
// which are all valid. So guards compare the token of a share, but remember only
// those of exclusive grants. They refuse a paused reader or writer after a later
// writer has passed the guard. Later readers alone don't stop a paused writer.
//
// A semaphore limits load, but can't order writes: its holders write concurrently,
// and a paused one may be among them. Use an exclusive lock for writes that must
// be ordered.
//
// # What a guard cannot do
//
// A guard only compares tokens. It doesn't know about leases, so an expired holder
// may write until a later one arrives, which does no harm. A guard also trusts its
// callers: a forged high token locks out all other writers, so authenticate them
// as usual.
package fence
