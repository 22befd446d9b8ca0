package stilecron_test

import (
	"context"
	"errors"
	"testing"
	"unsafe"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/client/stilecron"
)

// A web framework such as Fiber overwrites the bytes of its strings after a request.
func TestLockerAndElectorOutliveTheMemoryOfTheirArguments(t *testing.T) {
	_, locks := start(t)
	buffer := []byte("shop/")
	lent := unsafe.String(&buffer[0], len(buffer))
	opts := []client.AcquireOption{client.Value("mine")}
	locker := stilecron.NewLocker(locks, lent, 0, opts...)
	elector := stilecron.NewElector(locks, lent, opts...)
	defer elector.Close()
	copy(buffer, "other")
	opts[0] = client.Value("other")
	lockJob(t, locker)
	for _, key := range []string{"shop/job", "shop/"} {
		eventually(t, nil, func(ctx context.Context) error {
			holder, err := locks.Holder(ctx, key)
			if holder == nil || holder.Value != "mine" {
				return errors.Join(err, errors.New(key+" is not held with its value"))
			}
			return nil
		})
	}
}
