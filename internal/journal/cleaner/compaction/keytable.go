package compaction

import (
	"crypto/sha256"

	"trine/internal/core"
)

const (
	KeysMax     = 1 << 20
	BytesPerKey = 96 // for one key, just after the map has grown
)

// keyID identifies a key of any length. A short key is stored after its length. A longer one is represented by 248 bits
// of its SHA-256 digest, so not even a hostile producer can find two keys with the same ID.
type keyID [sha256.Size]byte

func newKeyID(key []byte) (id keyID) {
	if len(key) < len(id) {
		copy(id[1:], key)
	} else {
		id = sha256.Sum256(key)
	}
	id[0] = byte(min(len(key), len(id)))
	return id
}

// keyTable has the last offset of a limited number of keys.
type keyTable struct {
	last  map[keyID]core.Offset
	limit int
}

// put records an offset. It reports false if the key is new and the table is full.
func (t *keyTable) put(key []byte, o core.Offset) bool {
	id := newKeyID(key)
	if len(t.last) >= t.limit {
		if _, known := t.last[id]; !known {
			return false
		}
	}
	if t.last == nil {
		t.last = map[keyID]core.Offset{}
	}
	t.last[id] = o
	return true
}

// superseded reports whether the key has a record after an offset.
func (t *keyTable) superseded(key []byte, o core.Offset) bool { return o < t.last[newKeyID(key)] }
