package drill

import (
	"fmt"
	"slices"
	"strings"
)

// Fault is one way to break a cluster.
type Fault struct {
	Name  string
	Says  string
	Power bool // nodes run so that their processes' end is a power cut
	Swaps bool // the node comes back as another release

	Partial bool // it stays for Options.Duration, and clients are expected to continue meanwhile
	Disk    bool // it needs Cluster.SetDisk
	Zone    bool // it breaks all nodes of a zone
	Bucket  bool // it breaks the bucket of tiered topics
}

// Faults are all, in the order of reports.
var Faults = []Fault{
	{Name: "none", Says: "no fault (baseline)"},
	{Name: "kill", Says: "kill the queue or partition leader with SIGKILL, then restart it"},
	{Name: "kill-catalog", Says: "kill the metadata leader with SIGKILL, then restart it; the queue or partition leader is on another node"},
	{Name: "kill-other", Says: "kill a node that is not a leader with SIGKILL, then restart it"},
	{Name: "pause", Says: "pause the leader with SIGSTOP for 5 s"},
	{Name: "term", Says: "stop the leader with SIGTERM, then restart it"},
	{Name: "cut", Says: "drop all traffic between the leader and the other nodes for 5 s"},
	{Name: "reset", Says: "reset and refuse connections between the leader and the other nodes for 5 s"},
	{Name: "kill-all", Says: "kill all three nodes with SIGKILL, then restart them"},
	{Name: "power", Says: "simulate a power failure on all three nodes", Power: true},
	{Name: "power-one", Says: "simulate a power failure on the leader", Power: true},
	{Name: "upgrade", Says: "stop a node that runs the older release, then restart it with this release", Swaps: true},
	{Name: "downgrade", Says: "stop an upgraded node, then restart it with the older release", Swaps: true},
	{Name: "alter", Says: "change the replication mode under load, then kill the leader 0 to 120 ms later"},
	{Name: "disk-stall", Says: "block writes and flushes on the leader's disk", Partial: true, Disk: true},
	{Name: "disk-slow", Says: "delay each flush by 300 ms on the leader's disk", Partial: true, Disk: true},
	{Name: "disk-flap", Says: "switch the leader's disk between stalled and healthy every 5 s", Partial: true, Disk: true},
	{Name: "disk-slow-all", Says: "delay each flush by 300 ms on every node", Partial: true, Disk: true},
	{Name: "cut-one-way", Says: "drop traffic from one other node to the leader, in that direction only", Partial: true},
	{Name: "cut-inbound", Says: "drop traffic from all other nodes to the leader, in that direction only", Partial: true},
	{Name: "cut-pair", Says: "drop all traffic between the leader and one other node", Partial: true},
	{Name: "zone-loss", Says: "stop all nodes in the leader's zone without closing their connections, then restart them",
		Partial: true, Zone: true},
	{Name: "zone-cut", Says: "disconnect the leader's zone from the other zones", Partial: true, Zone: true},
	{Name: "bucket-stall", Says: "make the bucket of tiered topics stop responding", Partial: true, Bucket: true},
	{Name: "bucket-loss", Says: "remove the bucket of tiered topics, then restore it", Partial: true, Bucket: true},
}

func partialFaultNames() string {
	var names []string
	for _, f := range Faults {
		if f.Partial && !f.Bucket {
			names = append(names, f.Name)
		}
	}
	return strings.Join(names, ", ")
}

// withFailovers adds the partial faults that can replace a leader before its followers have caught up.
func withFailovers(faults ...string) []string {
	return append(faults, "disk-stall", "disk-flap", "cut-one-way", "cut-inbound", "cut-pair", "zone-loss", "zone-cut")
}

// Mode is one way to keep a stream, with what it promises.
type Mode struct {
	Name   string
	Says   string
	Copies int  // in sync at the end
	Queue  bool // checked as a queue, else as a log

	MayLose    []string // faults under which acknowledged messages may be lost
	MayRepeat  bool     // a client's own retry may write a message twice
	MayReorder bool     // and in another place
	Waits      bool     // without its leader the stream waits for it
	Refuses    bool     // with a copy away it must refuse, and write nothing
	Transacts  bool     // what was aborted is what is counted as refused

	Unconfirmed bool // the producer gets no responses

	Judged  bool // its gaps have goals
	Patient bool // a killed node stays away until these clients go on without it
	Dead    bool // clients are connected to the node that is broken: what they held may come late, flagged
	Changes []Change
	groups  seatOf // RocketMQ: of whose broker groups it takes possession
	open    func() workload

	stopsAtRepair bool // the load ends with the fault
}

