package sharegroup

import (
	"log/slog"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

// Code is an error code of Kafka's protocol.
type Code = int16

const (
	retryFirst = 20 * core.Millisecond // from one question to the store to its repetition; then twice as long
	retryMost  = core.Second
	patience   = 10 * core.Second // a member is told then that its state cannot be stored or read
)

// Log is what is needed of front.Log.
type Log interface {
	Read(r core.Read, done func([]core.ReadAnswer))
	Find(f core.Find, done func(core.Found, error))
}

// Reset says where a group begins to read a partition.
type Reset struct {
	Earliest bool
	Ago      core.Stamp // if not 0: at records that are not older, in milliseconds
}

// Group is what a group was told.
type Group struct {
	Lock      core.Time // how long a member has a record
	Reset     Reset
	Stable    bool            // only records of committed transactions
	Limits    inflight.Limits // call Shares.Reconfigure after a change
	NoRenewal bool            // members must not renew their locks
}

// Config says what Shares works with.
type Config struct {
	Self func() core.NodeID
	Log  func() Log
	// Store asks whoever keeps the key of the question. done is called once, never from within Store.
	Store       func(q *store.Question, done func(store.Answer))
	Group       func(name string) Group
	SessionsMax int
	Now         func() core.Now
	Later       func(at core.Time, do func()) // calls do at that time, or soon; never at once
	Logger      *slog.Logger
	// Skipped is called with the records that have reached the delivery limit in the partition with a stream name.
	Skipped func(group, stream string, records inflight.Skipped)
}

// Shares are the share groups' parts of one node. Its functions may be called with a connection's lock held; what
// they shall call is called later, with no lock held.
type Shares struct {
	cfg Config

	mu       sync.Mutex
	parts    map[store.Key]*part
	byStream map[core.StreamID][]*part // the same, in the order in which they were opened
	byGroup  map[string][]*part
	sessions map[member]*session
	groups   map[string]int // sessions, by group
	places   int            // of all sessions
	out      []func()       // to be called once the lock is free
}

// New serves nobody yet.
func New(cfg Config) *Shares {
	return &Shares{cfg: cfg, parts: map[store.Key]*part{}, byStream: map[core.StreamID][]*part{}, byGroup: map[string][]*part{},
		sessions: map[member]*session{}, groups: map[string]int{}}
}

// after notes a call to the outside.
func (s *Shares) after(do func()) { s.out = append(s.out, do) }

// unlock frees the lock and makes the calls that were noted.
func (s *Shares) unlock() {
	out := s.out
	s.out = nil
	s.mu.Unlock()
	for _, do := range out {
		do()
	}
}

// unlockLater is unlock for those whom a connection called, which has a lock of its own.
func (s *Shares) unlockLater() {
	out := s.out
	s.out = nil
	s.mu.Unlock()
	if len(out) > 0 {
		s.cfg.Later(0, func() {
			for _, do := range out {
				do()
			}
		})
	}
}

// Reconfigure applies a group's current limits to its open partitions. The caller must hold no connection's lock.
func (s *Shares) Reconfigure(group string) {
	s.mu.Lock()
	defer s.unlock()
	limits := s.cfg.Group(group).Limits
	for _, p := range s.byGroup[group] {
		if p.records != nil {
			p.records.SetLimits(limits)
			s.wake(p)
		}
	}
}

// Led is told each change of a partition's stream; gone: it was removed. A quiet stream that wakes has the same
// leader in the next epoch; nobody else can have delivered from it in between.
func (s *Shares) Led(stream *core.Stream, gone bool) {
	s.mu.Lock()
	defer s.unlock()
	for _, p := range slices.Clone(s.byStream[stream.ID]) {
		switch {
		case gone:
			s.fail(p, errcode.UnknownTopicOrPartition)
		case stream.Leader == 0:
		case stream.Leader != s.cfg.Self() || stream.Epoch > p.epoch+1 || stream.History() != p.log.History():
			s.fail(p, errcode.NotLeaderForPartition)
		default:
			p.epoch = stream.Epoch
		}
	}
}
