package store

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/sharegroup/inflight"
)

// Key names a partition as a group reads it.
type Key struct {
	Group     string
	Topic     [16]byte
	Partition int32
}

// String returns the key as Kafka writes it: what a coordinator is looked for by.
func (k Key) String() string {
	return k.Group + ":" + base64.RawURLEncoding.EncodeToString(k.Topic[:]) + ":" + strconv.Itoa(int(k.Partition))
}

// State is all that is known of a key.
type State struct {
	Version  int32      // counts the writes; it may overflow
	Epoch    int32      // of the group when it began here
	Leader   core.Epoch // of the partition's leader that wrote or read last
	Start    core.Offset
	Complete int64      // records above Start that are settled; -1: no leader has counted them yet
	Created  core.Stamp // with Epoch it names one life of the key
	Written  core.Stamp
	Known    []inflight.Range
}

// NoStart is the start of a group that has not begun to read: it follows from its settings.
const NoStart core.Offset = -1

// Op is what is asked of the store.
type Op uint8

// The kinds of Op.
const (
	Read   Op = iota // the state, as it is
	Open             // the same, for the partition's leader: whoever led before writes no more
	Write            // the leader's next version
	Begin            // the group reads the partition: from Start on, if there is one, in the version that the question names
	Delete           // it reads it no more; also if that is the version
)

// Question is what the store is asked.
type Question struct {
	Op  Op
	Key Key
	State

	// TruncatedIn applies to Open, unless it is 0: a state from before this epoch loses its records from Start on.
	TruncatedIn core.Epoch
}

// Fault is why the store refuses something.
type Fault uint8

// The kinds of Fault.
const (
	OK          Fault = iota
	Missing           // the group has not begun to read the partition
	StaleLeader       // a later leader of the partition was here
	StaleState        // the group began anew since the state was read
	Elsewhere         // this node does not keep the key, or not yet
)

// Answer is what the store says.
type Answer struct {
	Fault Fault
	State
}

// Store is the machine.
type Store struct {
	states map[Key]*State
	exists func(topic [16]byte) bool
	gone   map[[16]byte]bool // topics that did not exist when that was last looked at
}

// New makes a store that knows nothing yet. exists reports whether there is a topic.
func New(exists func(topic [16]byte) bool) *Store {
	return &Store{states: map[Key]*State{}, exists: exists}
}

// Apply takes in a record.
func (s *Store) Apply(_ *record.Header, _ core.Offset, r *core.Record) {
	k, ok := readKey(r.Key)
	if !ok {
		return
	}
	if r.Value == nil {
		delete(s.states, k)
		return
	}
	if st, ok := readState(r.Value); ok {
		s.states[k] = st
	}
}

// End is about transactions: there are none here.
func (s *Store) End(statemachine.Ending) {}

// Lead begins to look for topics that were deleted.
func (s *Store) Lead(now core.Now, out *statemachine.Effects) { out.Wake(sweepKey, now.Mono+sweepEach) }

// What groups had settled of a topic that was deleted goes once the topic was missing twice: this node may only
// have been late to hear of it.
const (
	sweepKey  = "\x00sweep"
	sweepEach = 10 * core.Minute
)

func (s *Store) sweep(now core.Now, out *statemachine.Effects) {
	gone := map[[16]byte]bool{}
	var old []Key
	for k := range s.states {
		if s.exists(k.Topic) {
			continue
		}
		if gone[k.Topic] = true; s.gone[k.Topic] {
			old = append(old, k)
		}
	}
	slices.SortFunc(old, func(a, b Key) int { return strings.Compare(a.String(), b.String()) })
	for _, k := range old {
		out.Write(statemachine.Write{Key: k.String(), Records: []core.Record{{Stamp: -1, Key: writeKey(k)}}})
	}
	s.gone = gone
	out.Wake(sweepKey, now.Mono+sweepEach)
}

// Resign ends the leadership.
func (s *Store) Resign() {}

// Step answers a Question.
func (s *Store) Step(now core.Now, e *statemachine.Event, out *statemachine.Effects) {
	q, ok := e.What.(*Question)
	if !ok {
		s.sweep(now, out)
		return
	}
	a, write := s.decide(now, q)
	if write == nil {
		out.Reply(e.ID, a)
		return
	}
	out.Write(statemachine.Write{Key: e.Key, Records: []core.Record{*write}, Replies: []statemachine.Reply{{ID: e.ID, What: a}}})
}

