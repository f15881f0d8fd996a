package peerwire

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"strings"
	"unsafe"

	"trine/internal/core"
)

// trustFactor limits the memory for a large message to this multiple of the bytes that have arrived. The buffer grows
// by the same factor, so hardly any of the message is copied twice.
const trustFactor = 64

// fragments joins the fragments of a large message as they arrive. Copying or clearing the whole message in one step
// would delay the messages that pass it, and a strings.Builder is the only buffer whose memory is not cleared first.
type fragments struct {
	size   int // as announced
	joined *strings.Builder
}

// Unfinished returns how many bytes have arrived of a large message that is not complete.
func (a *Assembler) Unfinished() int {
	if a.large.joined == nil {
		return 0
	}
	return a.large.joined.Len()
}

// announce begins a large message.
func (a *Assembler) announce(payload []byte) error {
	if a.large.joined != nil {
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
	a.large = fragments{int(size), new(strings.Builder)}
	return nil
}

// addFragment copies a fragment, and returns the message that it completes, if any.
func (a *Assembler) addFragment(payload []byte) (core.Message, error) {
	l := &a.large
	if missing := l.size - a.Unfinished(); len(payload) == 0 || len(payload) > missing {
		return nil, fmt.Errorf("read message: unexpected fragment of %d bytes (%d are missing)", len(payload), missing)
	}
	if arrived := l.joined.Len() + len(payload); arrived > l.joined.Cap() {
		capacity, earlier := l.size, l.joined.String()
		for capacity/trustFactor >= arrived {
			capacity /= trustFactor
		}
		l.joined = new(strings.Builder)
		l.joined.Grow(capacity)
		l.joined.WriteString(earlier)
	}
	if l.joined.Write(payload); l.joined.Len() < l.size {
		return nil, nil
	}
	message := unsafe.Slice(unsafe.StringData(l.joined.String()), l.size) // the string is not used again
	*l = fragments{}
	return Decode(message, a.Version)
}
