package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"sync"
	"time"
)

// reloadLimit is how long a new connection waits for the files of its credentials. A file on a network
// file system can hang, and a renewal may need that connection (SPEC.md 13.34).
const reloadLimit = time.Second

var errSlowFiles = fmt.Errorf("the files of the secret and the certificates could not be read within %v", reloadLimit)

// loaded is the result of one read of the credentials' files.
type loaded struct {
	secret string
	tls    *tls.Config
	err    error
}

// reloader reads the credentials again for each connection. If a file is invalid or hangs, the previous
// credentials stay in force.
type reloader struct {
	read func() loaded
	warn func(format string, args ...any)

	mu      sync.Mutex
	inForce loaded
	said    string        // the latest warning
	reading <-chan loaded // nil unless a read is under way; a second one would only block another thread
	overdue time.Time
}

// credentials is the function for client.Credentials.
func (r *reloader) credentials(context.Context) (string, *tls.Config, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := r.reload()
	if found.err == nil {
		r.inForce, r.said = found, ""
	} else if found.err.Error() != r.said {
		r.said = found.err.Error()
		r.warn("warning: %s: the previous credentials stay in force", r.said)
	}
	return r.inForce.secret, r.inForce.tls, r.inForce.err
}

func (r *reloader) reload() loaded {
	// The result of an overdue read may be old, so it is dropped.
	if r.reading == nil || len(r.reading) > 0 {
		r.reading = inBackground(r.read)
		r.overdue = time.Now().Add(reloadLimit)
	}
	select {
	case found := <-r.reading:
		r.reading = nil
		return found
	case <-time.After(time.Until(r.overdue)):
		return loaded{err: errSlowFiles}
	}
}
