package peerwire

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"trine/internal/core"
	"trine/internal/core/record"
)

// Version is the newest version of frames and messages that this program speaks, VersionMin the
// oldest. The two sides of a connection speak the newest that both know (Hello.Common).
const (
	Version    = 8
	VersionMin = 8
)

// HeaderSize is the length of a frame without its payload.
const HeaderSize = 10

// The largest frames of the lanes, in bytes.
const (
	ControlMax = 16 << 10
	BulkMax    = 256 << 10
)

// FrameMax gives the length of the largest frame on a lane, in bytes.
func FrameMax(l core.Lane) int {
	if l == core.LaneControl {
		return ControlMax
	}
	return BulkMax
}

type frameKind uint8

const (
	frameWhole frameKind = 1 + iota
	framePart
	frameLast
	frameGo
	frameAnnounce
	frameFragment
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(f []byte) uint32 {
	return crc32.Update(crc32.Checksum(f[4:6], castagnoli), castagnoli, f[HeaderSize:])
}

// AppendGo appends the frame that ends a handshake.
func AppendGo(dst []byte, version uint8) []byte {
	header := make([]byte, HeaderSize)
	new(sealer).sealFrame(header, version, frameGo, 0)
	return append(dst, header...)
}

// AppendFrames appends m as one frame, or as several where it is larger than a
// frame of the lane may be. A message above MessageMax is refused and dst comes
// back as it was.
func AppendFrames(dst []byte, version uint8, l core.Lane, m core.Message) ([]byte, error) {
	var b Buffer
	err := b.Add(m)
	for _, part := range b.Seal(version, l) {
		dst = append(dst, part...)
	}
	return dst, err
}

// Frame is one frame. Its payload aliases the bytes that it was cut from.
type Frame struct {
	kind    frameKind
	payload []byte
}

// Go says whether the frame ends a handshake.
func (f Frame) Go() bool { return f.kind == frameGo }

// Cut takes the first frame of b, a lane's bytes. size is its length; it is 0 with
// as many bytes as are needed in need where b holds less than the whole frame. An
// error means that nothing after it can be trusted.
func Cut(b []byte, version uint8, l core.Lane) (f Frame, size, need int, err error) {
	if len(b) < 4 {
		return f, 0, HeaderSize, nil
	}
	n := int64(binary.BigEndian.Uint32(b)) + 4
	if n < HeaderSize || n > int64(FrameMax(l)) {
		return f, 0, 0, fmt.Errorf("read frame: invalid length %d (expected %d to %d)",
			n, HeaderSize, FrameMax(l))
	}
	if int64(len(b)) < n {
		return f, 0, int(n), nil
	}
	b = b[:n:n]
	if b[4] != version {
		return f, 0, 0, fmt.Errorf("read frame: unexpected version %d (negotiated %d)", b[4], version)
	}
	if got, want := checksum(b), binary.BigEndian.Uint32(b[6:]); got != want {
		return f, 0, 0, fmt.Errorf("read frame: checksum mismatch (computed %08x, expected %08x); data was corrupted in transit", got, want)
	}
	f = Frame{frameKind(b[5]), b[HeaderSize:]}
	if f.kind < frameWhole || f.kind > frameFragment || f.kind == frameGo && len(f.payload) > 0 {
		return f, 0, 0, fmt.Errorf("read frame: unknown frame type %d", b[5])
	}
	return f, int(n), 0, nil
}

// partsMax returns how many frames a message of size bytes can have. Senders fill every frame but the last.
func partsMax(size int) int { return size/(ControlMax-HeaderSize) + 1 }

// Assembler joins the parts of messages. It serves one connection.
type Assembler struct {
	Limit       int  // of one message; 0 means MessageMax
	Interleaved bool // it accepts fragments; see Interleaves
	parts       [][]byte
	size        int
	large       fragments
}

// Incomplete reports whether a message in parts has begun and not ended. Until it ends, the Assembler refers to its
// frames. It never refers to fragments.
func (a *Assembler) Incomplete() bool { return len(a.parts) > 0 }

// Add takes the next frame and returns the message that it completes, or nil if more frames must follow. The message
// does not alias any frame, so the caller may reuse their memory unless the Assembler is Incomplete.
func (a *Assembler) Add(f Frame) (core.Message, error) {
	switch {
	case f.kind == frameWhole && !a.Incomplete():
		return decode(f.payload, true)
	case f.kind == frameAnnounce && a.Interleaved && !a.Incomplete():
		return nil, a.announce(f.payload)
	case f.kind == frameFragment && a.Interleaved && !a.Incomplete():
		return a.addFragment(f.payload)
	case f.kind == framePart || f.kind == frameLast && a.Incomplete():
		limit := cmp.Or(a.Limit, MessageMax)
		if a.size += len(f.payload); a.size > limit {
			return nil, fmt.Errorf("read message: total size exceeds the limit of %d bytes", limit)
		}
		if len(a.parts) == partsMax(limit) {
			return nil, fmt.Errorf("read message: more than %d frames", len(a.parts))
		}
		if a.parts = append(a.parts, f.payload); f.kind == framePart {
			return nil, nil
		}
		b := record.UnclearedBuffer(a.size)
		for _, part := range a.parts {
			b = record.AppendBytes(b, part)
		}
		a.parts, a.size = core.Emptied(a.parts), 0
		return Decode(b)
	}
	return nil, fmt.Errorf("read message: unexpected frame type %d", f.kind)
}
