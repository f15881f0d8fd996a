package consumer

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/wire"
)

// Kind tells groups apart whose records differ.
type Kind uint8

// The kinds of groups.
const (
	Consumer Kind = iota
	Share
)

// subject is what a record is about.
type subject int8

const (
	aboutEpoch       subject = iota // the group's epoch, and the hash of its topics
	aboutMember                     // what a member says of itself
	aboutTargetEpoch                // for which epoch partitions were distributed
	aboutTarget                     // what a member shall have
	aboutState                      // what a member has, and its epoch
	aboutPattern                    // the topics that a pattern matches
	aboutReads                      // the partitions that a share group reads
	subjects
)

// types are the records' types in Kafka's offsets topic: the first two bytes of their keys. Type 4, the topics
// of a group, is an older release's; its hash has taken its place.
var types = [...][subjects]int16{
	Consumer: {3, 5, 6, 7, 8, 16, -1},
	Share:    {11, 10, 12, 13, 14, -1, 15},
}

// Key is the key of a group's record.
type Key struct {
	Kind    Kind
	Group   string
	subject subject
	of      string // the member's id, or the pattern
}

// ReadKey reads a record's key; false: it is none of these groups'.
func ReadKey(key []byte) (k Key, ok bool) {
	if len(key) < 2 {
		return k, false
	}
	t := int16(binary.BigEndian.Uint16(key))
	if t < 0 {
		return k, false
	}
	for kind := range types {
		if at := slices.Index(types[kind][:], t); at >= 0 {
			k.Kind, k.subject, ok = Kind(kind), subject(at), true
		}
	}
	if !ok {
		return k, false
	}
	r := kbin.Reader{Src: key[2:]}
	k.Group = r.String()
	if k.subject.each() {
		k.of = r.String()
	}
	return k, r.Complete() == nil
}

// each reports whether a group has several records about the subject.
func (s subject) each() bool { return s != aboutEpoch && s != aboutTargetEpoch && s != aboutReads }

func (k *Key) bytes() []byte {
	out := kbin.AppendInt16(nil, types[k.Kind][k.subject])
	out = kbin.AppendString(out, k.Group)
	if k.subject.each() {
		out = kbin.AppendString(out, k.of)
	}
	return out
}

const hashTag, classicTag, epochsTag = 0, 0, 0

// value begins a record's value: version 0, and the fields in their flexible form.
func value() []byte { return []byte{0, 0} }

// read returns a reader of a value's fields; of a version that is not known none can be read.
func read(value []byte) wire.Reader {
	r := wire.Reader{Flexible: true}
	if r.Src = value; r.Int16() != 0 {
		r.Src = nil
	}
	return r
}

func epochValue(k Kind, epoch int32, hash int64) []byte {
	out := kbin.AppendInt32(value(), epoch)
	switch {
	case k == Share:
		return append(kbin.AppendInt64(out, hash), 0)
	case hash == 0:
		return append(out, 0)
	}
	return kbin.AppendInt64(append(out, 1, hashTag, 8), hash)
}

func readEpoch(k Kind, value []byte) (epoch int32, hash int64, ok bool) {
	r := read(value)
	if epoch = r.Int32(); k == Share {
		hash = r.Int64()
	}
	r.Tags(func(tag uint32, v []byte) {
		if k == Consumer && tag == hashTag && len(v) == 8 {
			hash = int64(binary.BigEndian.Uint64(v))
		}
	})
	return epoch, hash, r.Complete() == nil
}

func targetEpochValue(epoch int32) []byte { return append(kbin.AppendInt32(value(), epoch), 0) }

func readTargetEpoch(value []byte) (epoch int32, ok bool) {
	r := read(value)
	epoch = r.Int32()
	r.Tags(nil)
	return epoch, r.Complete() == nil
}

func appendSet(out []byte, s assign.Set, epochs assignmentEpochs) []byte {
	out = kbin.AppendCompactArrayLen(out, len(s))
	for i := range s {
		out = kbin.AppendUuid(out, s[i].Topic)
		out = appendInt32s(out, s[i].Partitions)
		if epochs[s[i].Topic] == nil {
			out = append(out, 0)
			continue
		}
		field := appendInt32s(nil, epochs[s[i].Topic])
		out = kbin.AppendUvarint(append(out, 1, epochsTag), uint32(len(field)))
		out = append(out, field...)
	}
	return out
}

func readSet(r *wire.Reader) (s assign.Set, epochs assignmentEpochs) {
	var parts []assign.TopicPartitions
	for n := r.Count(); n > 0 && r.Ok(); n-- {
		t := assign.TopicPartitions{Topic: r.Uuid(), Partitions: readInt32s(r)}
		r.Tags(func(tag uint32, field []byte) {
			if tag != epochsTag {
				return
			}
			if epochs == nil {
				epochs = assignmentEpochs{}
			}
			epochs[t.Topic] = readInt32s(&wire.Reader{Reader: kbin.Reader{Src: field}, Flexible: true})
		})
		parts = append(parts, t)
	}
	return assign.SetOf(parts), epochs
}

func appendInt32s(out []byte, values []int32) []byte {
	out = kbin.AppendCompactArrayLen(out, len(values))
	for _, v := range values {
		out = kbin.AppendInt32(out, v)
	}
	return out
}

