package group

import "encoding/hex"

// Partition gives the partition of the offsets topic on which a group's name falls: as in
// Kafka, by Java's hash of it.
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
