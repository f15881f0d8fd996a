package interop

import (
	"cmp"
	"strings"

	"trine/internal/front/interop"
)

// offsetsStream stores the offsets of all consumer groups. A key is the group, topic, broker and queue, separated
// by keySeparator.
const (
	offsetsStream = "rocket/offsets"
	keySeparator  = "\x00"
)

// SharedGroup is the broker at which clients find the topics of other protocols. The key of an offset identifies its
// queues by their numbers.
const SharedGroup = "shared"

// decodeOffset implements Backup.DecodeOffset. It returns only the group and topic, because values are restored unchanged.
func decodeOffset(_ string, key, value []byte) (o interop.GroupOffset, ok bool) {
	parts := strings.SplitN(string(key), keySeparator, 3)
	if len(parts) < 3 {
		return o, false
	}
	return interop.GroupOffset{Group: parts[0], Topic: parts[1], Deleted: len(value) == 0}, true
}

// rekeyOffset implements Backup.RekeyOffset.
func rekeyOffset(key, topic string, numbers map[string]string) string {
	parts := strings.Split(key, keySeparator)
	if len(parts) >= 3 {
		parts[1] = cmp.Or(topic, parts[1])
	}
	if len(parts) == 4 && parts[2] == SharedGroup {
		parts[3] = cmp.Or(numbers[parts[3]], parts[3])
	}
	return strings.Join(parts, keySeparator)
}
