package topology

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/rocketmq/wire"
)

// Mode is how a broker group keeps its queues, in RocketMQ's words.
type Mode string

// The modes.
const (
	ModeSingle  Mode = "single"  // one copy at one node: several masters
	ModeAsync   Mode = "async"   // a master that acknowledges alone, and a slave
	ModeSync    Mode = "sync"    // master and slave acknowledge; soft answers without the slave
	ModeStrict  Mode = "strict"  // as sync, but refused without the slave
	ModeDLedger Mode = "dledger" // a majority of three
)

// GroupConf is what an operator says of a group.
type GroupConf struct {
	Mode    Mode          `json:"mode"`
	Copies  int           `json:"copies,omitempty"`  // 0: the mode's own number
	Flush   bool          `json:"flush,omitempty"`   // SYNC_FLUSH was chosen; see Flushes
	Nodes   []core.NodeID `json:"nodes,omitempty"`   // the master first; nil: all, its own first
	Promote bool          `json:"promote,omitempty"` // sync, strict: an in-sync slave takes over

	MinZones int `json:"minZones,omitempty"` // zones that must have a message before it is acknowledged

	AsyncFlush   bool `json:"asyncFlush,omitempty"` // ASYNC_FLUSH was chosen
	safeDefaults bool // the cluster has core.SafeDefaultsVersion
}

// SetFlush records the choice of SYNC_FLUSH or ASYNC_FLUSH.
func (g *GroupConf) SetFlush(sync bool) { g.Flush, g.AsyncFlush = sync, !sync }

// Flushes reports whether the flush policy is SYNC_FLUSH, by choice or by default. Mode dledger flushes in any case.
func (g *GroupConf) Flushes() bool { return g.Flush || g.flushesByDefault() }

func (g *GroupConf) flushesByDefault() bool { return g.safeDefaults && !g.Flush && !g.AsyncFlush }

// withMode returns a configuration that has the given mode, and only the flush policy of g.
func (g *GroupConf) withMode(m Mode) GroupConf {
	return GroupConf{Mode: m, Flush: g.Flush, AsyncFlush: g.AsyncFlush, safeDefaults: g.safeDefaults}
}

// Policy gives the policy of a group's queues.
func (g *GroupConf) Policy() core.Policy { return g.modePolicy().WithMinZones(g.MinZones) }

// timerPolicy returns the policy of the queue in which the group's timed messages wait.
func (g *GroupConf) timerPolicy() core.Policy {
	return core.Majority(max(3, g.MinZones)).WithMinZones(g.MinZones)
}

func (g *GroupConf) modePolicy() core.Policy {
	flush := core.FlushLazy
	if g.Flushes() {
		flush = core.FlushEach
	}
	copies := func(n int) int {
		if g.Copies > 0 {
			n = g.Copies
		}
		return n
	}
	switch g.Mode {
	case ModeAsync:
		return core.Primary(copies(2), flush)
	case ModeSync, ModeStrict:
		least := 1
		if g.Mode == ModeStrict {
			least = 2
		}
		if g.Promote {
			return core.InSync(copies(2), least, flush)
		}
		return core.Pair(copies(2), least, flush)
	case ModeDLedger:
		return core.Majority(copies(3))
	}
	return core.Single(flush)
}

// Check refuses what is no mode.
func (g *GroupConf) Check() error {
	bad := func(format string, a ...any) error {
		return &core.Error{Op: "configure broker group", Kind: core.Invalid, Detail: fmt.Sprintf(format, a...)}
	}
	switch g.Mode {
	case ModeSingle:
		if g.Copies > 1 {
			return bad("mode \"single\" requires a replication factor of 1, got %d", g.Copies)
		}
	case ModeAsync, ModeSync, ModeStrict, ModeDLedger:
		if g.Copies < 0 || g.Copies > 7 || g.Copies == 1 {
			return bad("replication factor must be from 2 to 7, got %d", g.Copies)
		}
	default:
		return bad("unknown mode %q (use single, async, sync, strict or dledger)", g.Mode)
	}
	if g.Promote && g.Mode != ModeSync && g.Mode != ModeStrict {
		return bad("replica promotion requires mode \"sync\" or \"strict\"")
	}
	return g.Policy().Check()
}

// Elects says whether another node takes over without its operator.
func (g *GroupConf) Elects() bool { return g.Policy().Election != core.ElectNone }

// Stored returns the response code for an append that s, which may be nil, has committed. A master of mode sync reports
// that it was alone, and keeps doing so after a change to a stricter mode until that requires a second replica.
func (g *GroupConf) Stored(a *core.Appended, s *core.Stream) int {
	stricter := g.Mode == ModeStrict || g.Mode == ModeDLedger
	if a.InSync < 2 && (g.Mode == ModeSync || stricter && s != nil && commitsWithoutSlaves(s)) {
		return wire.SlaveNotAvailable
	}
	return wire.Success
}

// commitsWithoutSlaves reports whether the master can commit alone, although the queue had slaves before its mode changed.
func commitsWithoutSlaves(s *core.Stream) bool {
	return (s.WasReplicated || s.Policy.Commit == core.CommitInSync) && len(s.Members) > 1 && s.CommitQuorum() < 2 &&
		!reconcile.InInterimMode(s)
}

// Refused gives the code of an append whose outcome is an error. What may be tried
// elsewhere is SERVICE_NOT_AVAILABLE, the one code on which every client's producer
// retries. A master (has: this node) that has a message and heard too late of its slave, or
// of its disk, says so by a soft answer, which clients take as sent: mode strict never does.
func (g *GroupConf) Refused(err error, has bool) int {
	switch core.KindOf(err) {
	case core.TooLarge, core.Invalid:
		return wire.MessageIllegal
	case core.Denied:
		return wire.NoPermission
	case core.Unknown:
		alone := g.Mode == ModeSingle || g.Mode == ModeAsync
		switch {
		case has && g.Mode == ModeSync:
			return wire.FlushSlaveTimeout
		case has && alone && g.Flush: // an application that has not chosen SYNC_FLUSH may not check the status
			return wire.FlushDiskTimeout
		}
	}
	return wire.ServiceNotAvailable
}

// How many queues topics have.
const (
	queuesAuto     = 4    // of a topic that creates itself, a group
	QueuesTemplate = 8    // what the template topic offers
	QueuesMax      = 1024 // a group and topic
)
