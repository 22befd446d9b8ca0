// The responses of the admin API, as far as the page reads them. docs/admin-api.md explains the fields.

export interface Key {
	key?: string | undefined;
	key_hex?: string | undefined;
}

export interface Client {
	client: string;
	addr: string;
	gone?: boolean;
}

export interface Grant {
	token_text: string;
	since: string;
	until: string;
	holder: Client;
	account?: string;
	share?: number;
	value?: string;
	value_hex?: string;
	record?: boolean;
	breaking?: boolean;
}

export interface Waiter extends Client {
	since: string;
	until?: string;
}

export interface HeldKey extends Key, Grant {
	holders: number;
	others?: Grant[];
	waiting: number;
	waiters?: Waiter[];
}

export interface Scan {
	scan_time?: string;
	scan_pending?: boolean;
}

export interface Listing extends Scan {
	keys: HeldKey[];
	next?: string;
	next_hex?: string;
}

export interface HistoryEntry extends Key {
	time: string;
	ended: string;
	token: string;
	held_s: number;
	waited_s: number;
	account?: string;
	client?: string;
	value?: string;
	value_hex?: string;
	by?: string;
	uncertain?: boolean;
	approximate?: boolean;
}

export interface History {
	grants: HistoryEntry[];
	more: boolean;
}

export interface Peer {
	id: number;
	rank: number;
	addr: string;
	role: string;
	reachable: boolean;
	problem?: string;
	cause?: string;
	lag?: number;
	lag_s?: number;
	silent_s?: number;
	epoch?: string;
	release?: string;
	max_cluster_version?: number;
}

export interface Cluster {
	id: number;
	rank: number;
	role: string;
	reason: string;
	mode: string;
	active: number;
	epoch: string;
	complete: boolean;
	lag?: number;
	in_sync?: number[];
	syncing: boolean;
	handoff?: string;
	peers: Peer[];
}

export interface Change extends Key {
	time: string;
	kind: string;
	role?: string;
	reason?: string;
	active?: string;
	epoch?: number;
	token_text?: string;
	next_token_text?: string;
	soft?: boolean;
	holder?: Client;
	by?: string;
}

export interface Counts {
	grants: { immediate?: number; queued?: number };
	grants_ended: { expired?: number };
}

export interface Overview extends Scan {
	node: string;
	role: string;
	time: string;
	started: string;
	release: string;
	replication: string;
	cluster_version: number;
	max_cluster_version: number;
	ready: boolean;
	stopping?: boolean;
	held: number;
	waiting: number;
	connections: number;
	problems: string[];
	account?: string;
	hidden_problems?: number;
	counts: Counts;
	cluster: Cluster;
	changes: Change[];
	busiest: HeldKey[];
	longest: HeldKey[];
	top_time: string;
}
