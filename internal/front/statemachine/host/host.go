package host

import (
	"log/slog"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine"
)

const (
	loadBytes = 4 << 20 // read at a time
	retry     = 20 * core.Millisecond
	patience  = 3 * core.Second // with a stream that nobody leads
	loadWait  = core.Second     // how long requests wait for the loading before they are refused
	writeWait = 5 * core.Second // for a majority; then the outcome of a write is unknown

	// timerMax limits the delay of a timer. Timers cannot be canceled, so superseded ones would otherwise accumulate
	// for days.
	timerMax = core.Minute

	// panicPause delays the loading after a panic, which a timer of the machine may cause again at once.
	panicPause = 100 * core.Millisecond
)

// The reasons for which Config.Refuse is asked to refuse a question, beside those why a write failed.
var (
	ErrLoading   = &core.Error{Op: "coordinate", Kind: core.Unavailable, Detail: "the coordinator is loading"}
	ErrElsewhere = &core.Error{Op: "coordinate", Kind: core.NotLeader, Detail: "another node is the coordinator"}

	errWriteUnknown = core.Fail("coordinate", core.Unavailable, "the coordinator is reloading after a write with unknown outcome")
	errPanicked     = core.Fail("coordinate", core.Unavailable, "the coordinator is reloading after an internal error")
)

// Config says what runs on the streams, and who carries out what it wants.
type Config struct {
	Name    string // of what is coordinated, for the log
	Log     func() front.Log
	Self    func() core.NodeID
	Machine func(partition int32) statemachine.Machine
	// Refuse returns the answer to a question that cannot be served, for a reason that the machine does not know.
	Refuse func(question any, why error) any
	// Ask puts a machine's question to whom it may concern. epoch is that of this leadership. done is called once,
	// from any goroutine. nil: the machine asks nothing.
	Ask    func(partition int32, epoch core.Epoch, question any, done func(answer any))
	Now    func() core.Now
	Later  func(at core.Time, do func()) // calls do at that time, or soon; never at once
	Logger *slog.Logger
	// Work, if set, lets the goroutine that brings a request or an outcome run the machine, so that none is woken for it.
	// It is for machines whose steps are short, except those for timers and Early events.
	Work front.Work
}

// Hosts are the partitions of one topic that this node leads.
type Hosts struct {
	cfg    Config
	mu     sync.Mutex
	parts  map[int32]*Leader
	closed bool

	observer observer
}

// New hosts nothing until Led is called.
func New(cfg Config) *Hosts {
	hs := &Hosts{cfg: cfg, parts: map[int32]*Leader{}}
	hs.observer = observer{cfg: &hs.cfg, machines: map[core.StreamID]*observed{}}
	return hs
}

// Get returns the leader of a partition, nil where it is not this node.
func (hs *Hosts) Get(i int32) *Leader {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return hs.parts[i]
}

// All returns what this node leads, by partition.
func (hs *Hosts) All() []*Leader {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	var out []*Leader
	for i, n := int32(0), len(hs.parts); n > 0; i++ {
		if c := hs.parts[i]; c != nil {
			out = append(out, c)
			n--
		}
	}
	return out
}

// Led is told each change of a partition's stream; nil: it was removed. No machine runs on a stream that a link has
// made read-only, so the next one loads whatever the link has appended.
//
// A quiet stream that wakes has no leader for a moment, and then the same node in the next epoch. Nobody
// else can have written in between, so what the machine knows is still right: it waits, and continues.
func (hs *Hosts) Led(i int32, s *core.Stream) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	old := hs.parts[i]
	if s == nil || hs.closed || s.Role != core.RoleOwn || s.Leader != 0 && s.Leader != hs.cfg.Self() {
		if old != nil {
			hs.over(i, old)
		}
		return
	}
	if s.Leader == 0 {
		if old != nil {
			old.suspend()
			hs.cfg.Later(hs.cfg.Now().Mono+patience, func() { hs.stillSuspended(i, old) })
		}
		return
	}
	if old != nil {
		if old.stream == s.ID && old.role == s.RoleRevision && old.resume(s.Epoch) {
			return
		}
		hs.over(i, old)
	}
	hs.cfg.Logger.Debug("became coordinator", "coordinator", hs.cfg.Name, "partition", i, "epoch", s.Epoch)
	c := newLeader(&hs.cfg, i, s)
	hs.parts[i] = c
	hs.cfg.Later(0, c.load)
}

// over ends a partition's leadership here. Lock held.
func (hs *Hosts) over(i int32, c *Leader) {
	hs.cfg.Logger.Debug("resigned as coordinator", "coordinator", hs.cfg.Name, "partition", i)
	delete(hs.parts, i)
	c.end()
}

// stillSuspended gives up a leadership that nobody continued.
func (hs *Hosts) stillSuspended(i int32, c *Leader) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if hs.parts[i] == c && c.suspended() {
		hs.over(i, c)
	}
}

// Close ends all leaderships, for good.
func (hs *Hosts) Close() {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.closed = true
	for i, c := range hs.parts {
		delete(hs.parts, i)
		c.end()
	}
}