// seatOf says which nodes' broker groups a RocketMQ mode uses: a group has one mode.
type seatOf uint8

const (
	noGroups    seatOf = iota
	clientGroup        // of the node that clients call
	victimGroup        // of the node that is broken
	otherGroups        // all that no other mode takes
)

// The changes that a stream goes through under fault alter, over and over.
var (
	kafkaChanges = []Change{{Mode: "majority", Copies: 3}, {Mode: "insync", Copies: 3, MinInSync: 2}}
	amqpChanges  = []Change{{Mode: "mirror", Copies: 3}, {Mode: "majority", Copies: 3},
		{Mode: "single", Copies: 1}}
)

// Modes are all, in the order of reports. This is the one table of promises.
var Modes = []Mode{
	{Name: "kafka-insync", Says: "Kafka, rf 3, min.insync.replicas 2, acks=all, idempotent", Copies: 3,
		Judged: true, Changes: kafkaChanges,
		open: func() workload { return &kafkaLoad{acks: "all", idempotent: true} }},
	{Name: "kafka-insync-plain", Says: "like kafka-insync, without idempotence", Copies: 3,
		MayRepeat: true, Judged: true, Changes: kafkaChanges,
		open: func() workload { return &kafkaLoad{acks: "all"} }},
	{Name: "kafka-majority", Says: "Kafka, trine.mode=majority, acks=all, idempotent", Copies: 3, Judged: true,
		Changes: []Change{kafkaChanges[1], kafkaChanges[0]},
		open:    func() workload { return &kafkaLoad{acks: "all", idempotent: true, majority: true} }},
	{Name: "amqp-quorum", Says: "AMQP, quorum queue", Copies: 3, Queue: true, Judged: true,
		Changes: []Change{amqpChanges[2], amqpChanges[0], amqpChanges[1]},
		open:    func() workload { return &amqpLoad{kind: "quorum"} }},
	{Name: "amqp-mirrored", Says: "AMQP, classic queue, ha-mode all", Copies: 3, Queue: true, Judged: true,
		open: func() workload { return &amqpLoad{kind: "classic", mirrored: true} }},
	{Name: "amqp-classic", Says: "AMQP, durable classic queue", Copies: 1, Queue: true, Waits: true, Judged: true,
		Changes: amqpChanges,
		open:    func() workload { return &amqpLoad{kind: "classic"} }},
	{Name: "amqp10-quorum", Says: "AMQP 1.0, quorum queue", Copies: 3, Queue: true, Judged: true,
		Changes: []Change{amqpChanges[2], amqpChanges[0], amqpChanges[1]},
		open:    func() workload { return &amqp10Load{amqpLoad{kind: "quorum"}} }},
	{Name: "stream-dedup", Says: "RabbitMQ stream protocol, deduplicating producers, a consumer with stored offsets",
		Copies: 3, Judged: true, Changes: []Change{amqpChanges[2], amqpChanges[0], amqpChanges[1]},
		open: func() workload { return &streamLoad{} }},
	{Name: "mqtt-qos1", Says: "MQTT 5.0, QoS 1, persistent sessions", Copies: 3, MayRepeat: true, Judged: true,
		open: func() workload { return &mqttLoad{qos: 1} }},
	{Name: "mqtt-qos2", Says: "MQTT 5.0, QoS 2, persistent sessions", Copies: 3, Judged: true,
		open: func() workload { return &mqttLoad{qos: 2} }},
	{Name: "rocket-sync", Says: "RocketMQ, SYNC_MASTER and slave, two or three broker groups", Copies: 2,
		MayRepeat: true, MayReorder: true, Judged: true, groups: otherGroups,
		open: func() workload { return &rocketLoad{mode: "sync"} }},
	{Name: "rocket-dledger", Says: "RocketMQ, DLedger group of three replicas", Copies: 3,
		MayRepeat: true, MayReorder: true, Judged: true, groups: clientGroup,
		open: func() workload { return &rocketLoad{mode: "dledger"} }},

	{Name: "kafka-transactions", Says: "Kafka, rf 3, min.insync.replicas 2: transactions across three topics, and a consumer group " +
		"that copies records exactly once", Copies: 3, Transacts: true,
		open: func() workload { return &txnLoad{} }},
	{Name: "kafka-transactions-majority", Says: "like kafka-transactions, with trine.mode=majority", Copies: 3, Transacts: true,
		open: func() workload { return &txnLoad{kafkaLoad: kafkaLoad{majority: true}} }},
	{Name: "kafka-acks1", Says: "Kafka, rf 3, acks=1", Copies: 3, MayRepeat: true,
		MayLose: withFailovers("kill", "pause", "cut", "reset", "kill-all", "power", "power-one"),
		open:    func() workload { return &kafkaLoad{acks: "1"} }},
	{Name: "kafka-acks0", Says: "Kafka, rf 3, acks=0", Copies: 3, Unconfirmed: true, MayRepeat: true,
		MayLose: withFailovers("disk-slow", "kill", "pause", "term", "cut", "reset", "kill-all", "power", "power-one"),
		open:    func() workload { return &kafkaLoad{acks: "0"} }},
	{Name: "kafka-unflushed", Says: "like kafka-insync, with Kafka's default of flush.messages", Copies: 3,
		MayLose: []string{"power"},
		open:    func() workload { return &kafkaLoad{acks: "all", idempotent: true, unflushed: true} }},
	{Name: "kafka-min1", Says: "Kafka, rf 3, min.insync.replicas 1, acks=all, idempotent", Copies: 3,
		open: func() workload { return &kafkaLoad{acks: "all", idempotent: true, minimum: 1} }},
	{Name: "kafka-unclean", Says: "like kafka-min1, with unclean leader election", Copies: 3,
		MayLose: withFailovers("pause", "cut", "reset", "kill-all", "power", "power-one"),
		open:    func() workload { return &kafkaLoad{acks: "all", idempotent: true, minimum: 1, unclean: true} }},
	{Name: "rocket-async", Says: "RocketMQ, ASYNC_MASTER and slave, two or three broker groups", Copies: 2,
		MayRepeat: true, MayReorder: true, groups: otherGroups,
		open: func() workload { return &rocketLoad{mode: "async"} }},
	{Name: "rocket-masters", Says: "RocketMQ, masters without slaves, two or three broker groups", Copies: 1,
		MayRepeat: true, MayReorder: true, groups: otherGroups,
		open: func() workload { return &rocketLoad{mode: "single"} }},
	{Name: "kafka-min3", Says: "Kafka, rf 3, min.insync.replicas 3, acks=all, no client retries",
		Copies: 3, Refuses: true,
		open: func() workload { return &kafkaLoad{acks: "all", minimum: 3, once: true} }},

	{Name: "kafka-defaults", Says: "like kafka-insync, with the default settings of franz-go", Copies: 3,
		Patient: true,
		open:    func() workload { return &kafkaLoad{acks: "all", idempotent: true, defaults: true} }},
	{Name: "amqp-defaults", Says: "like amqp-quorum, with the default settings of amqp091-go", Copies: 3, Queue: true,
		Patient: true,
		open:    func() workload { return &amqpLoad{kind: "quorum", defaults: true} }},
	{Name: "rocket-defaults", Says: "like rocket-dledger, with the default timeouts of rocketmq-client-go", Copies: 3,
		MayRepeat: true, MayReorder: true, Patient: true, groups: clientGroup,
		open: func() workload { return &rocketLoad{mode: "dledger", defaults: true} }},
	{Name: "amqp-quorum-dead", Says: "like amqp-quorum, with clients connected to the failing node", Copies: 3, Queue: true,
		Patient: true, Dead: true,
		open: func() workload { return &amqpLoad{kind: "quorum"} }},
	{Name: "amqp10-quorum-dead", Says: "like amqp10-quorum, with clients connected to the failing node", Copies: 3,
		Queue: true, Patient: true, Dead: true,
		open: func() workload { return &amqp10Load{amqpLoad{kind: "quorum"}} }},
	{Name: "stream-dedup-dead", Says: "like stream-dedup, with clients that look up the leader and connect to it",
		Copies: 3, Patient: true, Dead: true,
		open: func() workload { return &streamLoad{followsLeader: true} }},
	{Name: "mqtt-qos2-dead", Says: "like mqtt-qos2, with clients connected to the failing node", Copies: 3,
		Patient: true, Dead: true,
		open: func() workload { return &mqttLoad{qos: 2} }},
	{Name: "rocket-dledger-dead", Says: "like rocket-dledger, with clients that use the broker group and the NameServer on the failing node",
		Copies: 3, MayRepeat: true, MayReorder: true, Patient: true, Dead: true, groups: victimGroup,
		open: func() workload { return &rocketLoad{mode: "dledger"} }},

	{Name: "rocket-java-sync", Says: "like rocket-sync, with RocketMQ's Java client and its default settings", Copies: 2,
		MayRepeat: true, MayReorder: true, groups: otherGroups,
		open: func() workload { return &javaLoad{rocketLoad: rocketLoad{mode: "sync"}} }},
	{Name: "rocket-java-async", Says: "like rocket-async, with the Java client", Copies: 2,
		MayRepeat: true, MayReorder: true, groups: otherGroups,
		open: func() workload { return &javaLoad{rocketLoad: rocketLoad{mode: "async"}} }},
	{Name: "rocket-java-masters", Says: "like rocket-masters, with the Java client", Copies: 1,
		MayRepeat: true, MayReorder: true, groups: otherGroups,
		open: func() workload { return &javaLoad{rocketLoad: rocketLoad{mode: "single"}} }},
	{Name: "rocket-java-dledger", Says: "like rocket-dledger, with the Java client connected to a healthy node",
		Copies: 3, MayRepeat: true, MayReorder: true, groups: clientGroup,
		open: func() workload { return &javaLoad{rocketLoad: rocketLoad{mode: "dledger"}} }},
	{Name: "rocket-java-dledger-dead", Says: "like rocket-dledger-dead, with the Java client", Copies: 3,
		MayRepeat: true, MayReorder: true, Patient: true, Dead: true, groups: victimGroup,
		open: func() workload { return &javaLoad{rocketLoad: rocketLoad{mode: "dledger"}} }},
}

