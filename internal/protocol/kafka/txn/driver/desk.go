package driver

import (
	"log/slog"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/txn"
)

// Config is what a Desk works with.
type Config struct {
	Core front.Core
	Txn  txn.Config
	// Verifies reports whether partitions check with the coordinator that they belong to a version 1 transaction.
	Verifies func() bool
	// Partitions returns how many the topic of transactional ids has; 0: it is not there.
	Partitions func() int32
	// State returns the stream of one of them, nil where it is not known yet.
	State func(partition int32) *core.Stream
	// Find returns a partition's stream. It is nil where it is not known yet; there is false where this node knows
	// of no such partition.
	Find func(p txn.Partition) (s *core.Stream, there bool)
	// Groups ends what a producer committed for groups, in the order of their coordinator; false: the partition
	// belongs to no groups.
	Groups func(p txn.Partition, m *Marker, done func(txn.Marked)) bool
	// Name returns which partition a stream is; named is false where Kafka's clients know none.
	Name func(s *core.Stream) (p txn.Partition, named bool)
	Draw func(then func(int64, error)) (int64, bool) // a new producer id
	Now  func() core.Now

	HangingAfter core.Time // for so long a transaction is open until coordinators are asked whether they know it
	Later        func(at core.Time, do func())
	Work         front.Work // nil: coordinators run on goroutines of their own
	Logger       *slog.Logger
}

// Desk is the transactions of one node.
type Desk struct {
	cfg   Config
	hosts *host.Hosts
	open  open
	known map[core.StreamID]oldest // what the last look found

	leading sync.Mutex // guards paused, and orders the calls of hosts.Led
	paused  bool
}

// New hosts nothing until Led is called.
func New(cfg Config) *Desk {
	d := &Desk{cfg: cfg}
	d.hosts = host.New(host.Config{Name: "transactions", Log: func() front.Log { return cfg.Core.Log() },
		Self:    func() core.NodeID { return cfg.Core.Self().Node },
		Machine: func(int32) statemachine.Machine { return txn.New(cfg.Txn) },
		Refuse:  func(_ any, why error) any { return txn.Answer{Code: Code(why), Producer: -1, Epoch: -1} },
		Ask:     d.asked, Now: cfg.Now, Later: cfg.Later, Logger: cfg.Logger, Work: cfg.Work})
	return d
}

// Code returns Kafka's code for what a coordinator could not do.
func Code(why error) int16 {
	switch core.KindOf(why) {
	case core.OK:
		return errcode.None
	case core.NotLeader, core.Fenced, core.Conflict, core.NotExist, core.Shut:
		return errcode.NotCoordinator
	}
	if why == host.ErrLoading {
		return errcode.CoordinatorLoadInProgress
	}
	return errcode.CoordinatorNotAvailable
}

// Led is told each change of a stream of the topic of transactional ids.
func (d *Desk) Led(partition int32, s *core.Stream) {
	d.leading.Lock()
	defer d.leading.Unlock()
	d.lead(partition, s)
}

func (d *Desk) lead(partition int32, s *core.Stream) {
	if d.paused {
		s = nil
	}
	d.hosts.Led(partition, s)
}

// Close ends all coordination here.
func (d *Desk) Close() { d.hosts.Close() }

// Partition returns the partition that a transactional id belongs to.
func (d *Desk) Partition(id string) (p int32, there bool) {
	n := d.cfg.Partitions()
	if n == 0 {
		return 0, false
	}
	return group.Partition(id, int(n)), true
}

// Ask asks the coordinator of an id; false where it is another node. done is called once, under no lock.
func (d *Desk) Ask(id string, what any, done func(answer any)) bool {
	if p, there := d.Partition(id); there {
		if c := d.hosts.Get(p); c != nil {
			c.Ask(txn.About(id, what), done)
			return true
		}
	}
	return false
}

// All asks every coordinator of this node, and calls done for each one's answer; it returns how many there are.
func (d *Desk) All(what any, done func(answer any)) int {
	all := d.hosts.All()
	for _, c := range all {
		c.Ask(txn.About("", what), done)
	}
	return len(all)
}

// asked carries out what a coordinator here wants of others.
func (d *Desk) asked(_ int32, epoch core.Epoch, question any, done func(any)) {
	switch q := question.(type) {
	case txn.Draw:
		then := func(id int64, err error) {
			if err != nil {
				id = -1
			}
			done(id)
		}
		if id, ok := d.cfg.Draw(then); ok {
			d.cfg.Later(0, func() { done(id) })
		}
	case txn.Markers:
		d.end(&q, int32(epoch), func(all []txn.Marked) { done(all) })
	default:
		core.Assert(false, "transaction coordinator: unexpected request type %T", q)
	}
}
