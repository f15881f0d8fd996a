package peerwire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// Purpose says what a connection is for.
type Purpose uint8

// The purposes of a connection.
const (
	ForControl   Purpose = iota // the control lane of a link
	ForBulk                     // one of its bulk lanes
	ForJoin                     // a node without a cluster asks: one Join, one JoinAnswer
	ForProbe                    // is anybody there, and which run: only the two Hellos
	ForQueries                  // HTTP follows: the caller's front ends ask this side's
	ForPathCheck                // a probe follows, and the connection ends; the caller need not be a node
)

// Refusal says why a Hello is not accepted. The values are on the wire.
type Refusal uint8

// The refusals.
const (
	Accepted     Refusal = iota
	WrongVersion         // no version that both speak
	WrongCluster         // the other belongs to another cluster
	WrongNode            // the one who answers is not the one who was called
	Cloned               // the same disk or node is connected as another run
	NotReady             // it has no cluster yet, or is stopping: call again
	Misplaced            // it asks what this side does not do
	LeftBehind           // the other's cluster went on without it, after its majority was lost
	Removed              // its disk was removed from the cluster, with its node
)

var refusalTexts = [...]string{"accepted", "no common protocol version", "cluster ID mismatch",
	"node ID mismatch", "another process is already connected with this node ID or disk ID",
	"not ready", "unexpected request", "the cluster was recovered without this node", "removed from the cluster"}

func (r Refusal) String() string {
	if int(r) < len(refusalTexts) {
		return refusalTexts[r]
	}
	return fmt.Sprintf("refusal %d", uint8(r))
}

// Hello is what each side of a connection says first. Its layout, all versions:
//
//	0   "TRIN"
//	4   2  length of the whole
//	6   1  oldest version it speaks     7  1  newest
//	8   8  cluster, 0: none yet
//	16  4  node   20  8  disk   28  8  incarnation
//	36  4  the node that it calls; 0 in an answer
//	40  8  link: drawn by the caller, the same for all connections of a link
//	48  1  purpose   49  1  refusal
//	50  1  length n of the text, and n bytes   ..  1  length of the address, and it
//	    4  CRC32C of all that stands before
//
// Numbered fields (core/wire) may stand before the CRC32C; what is not known is skipped.
type Hello struct {
	Oldest, Newest uint8
	Cluster        uint64
	Peer           core.Peer
	Calls          core.NodeID
	Link           uint64
	Purpose        Purpose
	Refusal        Refusal
	Text           string // of the refusal, at most 255 bytes
	Address        string // where the sender can be called, at most 255 bytes

	Knows   int // the newest cluster version that its program knows; 0: it does not say
	Version int // the cluster's, as the sender knows it; 0: not yet

	Disk    core.DiskID  // the other side's, as the sender knows it; 0: not known
	DiskRun core.DiskRun // and the last run of that

	// Bulk is a number of bulk connections; see BulkCount. With ForControl, the caller offers a number, and the
	// answer has the agreed one, which is not higher. With ForBulk, the caller repeats the agreed number.
	Bulk      int
	BulkIndex int // with ForBulk: which of them this is, from 0

	Probe ProbeMode

	// Endpoint is the IP address and port at which the caller listens, as it sees them. It is empty in an answer.
	Endpoint string
}

// BulkCount returns h.Bulk, or 1 if the sender's release does not know that field.
func (h Hello) BulkCount() int { return max(h.Bulk, 1) }

func (h *Hello) fields(c *wire.Coder) {
	wire.Int(c, 1, &h.Knows)
	wire.Int(c, 2, &h.Version)
	wire.Name(c, 3, &h.Disk)
	wire.Name(c, 4, &h.DiskRun)
	wire.Int(c, 5, &h.Bulk)
	wire.Int(c, 6, &h.BulkIndex)
	wire.Uint(c, 7, &h.Probe)
	c.Text(8, &h.Endpoint)
}