func readInt32s(r *wire.Reader) (values []int32) {
	for n := r.Count(); n > 0 && r.Ok(); n-- {
		values = append(values, r.Int32())
	}
	return values
}

func targetValue(s assign.Set) []byte { return append(appendSet(value(), s, nil), 0) }

func readTarget(value []byte) (s assign.Set, ok bool) {
	r := read(value)
	s, _ = readSet(&r)
	r.Tags(nil)
	return s, r.Complete() == nil
}

func appendStrings(out []byte, ss []string) []byte {
	out = kbin.AppendCompactArrayLen(out, len(ss))
	for _, s := range ss {
		out = kbin.AppendCompactString(out, s)
	}
	return out
}

func readStrings(r *wire.Reader) (ss []string) {
	for n := r.Count(); n > 0 && r.Ok(); n-- {
		ss = append(ss, r.CompactString())
	}
	return ss
}

// optional is how an empty string stands in a record.
func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func readOptional(r *wire.Reader) string {
	if s := r.CompactNullableString(); s != nil {
		return *s
	}
	return ""
}

func memberValue(k Kind, m *Member) []byte {
	out := value()
	if k == Consumer {
		out = kbin.AppendCompactNullableString(out, optional(m.Instance))
	}
	out = kbin.AppendCompactNullableString(out, optional(m.Rack))
	out = kbin.AppendCompactString(out, m.Client)
	out = kbin.AppendCompactString(out, m.Host)
	out = appendStrings(out, m.Topics)
	if k == Share {
		return append(out, 0)
	}
	out = kbin.AppendCompactNullableString(out, &m.Pattern)
	out = kbin.AppendInt32(out, m.RebalanceMs)
	out = kbin.AppendCompactNullableString(out, optional(m.Assignor))
	if m.Classic == nil { // said outright: Kafka takes a member without this field for a classic one
		return append(out, 1, classicTag, 1, 0)
	}
	in := []byte{1}
	in = kbin.AppendInt32(in, m.Classic.SessionMs)
	in = kbin.AppendCompactArrayLen(in, len(m.Classic.Protocols))
	for _, p := range m.Classic.Protocols {
		in = kbin.AppendCompactString(in, p.Name)
		in = kbin.AppendCompactBytes(in, p.Metadata)
		in = append(in, 0)
	}
	in = append(in, 0)
	out = append(out, 1, classicTag)
	return append(kbin.AppendUvarint(out, uint32(len(in))), in...)
}

func readMember(k Kind, value []byte) (m Member, ok bool) {
	r := read(value)
	if k == Consumer {
		m.Instance = readOptional(&r)
	}
	m.Rack, m.Client, m.Host, m.Topics = readOptional(&r), r.CompactString(), r.CompactString(), readStrings(&r)
	if k == Consumer {
		m.Pattern, m.RebalanceMs, m.Assignor = readOptional(&r), r.Int32(), readOptional(&r)
	}
	ok = true
	r.Tags(func(tag uint32, v []byte) {
		if k == Consumer && tag == classicTag {
			m.Classic, ok = readClassic(v)
		}
	})
	return m, ok && r.Complete() == nil
}

func readClassic(value []byte) (c *Classic, ok bool) {
	r := wire.Reader{Flexible: true}
	if r.Src = value; r.Int8() == 0 {
		return nil, true
	}
	c = &Classic{SessionMs: r.Int32()}
	for n := r.Count(); n > 0 && r.Ok(); n-- {
		p := Protocol{Name: r.CompactString()}
		p.Metadata = slices.Clone(r.CompactBytes())
		r.Tags(nil)
		c.Protocols = append(c.Protocols, p)
	}
	r.Tags(nil)
	return c, r.Complete() == nil
}

func stateValue(k Kind, m *Member) []byte {
	out := kbin.AppendInt32(value(), m.Epoch)
	out = kbin.AppendInt32(out, m.Last)
	out = kbin.AppendInt8(out, int8(m.State))
	out = appendSet(out, m.Assigned, m.assignedIn)
	if k == Consumer {
		out = appendSet(out, m.Revoking, m.revokingIn)
	}
	return append(out, 0)
}

func readState(k Kind, value []byte) (m Member, ok bool) {
	r := read(value)
	m.Epoch, m.Last, m.State = r.Int32(), r.Int32(), MemberState(r.Int8())
	m.Assigned, m.assignedIn = readSet(&r)
	if k == Consumer {
		m.Revoking, m.revokingIn = readSet(&r)
	}
	r.Tags(nil)
	return m, r.Complete() == nil
}

// Pattern is what a regular expression matches.
type Pattern struct {
	Topics  []string // ordered
	Version int64    // of the topics that there were
	At      core.Stamp
}

func patternValue(p *Pattern) []byte {
	out := appendStrings(value(), p.Topics)
	out = kbin.AppendInt64(out, p.Version)
	return append(kbin.AppendInt64(out, int64(p.At)), 0)
}

func readPattern(value []byte) (p Pattern, ok bool) {
	r := read(value)
	p.Topics, p.Version, p.At = readStrings(&r), r.Int64(), core.Stamp(r.Int64())
	r.Tags(nil)
	return p, r.Complete() == nil
}
