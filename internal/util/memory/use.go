package memory

// Use is a purpose for which memory is reserved.
type Use uint8

// The uses, in the order in which one task may wait for them.
const (
	Requests     Use = iota // requests that are arriving or not answered yet
	Transactions            // messages in open transactions
	Retries                 // messages that wait for an unavailable destination
	HTTP                    // large bodies of HTTP requests
	Links                   // standby and migration links, shovels and federation
	Admin                   // messages that operators browse, search or fetch
	Backup                  // backups and restores
	Forwarding              // messages that a protocol moves between queues
	Responses               // responses and deliveries, until they are sent
	Tier                    // uploads, downloads and the cache of tiered storage
	Reads                   // reads from the disk or from other nodes
	Conversion              // decompression and encoding
	Replication             // log tails, and what is queued for the disk and for other nodes
	Outboxes                // MQTT wills and QoS 2 messages that a queue has yet to store
	Storage                 // compaction and recovery
	Connections             // buffers of client connections
	Caches                  // caches and indexes
	State                   // what replicas know about backlogs and producers

	// UseCount is the number of uses.
	UseCount
)

var uses = [UseCount]struct {
	name     string
	quarters int64 // the limit, in quarters of the budget
}{
	Requests:     {"requests", 4},
	Transactions: {"transactions", 2},
	Retries:      {"retries", 1},
	HTTP:         {"http", 1},
	Links:        {"links", 1},
	Admin:        {"admin", 1},
	Backup:       {"backup", 1},
	Forwarding:   {"forwarding", 1},
	Responses:    {"responses", 2},
	Tier:         {"tier", 2},
	Reads:        {"reads", 2},
	Conversion:   {"conversion", 1},
	Replication:  {"replication", 2},
	Outboxes:     {"outboxes", 1},
	Storage:      {"storage", 1},
	Connections:  {"connections", 2},
	Caches:       {"caches", 2},
	State:        {"state", 2},
}

// String returns the label of the use in metrics.
func (u Use) String() string { return uses[u].name }

// incoming reports whether a use only admits new data from clients, so that no other use depends on its progress.
func (u Use) incoming() bool { return u <= HTTP }

func (u Use) limit(budget int64) int64 { return budget * uses[u].quarters / 4 }
