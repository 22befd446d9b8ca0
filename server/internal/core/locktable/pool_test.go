package locktable

import "testing"

func TestThePoolsKeepOnlySoMuchAfterABurst(t *testing.T) {
	var requests requestPool
	var queues queuePool
	queues.put(&queue{others: make([]*grant, 0, maxPooled+1)})
	wantEqual(t, "long queues that are kept", len(queues.free), 0)
	for range maxPooled + 1 {
		requests.put(&request{tag: 1})
		queues.put(new(queue))
	}
	wantEqual(t, "requests that are kept", requests.n, maxPooled)
	wantEqual(t, "queues that are kept", len(queues.free), maxPooled)
	wantEqual(t, "a request from the pool", *requests.get(), request{})
	wantEqual(t, "requests that are left", requests.n, maxPooled-1)
}
