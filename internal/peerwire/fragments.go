package peerwire

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
)

// trustFactor limits the memory for a large message to this multiple of the bytes that have arrived. The buffer grows
// by the same factor, so hardly any of the message is copied twice.
const trustFactor = 64

// fragments joins the fragments of a large message as they arrive. Copying or clearing the whole message in one step
// would delay the messages that pass it.
type fragments struct {
	size   int // as announced
	joined []byte
}

// Unfinished returns how many bytes have arrived of a large message that is not complete.
func (a *Assembler) Unfinished() int { return len(a.large.joined) }

// announce begins a large message.
func (a *Assembler) announce(payload []byte) error {
	if a.large.size > 0 {
		return fmt.Errorf("read message: a large message was announced after %d of the previous one's %d bytes",
			a.Unfinished(), a.large.size)
	}
	if len(payload) != 4 {
		return fmt.Errorf("read message: invalid announcement of %d bytes (expected 4)", len(payload))
	}
	size, limit := int64(binary.BigEndian.Uint32(payload)), cmp.Or(a.Limit, MessageMax)
	if size == 0 || size > int64(limit) {
		return fmt.Errorf("read message: invalid announced size %d (expected 1 to %d)", size, limit)
	}
	a.large = fragments{size: int(size)}
	return nil
}

// addFragment copies a fragment, and returns the message that it completes, if any.
func (a *Assembler) addFragment(payload []byte) (core.Message, error) {
	l := &a.large
	if missing := l.size - a.Unfinished(); len(payload) == 0 || len(payload) > missing {
		return nil, fmt.Errorf("read message: unexpected fragment of %d bytes (%d are missing)", len(payload), missing)
	}
	if arrived := len(l.joined) + len(payload); arrived > cap(l.joined) {
		capacity := l.size
		for capacity/trustFactor >= arrived {
			capacity /= trustFactor
		}
		l.joined = append(record.UnclearedBuffer(capacity), l.joined...)
	}
	l.joined = append(l.joined, payload...)
	if len(l.joined) < l.size {
		return nil, nil
	}
	message := l.joined
	*l = fragments{}
	return Decode(message)
}
