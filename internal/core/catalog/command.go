package catalog

import (
	"slices"

	"trine/internal/core"
	entered "trine/internal/core/stream"
)

// version is the first byte of every command and result.
const version = 1

// kind is a command's second byte. The values are on disk.
type kind byte

const (
	kindPut kind = 1 + iota
	kindRegister
	kindFence
	kindHandOver
	kindInSync
	kindMove
	kindReport
	kindDecide
	kindYield
	kindChanged
	kindGrow
	kindVote
)

// The kinds with numbered fields; see later.go.
const (
	kindRaise        kind = 32
	kindRegisterRun  kind = 33
	kindDrain        kind = 34
	kindRemove       kind = 35
	kindRename       kind = 39
	kindArrange      kind = 40
	kindTimeout      kind = 50
	kindLinkedPut    kind = 60
	kindRepairDelay  kind = 70
	kindSuspend      kind = 80
	kindPartial      kind = 90
	kindReportLogs   kind = 110
	kindUpdateInSync kind = 111
	kindLosses       kind = 120
)

// usualCommandBytes is enough for a binding or a queue.
const usualCommandBytes = 384

func begin(k kind) *writer { return &writer{b: []byte{version, byte(k)}} }

// Put takes several changes, all or nothing: what a front end asked. by is the run
// that entered it, Fenced where that run is over; the zero Peer is not checked.
func Put(by core.Peer, cs []core.Change) []byte {
	w := begin(kindPut)
	w.b = slices.Grow(w.b, usualCommandBytes)
	w.peer(by)
	w.uint(uint64(len(cs)))
	for i := range cs {
		w.change(&cs[i])
	}
	if usesLinks(cs) {
		return linked(w.b, cs)
	}
	if renames(cs) {
		return rename(w.b, cs)
	}
	return w.b
}

// Registration is what a node says of itself when its run begins.
type Registration struct {
	Rack      string
	Addresses map[string]string // core.NodeInfo.Addresses
	Clean     bool              // its disk has every completed write
	SameBoot  bool              // counts like Clean; only releases before 0.10.0 set it
	Damaged   []core.StreamID   // streams of which its disk lacks what was flushed
	Unflushed []core.StreamID   // other streams that may have lost writes; encoded as the end of Damaged

	Newest   int    // the newest cluster version that its program knows
	Release  string // of its program
	Runs     core.DiskRuns
	Witness  bool // it votes, and keeps no messages
	Itemized bool // streams that are neither Damaged nor Unflushed are complete
}

// registers says whose run an entry of the catalog's log begins, if it is a Register.
func registers(e *core.Entry) (core.Peer, bool) {
	if p, ok := about(kindRegister, e); ok {
		return p, true
	}
	_, _, command, ok := entered.Open(e.Data)
	if !ok || e.Kind != core.EntryCatalog || len(command) < 2 || command[0] != version || kind(command[1]) != kindRegisterRun {
		return core.Peer{}, false
	}
	var x registering
	whole := newReader(command[2:]).fields(x.fields)
	return x.Peer, whole
}

// Fences says whose run an entry of the catalog's log ends, if it is a Fence, a Suspend or a Remove.
func Fences(e *core.Entry) (core.Peer, bool) {
	if p, ok := about(kindFence, e); ok {
		return p, true
	}
	p, ok := about(kindRemove, e)
	if !ok {
		p, ok = about(kindSuspend, e)
	}
	return p, ok && p.Incarnation != 0
}

// about gives the run that an entry names, if it is a command of kind k.
func about(k kind, e *core.Entry) (core.Peer, bool) {
	_, _, command, ok := entered.Open(e.Data)
	if !ok || e.Kind != core.EntryCatalog || len(command) < 2 || command[0] != version || kind(command[1]) != k {
		return core.Peer{}, false
	}
	r := newReader(command[2:])
	if k == kindRemove {
		var m removal
		ok := r.fields(m.fields)
		return m.Run, ok
	}
	if k == kindSuspend {
		var s suspending
		ok := r.fields(s.fields)
		return s.Peer, ok
	}
	p := r.peer()
	return p, !r.Failed()
}

// Fence says that a run of a node is dead.
func Fence(p core.Peer) []byte {
	w := begin(kindFence)
	w.peer(p)
	return w.b
}

// HandOver says that a run of a node is about to end: what it leads goes to others
// that are in sync.
func HandOver(p core.Peer) []byte {
	w := begin(kindHandOver)
	w.peer(p)
	return w.b
}