func (s *Store) decide(now core.Now, q *Question) (*Answer, *core.Record) {
	has := s.states[q.Key]
	if has == nil {
		switch q.Op {
		case Begin:
			return put(q.Key, State{Epoch: q.Epoch, Leader: q.beginsUnder(-1), Start: q.Start, Complete: -1, Created: now.Wall,
				Written: now.Wall})
		case Delete:
			return &Answer{}, nil
		}
		return &Answer{Fault: Missing}, nil
	}
	next := *has
	next.Version++
	next.Written = now.Wall
	switch q.Op {
	case Open:
		if q.Leader < has.Leader {
			return &Answer{Fault: StaleLeader}, nil
		}
		if q.Leader > has.Leader {
			if next.Leader = q.Leader; max(has.Leader, 0) < q.TruncatedIn {
				next.truncate(q.Start)
			}
			return put(q.Key, next)
		}
	case Write:
		switch {
		case q.Leader != has.Leader:
			return &Answer{Fault: StaleLeader}, nil
		case q.Epoch != has.Epoch || q.Created != has.Created:
			return &Answer{Fault: StaleState}, nil
		case q.Version-has.Version > 0:
			next.Version, next.Start, next.Complete, next.Known = q.Version, q.Start, q.Complete, q.Known
			return put(q.Key, next)
		}
	case Begin:
		switch {
		case q.Start == NoStart:
		case !q.sees(has):
			return &Answer{Fault: StaleState}, nil
		default:
			return put(q.Key, State{Version: next.Version, Epoch: max(q.Epoch, has.Epoch+1), Leader: q.beginsUnder(has.Leader),
				Start: q.Start, Complete: -1, Created: has.Created, Written: now.Wall})
		}
	case Delete:
		if !q.sees(has) {
			return &Answer{Fault: StaleState}, nil
		}
		return &Answer{}, &core.Record{Stamp: -1, Key: writeKey(q.Key)}
	}
	return &Answer{State: *has}, nil
}

// beginsUnder returns the leader epoch of the state that Begin creates. Begin names the first epoch of the log's current
// history, if the log was ever truncated, because its start belongs to that history.
func (q *Question) beginsUnder(previous core.Epoch) core.Epoch {
	if q.Leader > 0 {
		return max(q.Leader, previous)
	}
	return previous
}

// truncate forgets the records from an offset on.
func (s *State) truncate(end core.Offset) {
	var known []inflight.Range
	for _, r := range s.Known {
		if r.Last = min(r.Last, end-1); r.First <= r.Last {
			known = append(known, r)
		}
	}
	if len(s.Known) > 0 {
		s.Complete = -1
	}
	s.Start, s.Known = min(s.Start, end), known
}

// sees reports whether a question is about the present version.
func (q *Question) sees(has *State) bool { return q.Version == has.Version && q.Created == has.Created }

func put(k Key, s State) (*Answer, *core.Record) {
	return &Answer{State: s}, &core.Record{Stamp: -1, Key: writeKey(k), Value: writeState(&s)}
}

// snapshotKey is the type of Kafka's snapshot records, by which their keys begin.
const snapshotKey = 0

func writeKey(k Key) []byte {
	b := binary.BigEndian.AppendUint16(nil, snapshotKey)
	b = binary.BigEndian.AppendUint16(b, uint16(len(k.Group)))
	b = append(b, k.Group...)
	b = append(b, k.Topic[:]...)
	return binary.BigEndian.AppendUint32(b, uint32(k.Partition))
}

func readKey(b []byte) (k Key, ok bool) {
	if len(b) < 4 || binary.BigEndian.Uint16(b) != snapshotKey {
		return k, false
	}
	n := int(binary.BigEndian.Uint16(b[2:]))
	if len(b) != 4+n+16+4 {
		return k, false
	}
	k.Group = string(b[4 : 4+n])
	copy(k.Topic[:], b[4+n:])
	k.Partition = int32(binary.BigEndian.Uint32(b[4+n+16:]))
	return k, true
}

// Each calls visit for each key, in no particular order.
func (s *Store) Each(visit func(Key, *State)) {
	for k, state := range s.states {
		visit(k, state)
	}
}
