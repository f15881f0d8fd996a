package assign

import (
	"bytes"
	"slices"
)

// TopicPartitions is some partitions of one topic, ascending.
type TopicPartitions struct {
	Topic      [16]byte
	Partitions []int32
}

// Set is partitions of topics, ordered by the topics' ids; no topic is there without a partition. A Set is
// not changed once it is made.
type Set []TopicPartitions

func compareIDs(a, b *[16]byte) int { return bytes.Compare(a[:], b[:]) }

// SetOf makes a Set of partitions in any order, where some may be repeated.
func SetOf(parts []TopicPartitions) Set {
	var out Set
	for _, t := range parts {
		if len(t.Partitions) == 0 {
			continue
		}
		i, found := out.find(&t.Topic)
		if !found {
			out = slices.Insert(out, i, TopicPartitions{Topic: t.Topic})
		}
		out[i].Partitions = append(out[i].Partitions, t.Partitions...)
	}
	for i := range out {
		slices.Sort(out[i].Partitions)
		out[i].Partitions = slices.Compact(out[i].Partitions)
	}
	return out
}

func (s Set) find(id *[16]byte) (int, bool) {
	return slices.BinarySearchFunc(s, id, func(t TopicPartitions, id *[16]byte) int { return compareIDs(&t.Topic, id) })
}

// Of returns a topic's partitions.
func (s Set) Of(topic [16]byte) []int32 {
	if i, ok := s.find(&topic); ok {
		return s[i].Partitions
	}
	return nil
}

// Has reports whether a partition is in the set.
func (s Set) Has(topic [16]byte, partition int32) bool {
	_, ok := slices.BinarySearch(s.Of(topic), partition)
	return ok
}

// Len counts the partitions.
func (s Set) Len() (n int) {
	for i := range s {
		n += len(s[i].Partitions)
	}
	return n
}

// Equal reports whether both have the same partitions.
func (s Set) Equal(o Set) bool {
	return slices.EqualFunc(s, o, func(a, b TopicPartitions) bool {
		return a.Topic == b.Topic && slices.Equal(a.Partitions, b.Partitions)
	})
}

// Filter returns the partitions for which keep is true.
func (s Set) Filter(keep func(topic [16]byte, partition int32) bool) Set {
	var out Set
	for i := range s {
		var kept []int32
		for _, p := range s[i].Partitions {
			if keep(s[i].Topic, p) {
				kept = append(kept, p)
			}
		}
		if len(kept) > 0 {
			out = append(out, TopicPartitions{Topic: s[i].Topic, Partitions: kept})
		}
	}
	return out
}

// And returns what both have.
func (s Set) And(o Set) Set { return s.Filter(o.Has) }

// Without returns what o lacks.
func (s Set) Without(o Set) Set {
	return s.Filter(func(t [16]byte, p int32) bool { return !o.Has(t, p) })
}

// Or returns what at least one of the two has.
func (s Set) Or(o Set) Set {
	switch {
	case len(o) == 0:
		return s
	case len(s) == 0:
		return o
	}
	return SetOf(append(slices.Clone(s), o...))
}