// InSyncChange is what the leader of a stream in Epoch says of one copy: that it is
// in sync from here on (Raft: that it votes), or no longer.
type InSyncChange struct {
	Stream core.StreamID
	Gen    core.Generation
	Epoch  core.Epoch
	Disk   core.DiskID
	Add    bool

	Process  core.Incarnation // unless it is 0, the change is refused if another process runs on Disk
	Conflict bool             // see replica.InSyncChange
}

// Move puts a stream's copies on other nodes, the preferred leader first.
func Move(name string, to []core.NodeID) []byte {
	w := begin(kindMove)
	w.string(name)
	w.nodes(to)
	return w.b
}

// LogEnd is where a copy of a stream ends: the epoch of its last entry and its index.
type LogEnd struct {
	Stream core.StreamID
	Epoch  core.Epoch
	Index  core.Index
	LogDetails
}

// Decide is an operator's word: the copy on that disk leads, whatever is lost.
func Decide(name string, disk core.DiskID) []byte {
	w := begin(kindDecide)
	w.string(name)
	w.uint(uint64(disk))
	return w.b
}

// Yielding is a leader's word, in Epoch, that another copy in sync has all that it
// acknowledged, and that it takes nothing until it hears what became of it. Out: it
// cannot write, and leaves the in-sync set.
type Yielding struct {
	Stream core.StreamID
	Gen    core.Generation
	Epoch  core.Epoch
	To     core.DiskID
	Out    bool
}

// Yield hands leader-follower streams over, of many in one entry. An item is refused
// alone, where its stream has moved on or To may not lead; Result.IDs names those.
func Yield(ys []Yielding) []byte {
	w := begin(kindYield)
	w.uint(uint64(len(ys)))
	for _, y := range ys {
		w.uint(uint64(y.Stream))
		w.uint(uint64(y.Gen))
		w.int(int64(y.Epoch))
		w.uint(uint64(y.To))
		w.bool(y.Out)
	}
	return w.b
}

// KindChange ends the change of a stream's kind of replication.
type KindChange struct {
	Stream  core.StreamID
	Gen     core.Generation // the one that ends
	Seal    core.Index      // of its last entry
	Floor   core.Epoch      // the highest epoch that any copy may have seen
	Members []core.Member   // those that hold Seal are InSync
}

// Changed ends the change of a stream's kind: the new policy, Gen+1, an epoch above
// Floor, these members.
func Changed(k KindChange) []byte {
	w := begin(kindChanged)
	w.uint(uint64(k.Stream))
	w.uint(uint64(k.Gen))
	w.int(int64(k.Seal))
	w.int(int64(k.Floor))
	w.members(k.Members)
	return w.b
}

// Grow goes on giving streams the copies they asked for, while Catalog.Growing.
func Grow() []byte { return begin(kindGrow).b }

// Vote names the nodes that shall vote in the catalog.
func Vote(nodes []core.NodeID) []byte {
	w := begin(kindVote)
	w.nodes(nodes)
	return w.b
}

// The groups of a Change, as their first byte.
const (
	changeDocument byte = 1 + iota
	changeDefine
	changeAlter
	changeRemove
)

func (w *writer) change(c *core.Change) {
	switch {
	case c.Define != nil:
		w.byte(changeDefine)
		w.definition(c.Define)
	case c.Stream != "" && (c.Alter != nil || c.To != ""):
		w.byte(changeAlter)
		w.string(c.Stream)
		w.uint(uint64(c.IfID))
		a := c.Alter
		if a == nil {
			a = &core.Alteration{}
		}
		w.alteration(a)
	case c.Stream != "":
		w.byte(changeRemove)
		w.string(c.Stream)
		w.uint(uint64(c.IfID))
	default:
		w.byte(changeDocument)
		w.string(c.Key)
		w.optional(c.Value)
		w.int(int64(c.Expect))
		w.owner(c.Owner)
	}
}

func (r *reader) change() (c core.Change) {
	switch r.Byte() {
	case changeDefine:
		d := r.definition()
		c.Define = &d
	case changeAlter:
		c.Stream, c.IfID = r.Text(), core.StreamID(r.Uint())
		c.Alter = r.alteration()
	case changeRemove:
		c.Stream, c.IfID = r.Text(), core.StreamID(r.Uint())
	case changeDocument:
		c.Key, c.Value = r.Text(), r.optional()
		c.Expect, c.Owner = core.Revision(r.Int()), r.owner()
	default:
		r.Fail("unknown change type")
	}
	return c
}
