package session

import (
	"maps"
	"slices"
)

// PacketIDs is a set of packet IDs. Each entry is a bitmap of 32 consecutive IDs, so that even a full set is small
// enough to be stored with each change.
type PacketIDs map[uint16]uint32

// Contains reports whether an ID is in the set.
func (s PacketIDs) Contains(id uint16) bool { return s[id/32]&(1<<(id%32)) != 0 }

// Add adds an ID.
func (s *PacketIDs) Add(id uint16) {
	if *s == nil {
		*s = PacketIDs{}
	}
	(*s)[id/32] |= 1 << (id % 32)
}

// Remove removes an ID.
func (s PacketIDs) Remove(id uint16) {
	if bits := s[id/32] &^ (1 << (id % 32)); bits != 0 {
		s[id/32] = bits
	} else {
		delete(s, id/32)
	}
}

func (s *PacketIDs) addAll(other PacketIDs) {
	if *s == nil {
		*s = PacketIDs{}
	}
	for key, bits := range other {
		(*s)[key] |= bits
	}
}

// intersect removes the IDs that are not in other.
func (s PacketIDs) intersect(other PacketIDs) {
	for key := range s {
		if s[key] &= other[key]; s[key] == 0 {
			delete(s, key)
		}
	}
}

// Encode returns the form of State.Received: each entry's key in the high half, and its bitmap in the low half.
func (s PacketIDs) Encode() (entries []uint64) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		entries = append(entries, uint64(key)<<32|uint64(s[key]))
	}
	return entries
}

// DecodePacketIDs is the inverse of Encode.
func DecodePacketIDs(entries []uint64) (s PacketIDs) {
	for _, entry := range entries {
		if s == nil {
			s = PacketIDs{}
		}
		s[uint16(entry>>32)] = uint32(entry)
	}
	return s
}
