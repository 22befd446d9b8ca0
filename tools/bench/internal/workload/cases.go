package workload

// Cases compares each client with its rival in further situations. Its figures are only printed.
var Cases = Workload{"cases", "each client with TLS and an account, in quorum mode, with new keys, with holds and with 512 callers", watched(otherCases), 5}

// otherCase is a situation with the two sides that are compared in it.
type otherCase struct {
	situation
	stile, rival side
}

var (
	viaAccount     = side{name: stileAlone, library: "stile", servers: "Stile with an account"}
	valkeyWithUser = side{name: "Valkey", library: "valkey", servers: "Valkey with a user"}

	cases = []otherCase{
		{situation{name: "a new key for each pair", callers: 64, variant: "new-key"}, viaStile, valkeyOnDisk},
		{situation{name: "TLS and an account", callers: 64}, viaAccount, valkeyWithUser},
		{situation{name: "12 callers that hold for 1 ms", callers: 12, variant: "hold"}, viaStile, valkeyOnDisk},
		{situation{name: "512 callers", callers: 512}, viaStile, valkeyOnDisk},
		{situation{name: "quorum mode", callers: 64}, viaQuorum, viaEtcd},
	}
)

// otherCases reports the throughput of each client relative to its rival.
func otherCases(r *round) {
	r.step("stile setup", r.makeSecrets)
	r.run()
	for _, c := range []comparison{goAlone, pythonThreads, pythonTasks, typescript, java, rustTasks, rustThreads} {
		for _, in := range cases {
			ofRival := c
			if in.rival == viaEtcd {
				ofRival = goQuorum // etcd has an official library only for Go
			}
			stile := r.queueTurn(c, in.situation, in.stile)
			rival := r.queueTurn(ofRival, in.situation, in.rival)
			r.run()
			r.cell(c.client, in.name, stile.rate/rival.rate)
		}
	}
}

// queueTurn queues a turn. The result is valid after run.
func (r *round) queueTurn(c comparison, in situation, s side) *turnResult {
	result := new(turnResult)
	r.step(c.client+", "+in.name+", "+s.name, func() (err error) {
		*result, err = r.turn(c, in, s)
		return err
	})
	return result
}