// The lengths of a Hello, in bytes. HelloPrefix are enough to know the length.
const (
	HelloPrefix = 6
	HelloMin    = 56
	HelloMax    = 1024
)

const magic = "TRIN"

// ErrStranger says that whoever spoke is no node of any cluster.
var ErrStranger = errors.New("read handshake: missing \"TRIN\" prefix; the remote endpoint is not a Trine cluster port")

// AppendHello appends h to dst.
func AppendHello(dst []byte, h Hello) []byte {
	h.Text, h.Address = h.Text[:min(len(h.Text), 255)], h.Address[:min(len(h.Address), 255)]
	start, added := len(dst), wire.Append(nil, h.fields)
	dst = append(dst, magic...)
	dst = binary.BigEndian.AppendUint16(dst, uint16(HelloMin+len(h.Text)+len(h.Address)+len(added)))
	dst = append(dst, h.Oldest, h.Newest)
	dst = binary.BigEndian.AppendUint64(dst, h.Cluster)
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.Peer.Node))
	dst = binary.BigEndian.AppendUint64(dst, uint64(h.Peer.Disk))
	dst = binary.BigEndian.AppendUint64(dst, uint64(h.Peer.Incarnation))
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.Calls))
	dst = binary.BigEndian.AppendUint64(dst, h.Link)
	dst = append(dst, byte(h.Purpose), byte(h.Refusal), byte(len(h.Text)))
	dst = append(dst, h.Text...)
	dst = append(dst, byte(len(h.Address)))
	dst = append(dst, h.Address...)
	dst = append(dst, added...)
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

// HelloSize gives the length of the Hello of which prefix is the beginning.
func HelloSize(prefix []byte) (int, error) {
	if len(prefix) < HelloPrefix || string(prefix[:4]) != magic {
		return 0, ErrStranger
	}
	n := int(binary.BigEndian.Uint16(prefix[4:]))
	if n < HelloMin || n > HelloMax {
		return 0, fmt.Errorf("read handshake: invalid length %d (expected %d to %d)", n, HelloMin, HelloMax)
	}
	return n, nil
}

// DecodeHello reads one whole Hello.
func DecodeHello(b []byte) (Hello, error) {
	n, err := HelloSize(b)
	if err != nil {
		return Hello{}, err
	}
	if n != len(b) {
		return Hello{}, fmt.Errorf("read handshake: got %d bytes, expected %d", len(b), n)
	}
	if crc32.Checksum(b[:n-4], castagnoli) != binary.BigEndian.Uint32(b[n-4:]) {
		return Hello{}, errors.New("read handshake: checksum mismatch")
	}
	h := Hello{Oldest: b[6], Newest: b[7], Cluster: binary.BigEndian.Uint64(b[8:]),
		Peer: core.Peer{Node: core.NodeID(binary.BigEndian.Uint32(b[16:])),
			Disk:        core.DiskID(binary.BigEndian.Uint64(b[20:])),
			Incarnation: core.Incarnation(binary.BigEndian.Uint64(b[28:]))},
		Calls: core.NodeID(binary.BigEndian.Uint32(b[36:])), Link: binary.BigEndian.Uint64(b[40:]),
		Purpose: Purpose(b[48]), Refusal: Refusal(b[49])}
	rest := b[50 : n-4]
	for _, p := range []*string{&h.Text, &h.Address} {
		if len(rest) == 0 || 1+int(rest[0]) > len(rest) {
			return Hello{}, errors.New("read handshake: string length exceeds the remaining data")
		}
		end := 1 + int(rest[0])
		*p, rest = string(rest[1:end]), rest[end:]
	}
	if err := wire.Decode(rest, h.fields); err != nil {
		return Hello{}, fmt.Errorf("read handshake: %w", err)
	}
	return h, nil
}

// Common gives the newest version that h's sender and this program both speak, or
// false where there is none.
func (h Hello) Common() (uint8, bool) {
	v := min(h.Newest, Version)
	return v, v >= VersionMin && v >= h.Oldest
}