// broken names what a verdict shows that the mode does not allow.
func (m *Mode) broken(fault string, v *Verdict) (what []string) {
	mayLose := slices.Contains(m.MayLose, fault)
	if v.Lost > 0 && !mayLose {
		what = append(what, "lost")
	}
	if m.Transacts { // with what was lost, the ends of transactions are gone, too
		if v.Written > 0 && !mayLose {
			what = append(what, "aborted and read")
		}
		what = append(what, v.Transactional.broken(mayLose)...)
	}
	if v.Duplicated > 0 && !m.MayRepeat && !(m.Transacts && mayLose) {
		what = append(what, "duplicated")
	}
	if v.Reordered > 0 && !m.MayReorder && !(m.Transacts && mayLose) { // its reader saw what is gone
		what = append(what, "reordered")
	}
	if v.Returned > 0 {
		what = append(what, "returned")
	}
	if v.Written > 0 && !m.Transacts {
		what = append(what, "refused and written")
	}
	if v.Stalled > 0 {
		what = append(what, fmt.Sprintf("a consumer stalled with %d messages undelivered", v.Stalled))
	}
	if v.SessionsLost > 0 {
		what = append(what, "a persistent session was lost")
	}
	return what
}

// uses says whether an injection of fault makes sense to a mode.
func (m *Mode) uses(fault string) bool {
	if faultNamed(fault).Bucket {
		return slices.Contains(bucketModes, m.Name)
	}
	if m.usesMQTT() && faultNamed(fault).Swaps {
		return false // MQTT needs every node to run this release
	}
	return fault != "alter" || m.Changes != nil
}

func (m *Mode) usesMQTT() bool { return strings.HasPrefix(m.Name, "mqtt-") }

// leads says whether fault breaks the stream's leader.
func leads(fault string) bool { return fault != "kill-catalog" && fault != "kill-other" }

func faultNamed(name string) *Fault {
	for i := range Faults {
		if Faults[i].Name == name {
			return &Faults[i]
		}
	}
	return nil
}

func modeNamed(name string) *Mode {
	for i := range Modes {
		if Modes[i].Name == name {
			return &Modes[i]
		}
	}
	return nil
}
