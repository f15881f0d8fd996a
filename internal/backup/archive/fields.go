package archive

import (
	"encoding/binary"
	"math"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// Begin says what was asked for, and when.
type Begin struct {
	At      core.Stamp
	Release string   // of the program that wrote it
	Only    []string // what was chosen; none: all
	Cluster string   // the cluster's ID; may be empty
}

// Fields describes it.
func (b *Begin) Fields(c *wire.Coder) {
	wire.Int(c, 1, &b.At)
	c.Text(2, &b.Release)
	c.Texts(3, &b.Only)
	c.Text(4, &b.Cluster)
}

// Stream says what a stream is. Owner is not among it: what a connection or a run of a node owns ends with that.
type Stream struct {
	Number uint32 // by which its batches name it, from 1
	ID     core.StreamID
	core.Definition
}

// Fields describes it.
func (s *Stream) Fields(c *wire.Coder) {
	wire.Uint(c, 1, &s.Number)
	wire.Uint(c, 2, &s.ID)
	c.Text(3, &s.Name)
	p := &s.Policy
	wire.Int(c, 4, &p.Copies)
	wire.Int(c, 5, &p.MinInSync)
	wire.Uint(c, 6, &p.Commit)
	wire.Uint(c, 7, &p.Election)
	wire.Uint(c, 8, &p.Flush)
	k := &s.Keep
	wire.Int(c, 9, &k.MsMax)
	wire.Int(c, 10, &k.BytesMax)
	wire.Int(c, 11, &k.SegmentBytes)
	wire.Int(c, 12, &k.SegmentMs)
	c.Flag(13, &k.Compact)
	wire.Int(c, 14, &k.TombstoneMs)
	wire.Int(c, 15, &k.CompactLagMs)
	ratio := math.Float32bits(k.DirtyRatio)
	wire.Uint(c, 16, &ratio)
	k.DirtyRatio = math.Float32frombits(ratio)
	wire.Value(c, 17, &s.Queue, (*core.QueueSettings).Fields)
	wire.List(c, 18, &s.At, func(n *core.NodeID, c *wire.Coder) { wire.Int(c, 1, n) })
	c.Bytes(19, &s.Labels)
	wire.Int(c, 20, &p.MinZones)
	k.Tier.Field(c, 21)
}

// Batches is records of one stream: whole batches behind each other.
type Batches struct {
	Stream uint32
	Data   []byte
}

// Fields describes it.
func (b *Batches) Fields(c *wire.Coder) {
	wire.Uint(c, 1, &b.Stream)
	c.Bytes(2, &b.Data)
}

// Head gives the bytes of b before its data, so that large batches need not be copied.
func (b *Batches) Head() []byte {
	h := wire.Append(nil, func(c *wire.Coder) { wire.Uint(c, 1, &b.Stream) })
	return binary.AppendUvarint(append(h, 2<<3|2), uint64(len(b.Data)))
}

// Tracking is the core.Tracking of one stream.
type Tracking struct {
	Stream uint32
	core.Tracking
}

// Fields encodes or decodes t.
func (t *Tracking) Fields(c *wire.Coder) {
	wire.Uint(c, 1, &t.Stream)
	t.Tracking.Fields(c)
}

// DeadLetters lists some of the messages of one queue that wait to be dead-lettered.
type DeadLetters struct {
	Stream uint32
	core.Forwards
}

// Fields encodes or decodes d.
func (d *DeadLetters) Fields(c *wire.Coder) {
	wire.Uint(c, 1, &d.Stream)
	wire.List(c, 2, &d.GivenUp, (*core.CountedRange).Fields)
	wire.List(c, 3, &d.Progress, (*core.ForwardProgress).Fields)
}

// Documents is some of the catalog's documents.
type Documents struct{ All []Document }

// Document is one.
type Document struct {
	Key   string
	Value []byte
}

// Fields describes them.
func (d *Documents) Fields(c *wire.Coder) {
	wire.List(c, 1, &d.All, func(d *Document, c *wire.Coder) {
		c.Text(1, &d.Key)
		c.Bytes(2, &d.Value)
	})
}

// Contents is what an archive has.
type Contents struct {
	Begin
	Ended     core.Stamp
	Streams   []Held
	Documents int64
}

// Held is what it has of a stream.
type Held struct {
	Number  uint32
	Name    string
	Queue   bool
	Start   core.Offset // the stream's first offset
	Next    core.Offset // what lies below is there
	Records int64
	Bytes   int64
	Lacks   string // what could not be read, and why
	Gone    bool   // it was deleted meanwhile, and is not restored

	TTLRules []core.TTLRule // of a queue
	Omitted  core.Offset    // how many offsets below Start were left out because only tiered storage had them
}

// Fields describes it.
func (c *Contents) Fields(w *wire.Coder) {
	begin := &c.Begin
	wire.Value(w, 1, &begin, (*Begin).Fields)
	if begin != nil {
		c.Begin = *begin
	}
	wire.Int(w, 2, &c.Ended)
	wire.List(w, 3, &c.Streams, (*Held).fields)
	wire.Int(w, 4, &c.Documents)
}

func (h *Held) fields(c *wire.Coder) {
	wire.Uint(c, 1, &h.Number)
	c.Text(2, &h.Name)
	c.Flag(3, &h.Queue)
	wire.Int(c, 4, &h.Start)
	wire.Int(c, 5, &h.Next)
	wire.Int(c, 6, &h.Records)
	wire.Int(c, 7, &h.Bytes)
	c.Text(8, &h.Lacks)
	c.Flag(9, &h.Gone)
	wire.List(c, 10, &h.TTLRules, (*core.TTLRule).Fields)
	wire.Int(c, 11, &h.Omitted)
}

// Decode reads what a piece has.
func Decode(data []byte, fields func(*wire.Coder)) error {
	if err := wire.Decode(data, fields); err != nil {
		return damaged(err, "corrupt backup: malformed block")
	}
	return nil
}
