package workload

import "time"

// Peers lists the workloads that compare Stile with other lock services, through each one's
// libraries. They run at the root of the repository.
var Peers = []Workload{
	{"go", "Go beside Valkey, both on disk: one caller, 64 callers, a contended key", compareAll(goAlone), 0},
	{"go-three", "the same with three nodes, beside Valkey with two replicas", compareAll(goThree), 0},
	{"go-async", "the same in async mode, beside Valkey in memory and PostgreSQL", compareAll(goAsync), 0},
	{"go-quorum", "the same in quorum mode, beside three members of etcd", compareAll(goQuorum), 0},
	{"go-keys", "eight keys in one call against eight calls", compareAll(goKeys), 0},
	{"python", "threads and tasks against Valkey, and redis-py's Lock", compareAll(pythonThreads, pythonTasks), 0},
	{"python-hot", "a contended key in async mode against PostgreSQL's advisory locks", compareAll(pythonHot), 0},
	{"typescript", "against Valkey", compareAll(typescript), 0},
	{"java", "against Valkey, and Redisson's RLock", compareAll(java), 0},
	{"rust", "async and blocking against Valkey; async also against a script on Redis", compareAll(rustTasks, rustThreads), 0},
	{"failover", "from kill -9 to a client's next lock, beside etcd and Valkey with Sentinel", watched(failover), 0},
}

// comparison is one client of Stile, by default and with fast release, against its rivals.
type comparison struct {
	client  string
	program language
	style   string
	stile   side
	rivals  []side // the aims are for the first
	cells   []cell
}

// side is a library with its servers.
type side struct {
	name, library string
	servers       string // a key of services
	style         string // replaces that of the comparison
}

// situation is what the callers do.
type situation struct {
	name    string
	callers int
	far     bool   // behind the relay
	hot     bool   // all want one key
	variant string // of the style: "new-key" or "hold"

	// cpu is the greatest ratio of the clients' CPU times for a pair; with 0 they are not measured.
	// The threads of the speed program must outlive a turn, as those of Go do.
	cpu float64
}

// cell is a situation with the least ratios by default and with fast release; 0 is no aim.
type cell struct {
	situation
	byDefault, withOption float64
}

// language is a speed program.
type language struct {
	command func(Env) []string
	jit     time.Duration // how long each library runs in each situation before the first round
}

const stileAlone, stileAsync, stileQuorum = "Stile", "Stile, async mode", "Stile, quorum mode"

