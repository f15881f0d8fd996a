package group

import "encoding/hex"

// Partition returns a group's partition of the offsets topic, from Java's hash of its name. It clears the sign bit
// of a negative hash, whereas Kafka takes the absolute value. Stored data depends on this mapping, so it must not change.
func Partition(name string, partitions int) int32 {
	var h int32
	for _, r := range name {
		if r >= 0x10000 {
			r -= 0x10000
			h = 31*h + (0xd800 + r>>10)
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + r
	}
	return (h & 0x7fffffff) % int32(partitions)
}

// Suffix is what a new member's id ends with, as Java writes a UUID.
func Suffix(id [16]byte) string {
	s := hex.EncodeToString(id[:])
	return s[:8] + "-" + s[8:12] + "-" + s[12:16] + "-" + s[16:20] + "-" + s[20:]
}
