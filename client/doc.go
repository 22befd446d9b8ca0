// Package client is the Go client of Stile, the lock server.
//
//	c, err := client.Dial(ctx, "10.0.0.1:5625,10.0.0.2:5625")
//	if err != nil {
//		return err
//	}
//	defer c.Close() // after the work
//
//	err = c.Do(ctx, "orders/42", func(ctx context.Context, lock *client.Lock) error {
//		return store.Write(ctx, lock.Token(), order) // the store refuses a lower token
//	}, client.Wait(5*time.Second))
//
// [Client.Do] renews the lease while the function runs, ends its context if the
// lock is lost, and releases the key. [Client.Acquire] leaves the release to the
// caller. With [Lease], its lock ends with that lease, unless it was acquired with [Renewed].
// [Client.RunIfFree] skips the function if the key is busy.
// [KeyOf] makes a key from any text. [DialEnv] takes its settings from the environment, such as STILE_URL.
//
// A [Client] is safe for use by many goroutines and is meant to live as long
// as the program. It keeps one connection to each address in the background
// (two, if there is one address), takes turns among those that are live, moves
// what waits on a lost connection to the next, and follows redirects. While any
// server answers, an acquire rides out a failover by itself, and one that queues
// also rides out a restart: see [RetryFor].
// Up to 100,000 calls may wait at once; the client opens further connections while
// it needs them. It copies the strings that it keeps, so a key may come from a buffer that
// a web framework reuses after the call.
//
// Locks are not re-entrant: a second acquire of a key waits for the first
// one's release, also within one client. A lock ends with its lease, whatever
// its holder does; a holder that was paused for longer cannot notice in time.
// That is what [Lock.Token] is for: give it to whatever the lock protects,
// and let that refuse a token lower than the highest it has seen. Package
// fence has guards that do: in memory, in PostgreSQL and SQLite, behind HTTP,
// and in Redis.
//
// All addresses that a client gets must be nodes of one cluster. Nodes that
// don't know each other would each grant the same keys.
//
// # How long a lease
//
// Several times the longest pause that you expect in a holder (garbage
// collection, a stuck disk, a slow call), and short enough to wait for after a
// crash: 10 to 60 seconds suit most programs.
//
// # Several holders
//
// With [Share] up to n clients hold a key at the same time, as with a semaphore;
// with [Shared] any number of readers do, and an acquire without it is the
// writer.
//
// # One of many machines
//
// A lock lets machines work one at a time, but each of them works. [Client.RunOnce]
// lets one of them do a job in each [Period], such as an [Hour] or a [Day]. With
// [Client.Lead] one is the leader and works for as long as it lives; then the
// next one leads. [Client.Holder] and [Client.Watch] tell who holds a key, with the
// [Value] that it gave, such as the leader's address.
//
// # Several keys, several processes
//
// [Client.DoAll] and [Client.AcquireAll] take several keys without the risk of a
// deadlock. [Lock.Detach] and [Client.Resume] pass a lock to another process,
// and only to one.
//
// # Secrets and TLS
//
// Beyond loopback, a secret needs [TLS], or [Plaintext] on a trusted network.
// [Secret] and [TLS] are fixed for the life of the client. [SecretFile] is read,
// and [Credentials] is asked, at each connection: for programs that outlive a secret or a certificate.
//
// # Speed, metrics and tests
//
// With [FastRelease] a lock costs one round trip instead of two. [OnEvent] reports waits,
// holds, losses and reconnects. Package server/stiletest runs the real node in a test.
//
// # Errors
//
// The error of a call is an [*Error]. A call such as [Client.Do] also returns the error of your
// function, and joins the errors if there are several. What went wrong is matched with [errors.Is]
// and [errors.As]; [OutcomeOf] tells whether the request happened, definitely did
// not, or may have.
//
// The analyzers of stilevet (tools/vet) find locks that some path doesn't
// release, and writes without a token.
package client
