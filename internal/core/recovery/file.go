package recovery

import (
	"errors"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/core/wire"
)

// Phase says how far a disk's recovery is.
type Phase uint8

// The phases.
const (
	Waits   Phase = 1 + iota // for what the other survivors have
	Decided                  // it is known how all go on; this disk is not changed yet, or half
	Done
)

// File is what a data directory keeps of its last recovery. Writing it begins each phase: whatever
// is interrupted is found in it, and done again.
type File struct {
	Phase   Phase
	Cluster uint64     // whose majority was lost
	Lost    []Place    // with their nodes alone while Phase is Waits
	At      core.Stamp // when the operator asked for it
	Outcome *Outcome   // from Decided on
	Former  []uint64   // ids of clusters that this one was before, the latest last
}

const fileVersion = 1

// Encode gives the bytes that are kept.
func (f *File) Encode() []byte { return wire.Append([]byte{fileVersion}, f.fields) }

// DecodeFile reads them.
func DecodeFile(b []byte) (*File, error) {
	if len(b) == 0 || b[0] != fileVersion {
		return nil, errors.New("unsupported version")
	}
	f := &File{}
	if err := wire.Decode(b[1:], f.fields); err != nil {
		return nil, err
	}
	if f.Phase < Waits || f.Phase > Done || f.Phase > Waits && f.Outcome == nil ||
		f.Phase == Decided && f.Outcome.Checkpoint == nil {
		return nil, fmt.Errorf("recovery phase %d is invalid or has no recorded result", f.Phase)
	}
	return f, nil
}

func (f *File) fields(c *wire.Coder) {
	wire.Uint(c, 1, &f.Phase)
	wire.Name(c, 2, &f.Cluster)
	wire.List(c, 3, &f.Lost, (*Place).fields)
	wire.Int(c, 4, &f.At)
	wire.Value(c, 5, &f.Outcome, (*Outcome).Fields)
	wire.Uints(c, 6, &f.Former)
}

// Fields walks over what one survivor tells another, and keeps.
func (o *Outcome) Fields(c *wire.Coder) {
	var cp []byte
	if o.Checkpoint != nil {
		cp = varint.EncodeCheckpoint(o.Checkpoint)
	}
	if c.Bytes(1, &cp); c.Reading() && cp != nil {
		var err error
		if o.Checkpoint, err = varint.DecodeCheckpoint(cp); err != nil {
			c.Fail(err)
		}
	}
	report := &o.Report
	if wire.Value(c, 2, &report, (*Report).Fields); c.Reading() && report != nil {
		o.Report = *report
	}
	wire.List(c, 3, &o.Leads, (*Lead).fields)
}

func (l *Lead) fields(c *wire.Coder) {
	wire.Name(c, 1, &l.Disk)
	wire.Uint(c, 2, &l.Stream)
	wire.Int(c, 3, &l.Index)
}

// End makes the recovery one that is done. What it began with is kept only for survivors that come late.
func (f *File) End() {
	if f.Phase = Done; len(f.Outcome.Report.Survivors) == 1 {
		f.Outcome = &Outcome{Report: f.Outcome.Report}
	}
}

// LostNodes gives the ids of the nodes that are lost.
func (f *File) LostNodes() []core.NodeID {
	ids := make([]core.NodeID, len(f.Lost))
	for i, p := range f.Lost {
		ids[i] = p.Node
	}
	return ids
}

// EncodeSurvivor gives what the others are told of a disk, DecodeSurvivor reads it; likewise for an
// Outcome.
func EncodeSurvivor(s *Survivor) []byte { return wire.Append(nil, s.Fields) }

// DecodeSurvivor reads what EncodeSurvivor gave.
func DecodeSurvivor(b []byte) (s Survivor, err error) {
	err = wire.Decode(b, s.Fields)
	return s, err
}

// EncodeOutcome gives an outcome to another survivor.
func EncodeOutcome(o *Outcome) []byte { return wire.Append(nil, o.Fields) }

// DecodeOutcome reads what EncodeOutcome gave.
func DecodeOutcome(b []byte) (*Outcome, error) {
	o := &Outcome{}
	err := wire.Decode(b, o.Fields)
	if err == nil && o.Checkpoint == nil {
		err = errors.New("missing checkpoint")
	}
	return o, err
}
