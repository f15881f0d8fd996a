package driver

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// lastMarkerTag is the field by which nodes tell each other where a producer's last markers are: eight bytes for each
// partition. It is none of Kafka's. WriteTxnMarkers and its response have it in each marker. The response to
// AddPartitionsToTxn has it as txn.Answer.Behind, if the request's transaction has it empty.
const lastMarkerTag = 7400

// unmarked says that a producer has no marker in a stream, or none that is known.
const unmarked core.Offset = -1

func placesToTag(at []core.Offset) []byte {
	b := make([]byte, 0, 8*len(at))
	for _, o := range at {
		b = binary.BigEndian.AppendUint64(b, uint64(o))
	}
	return b
}

// placesIn reads the field; nil where it is not there, or not for so many partitions.
func placesIn(tags *kmsg.Tags, partitions int) (at []core.Offset) {
	tags.Each(func(tag uint32, b []byte) {
		if tag != lastMarkerTag || len(b) != 8*partitions {
			return
		}
		at = make([]core.Offset, partitions)
		for i := range at {
			at[i] = core.Offset(binary.BigEndian.Uint64(b[8*i:]))
		}
	})
	return at
}

// lastMarkers returns behind which markers a producer's transaction began, as far as this coordinator knows; nil
// where its markers need not say that.
func (d *Desk) lastMarkers(m *Marker, ps []txn.Partition) []core.Offset {
	if !m.Append.Begin {
		return nil
	}
	out := make([]core.Offset, len(ps))
	for i, p := range ps {
		out[i] = unmarked
		if s, _ := d.cfg.Find(p); s != nil {
			d.open.mu.Lock()
			if at, known := d.open.last[writer{s.ID, m.Producer}]; known {
				out[i] = at
			}
			d.open.mu.Unlock()
		}
	}
	return out
}

// marked notes where a producer's last marker is.
func (d *Desk) marked(m *Marker, p txn.Partition, what txn.Marked) {
	s, _ := d.cfg.Find(p)
	if s == nil || !m.Append.Begin || what.Code != errcode.None && what.Code != errcode.ConcurrentTransactions {
		return
	}
	d.open.mu.Lock()
	defer d.open.mu.Unlock()
	if d.open.last == nil || len(d.open.last) >= openMax {
		d.open.last = map[writer]core.Offset{}
	}
	d.open.last[writer{s.ID, m.Producer}] = what.Last
}
