package txn

import (
	"encoding/binary"
	"errors"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// State is where a transactional id stands. The numbers are those of Kafka's records.
type State int8

// The states.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
)

var stateNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit",
	"CompleteAbort"}

func (s State) String() string { return stateNames[s] }

// prepared reports whether the transaction is decided, and its markers are under way.
func (s State) prepared() bool { return s == PrepareCommit || s == PrepareAbort }

// Partition is one that belongs to a transaction.
type Partition struct {
	Topic string
	Index int32
}

// status is what the record of a transactional id says.
type status struct {
	state      State
	producer   int64
	epoch      int16
	last       int16 // the epoch before, where a client may still ask with it; else -1
	previous   int64 // the producer id before the last change
	next       int64 // in Prepare*: the producer id that follows, where the epoch ran out; else -1
	nextEpoch  int16 // kept for two-phase commit: -1
	version    int16 // of transactions, as who ended or began this one knows them
	timeoutMs  int32
	partitions []Partition // sorted
	updated    core.Stamp
	started    core.Stamp // -1: nothing was begun
}

// The versions of records, and the tags of version 1.
const (
	keyVersion       = 0
	plainVersion     = 0 // without tags
	valueVersion     = 1
	tagPrevious      = 0
	tagNext          = 1
	tagClientVersion = 2
	tagNextEpoch     = 3
	tagLast          = 4
)

var errRecord = errors.New("malformed transaction state record")

// idMax is the longest transactional id that the key of a record can have, in bytes.
const idMax = 1<<15 - 1

func keyOf(id string) []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 4+len(id)), keyVersion)
	b = binary.BigEndian.AppendUint16(b, uint16(len(id)))
	return append(b, id...)
}

// idOf returns whose record has a key; ok is false where it is no key of a transactional id.
func idOf(key []byte) (id string, ok bool) {
	if len(key) < 4 || binary.BigEndian.Uint16(key) != keyVersion ||
		int(binary.BigEndian.Uint16(key[2:])) != len(key)-4 {
		return "", false
	}
	return string(key[4:]), true
}

// append writes version 1, which is all that is written.
func (s *status) append(b []byte) []byte {
	be := binary.BigEndian
	b = be.AppendUint16(b, valueVersion)
	b = be.AppendUint64(b, uint64(s.producer))
	b = be.AppendUint16(b, uint16(s.epoch))
	b = be.AppendUint32(b, uint32(s.timeoutMs))
	b = append(b, byte(s.state))
	topics := 0
	for i := range s.partitions {
		if i == 0 || s.partitions[i].Topic != s.partitions[i-1].Topic {
			topics++
		}
	}
	if s.state == Empty {
		b = append(b, 0) // null
	} else {
		b = binary.AppendUvarint(b, uint64(topics)+1)
	}
	for i := 0; i < len(s.partitions); {
		name, end := s.partitions[i].Topic, i
		for end < len(s.partitions) && s.partitions[end].Topic == name {
			end++
		}
		b = binary.AppendUvarint(b, uint64(len(name))+1)
		b = append(b, name...)
		b = binary.AppendUvarint(b, uint64(end-i)+1)
		for ; i < end; i++ {
			b = be.AppendUint32(b, uint32(s.partitions[i].Index))
		}
		b = append(b, 0) // no tags
	}
	b = be.AppendUint64(b, uint64(s.updated))
	b = be.AppendUint64(b, uint64(s.started))
	return s.appendTags(b)
}

func (s *status) appendTags(b []byte) []byte {
	be, count := binary.BigEndian, len(b)
	b = append(b, 0)
	tag := func(n byte, size byte) {
		b[count]++
		b = append(b, n, size)
	}
	if s.previous != -1 {
		tag(tagPrevious, 8)
		b = be.AppendUint64(b, uint64(s.previous))
	}
	if s.next != -1 {
		tag(tagNext, 8)
		b = be.AppendUint64(b, uint64(s.next))
	}
	for _, t := range []struct {
		n       byte
		v, none int16
	}{{tagClientVersion, s.version, 0}, {tagNextEpoch, s.nextEpoch, -1}, {tagLast, s.last, -1}} {
		if t.v != t.none {
			tag(t.n, 2)
			b = be.AppendUint16(b, uint16(t.v))
		}
	}
	return b
}

// reader reads a value's fields.
type reader struct {
	wire.Reader
	flexible bool
}

func (r *reader) int8() int8   { return int8(r.Byte()) }
func (r *reader) int16() int16 { return int16(r.BigEndian(2)) }
func (r *reader) int32() int32 { return int32(r.BigEndian(4)) }
func (r *reader) int64() int64 { return int64(r.BigEndian(8)) }

// count reads the length of a list whose elements have at least so many bytes; 0 for null.
func (r *reader) count(least int) int {
	var n int64
	if r.flexible {
		n = int64(r.Uint()) - 1
	} else {
		n = int64(r.int32())
	}
	if n > int64(r.Len()/least) {
		r.Fail("element count exceeds the remaining data")
	}
	if r.Failed() || n < 0 {
		return 0
	}
	return int(n)
}

func (r *reader) text() string {
	if r.flexible {
		return string(r.Take(max(r.Uint(), 1) - 1))
	}
	return string(r.Take(uint64(uint16(r.int16()))))
}

// skipTags passes over the tags of a value, and hands each to see, which may be nil.
func (r *reader) tags(see func(tag uint64, v *reader)) {
	if !r.flexible {
		return
	}
	for n := r.Uint(); n > 0 && !r.Failed(); n-- {
		tag := r.Uint()
		v := reader{Reader: wire.NewReader(r.Take(r.Uint())), flexible: true}
		if see != nil && !r.Failed() {
			if see(tag, &v); v.Failed() {
				r.Fail(v.Reason())
			}
		}
	}
}

// read reads a value of any version that Kafka has.
func (s *status) read(b []byte) error {
	r := reader{Reader: wire.NewReader(b)}
	version := r.int16()
	if version != plainVersion && version != valueVersion {
		return fmt.Errorf("%w: unsupported version %d", errRecord, version)
	}
	r.flexible = version >= valueVersion
	*s = status{last: -1, previous: -1, next: -1, nextEpoch: -1}
	s.producer, s.epoch, s.timeoutMs, s.state = r.int64(), r.int16(), r.int32(), State(r.int8())
	for n := r.count(3); n > 0; n-- {
		topic := r.text()
		for m := r.count(4); m > 0; m-- {
			s.partitions = append(s.partitions, Partition{topic, r.int32()})
		}
		r.tags(nil)
	}
	s.updated, s.started = core.Stamp(r.int64()), core.Stamp(r.int64())
	r.tags(func(tag uint64, v *reader) {
		switch tag {
		case tagPrevious:
			s.previous = v.int64()
		case tagNext:
			s.next = v.int64()
		case tagClientVersion:
			s.version = v.int16()
		case tagNextEpoch:
			s.nextEpoch = v.int16()
		case tagLast:
			s.last = v.int16()
		}
	})
	if r.Failed() || s.state < Empty || s.state > CompleteAbort {
		return errRecord
	}
	s.partitions = sorted(s.partitions)
	return nil
}