var (
	near    = situation{name: "one caller, near", callers: 1}
	far     = situation{name: "one caller, far", callers: 1, far: true}
	many    = situation{name: "64 callers, near", callers: 64}
	hotNear = situation{name: "8 callers on one key, near", callers: 8, hot: true}
	hotFar  = situation{name: "8 callers on one key, far", callers: 8, hot: true, far: true}

	nearWithCPU = situation{name: near.name, callers: 1, cpu: 1.2}

	// The key of another project's servers begins with the name of its product.
	services = map[string]func(*round) server{
		"Stile":      func(r *round) server { return r.profiled(1) },
		"quorum":     func(r *round) server { return r.stile(3, "--replication", "quorum") },
		"async":      func(r *round) server { return r.async(1) },
		"Valkey":     (*round).valkey,
		"PostgreSQL": (*round).postgres,
		"etcd":       func(r *round) server { return r.etcd(3) },

		threeOnDisk.servers:        func(r *round) server { return r.profiled(3) },
		valkeyOnDisk.servers:       func(r *round) server { return onDisk(r.Valkey, 1) },
		valkeyWithReplicas.servers: func(r *round) server { return onDisk(r.Valkey, 3) },
		redisPyLock.servers:        func(r *round) server { return onDisk(r.Redis, 1) },
		viaAccount.servers:         (*round).stileWithAccount,
		valkeyWithUser.servers:     (*round).valkeyWithUser,
		baselineAlone.servers:      func(r *round) server { return r.stile(1).of(r.Baseline) },
		baselineOfThree.servers:    func(r *round) server { return r.stile(3).of(r.Baseline) },

		slowQuorum.servers:   func(r *round) server { return r.stile(3, "--replication", "quorum").onSlowDisks(r.Stiled) },
		slowBaseline.servers: func(r *round) server { return r.stile(3, "--replication", "quorum").onSlowDisks(r.Baseline) },
		slowEtcd.servers:     func(r *round) server { return r.etcd(3).onSlowDisks(r.Etcd) },
	}
	viaStile    = side{name: stileAlone, library: "stile", servers: "Stile"}
	viaQuorum   = side{name: stileQuorum, library: "stile", servers: "quorum"}
	viaAsync    = side{name: stileAsync, library: "stile", servers: "async"}
	viaValkey   = side{name: "Valkey in memory", library: "valkey", servers: "Valkey"}
	viaPostgres = side{name: "PostgreSQL", library: "postgres", servers: "PostgreSQL"}
	viaEtcd     = side{name: "etcd", library: "etcd", servers: "etcd"}

	threeOnDisk        = side{name: "Stile, three nodes", library: "stile", servers: "three nodes"}
	valkeyOnDisk       = side{name: "Valkey", library: "valkey", servers: "Valkey on disk"}
	valkeyWithReplicas = side{name: "Valkey, three nodes", library: "valkey-wait", servers: "Valkey with replicas"}

	redisPyLock   = redisWith("redis-py's Lock")
	redissonLock  = redisWith("Redisson's RLock")
	redisRsScript = redisWith("redis-rs with a script")

	inGo     = language{command: func(e Env) []string { return []string{e.Echo, "--speed"} }}
	inPython = language{command: func(e Env) []string { return []string{e.Python, "client/python/speed.py"} }}
	inRust   = language{command: func(e Env) []string { return []string{e.Rust} }}
	inNode   = language{jit: time.Second, command: func(Env) []string { return []string{"node", "client/typescript/build/speed.js"} }}
	inJava   = language{jit: 4 * time.Second, command: func(Env) []string {
		const target = "client/java/tools/target/"
		return []string{"java", "-cp", target + "stile-tools.jar:" + target + "dependency/*", "io.github.stilelock.tools.Speed"}
	}}

	// 64 callers come first, because they warm a JIT compiler fastest.
	usualCells    = []cell{{many, 0, 0}, {near, 0, 0}, {far, 0.9, 1.6}}
	pythonCells   = []cell{{many, 0, 0}, {near, 2, 2.5}, {far, 1.1, 1.8}}
	rustTaskCells = []cell{{many, 0.85, 0}, {near, 0, 0}, {far, 0.9, 1.6}}

	goAlone = comparison{"Go", inGo, "tasks", viaStile, []side{valkeyOnDisk},
		[]cell{{many, 1.5, 0}, {near, 1.4, 0}, {far, 0, 0}, {hotFar, 0, 0}}}
	goThree = comparison{"Go, three nodes", inGo, "tasks", threeOnDisk, []side{valkeyWithReplicas},
		[]cell{{many, 2.2, 0}, {near, 1.4, 0}, {far, 0, 0}, {hotFar, 0, 0}}}
	goAsync = comparison{"Go, async mode", inGo, "tasks", viaAsync, []side{viaValkey, viaPostgres},
		[]cell{{many, 1.8, 0}, {nearWithCPU, 0.9, 0}, {far, 0.9, 1.6}, {hotFar, 0, 0}}}
	goQuorum = comparison{"Go, quorum mode", inGo, "tasks", viaQuorum, []side{viaEtcd},
		[]cell{{many, 5.2, 8}, {near, 0, 0}, {far, 1.7, 2.5}, {hotFar, 0, 0}}}
	goKeys = comparison{"Go, eight keys in one call", inGo, "set", viaStile,
		[]side{{name: "eight calls", library: "stile", servers: "Stile", style: "nested"}}, []cell{{far, 6, 0}}}
	pythonThreads = comparison{"Python, threads", inPython, "threads", viaStile, []side{redisPyLock, valkeyOnDisk}, pythonCells}
	pythonTasks   = comparison{"Python, asyncio", inPython, "tasks", viaStile, []side{redisPyLock, valkeyOnDisk}, pythonCells}
	pythonHot     = comparison{"Python, async mode, contended key", inPython, "hot", viaAsync, []side{viaPostgres}, []cell{{hotNear, 0, 1.3}, {hotFar, 0, 1.3}}}
	typescript    = comparison{"TypeScript", inNode, "tasks", viaStile, []side{valkeyOnDisk}, usualCells}
	java          = comparison{"Java", inJava, "threads", viaStile, []side{valkeyOnDisk, redissonLock}, usualCells}
	rustTasks     = comparison{"Rust, async", inRust, "tasks", viaStile, []side{redisRsScript, valkeyOnDisk}, rustTaskCells}
	rustThreads   = comparison{"Rust, blocking", inRust, "threads", viaStile, []side{valkeyOnDisk}, usualCells}
)

func redisWith(library string) side {
	return side{name: library, library: "redis", servers: "Redis on disk"}
}

// fast is Stile's side with the option.
func (s side) fast() side {
	s.name, s.library = s.name+", "+withOption.name, "stile-fast"
	return s
}
