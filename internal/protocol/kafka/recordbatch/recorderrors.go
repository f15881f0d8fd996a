package recordbatch

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

// Fault is a record for which its batch is refused (KIP-467).
type Fault struct {
	Record int32 // its place in the batch
	Why    string
}

// faultsMax is how many of them a producer is told.
const faultsMax = 10_000

// times are the bounds of a topic for its records' timestamps.
type times struct{ low, high core.Stamp }

func timesOf(s *settings.Topic, now core.Stamp) times {
	if s.AppendTime {
		return times{0, 1<<63 - 1}
	}
	return times{after(now, -s.BeforeMsMax), after(now, s.AfterMsMax)}
}

// has says whether a record may have this timestamp. One without any may.
func (t times) has(s core.Stamp) bool { return s < 0 || s >= t.low && s <= t.high }

// findFaults looks for the records that the topic does not take, and gives the code and the reason
// for the batch.
func (b *Validate) findFaults(coder *record.Coder, s *settings.Topic, t times) (code int16, why string) {
	code = errcode.InvalidRecord
	noKey := "Compacted topic cannot accept message without key in topic partition " +
		strings.Replace(b.To, "/", "-", 1)
	at, all := int32(0), 0
	err := coder.Each(b.Bytes, record.UnpackedMax, func(_ core.Offset, r *core.Record) bool {
		f := Fault{Record: at}
		at++
		switch {
		case s.Compact && r.Key == nil:
			f.Why = noKey
		case !t.has(r.Stamp):
			code = errcode.InvalidTimestamp
			f.Why = fmt.Sprintf("Timestamp %d is out of range. It should be within [%d, %d]", r.Stamp, t.low, t.high)
		default:
			return true
		}
		if all++; all <= faultsMax {
			b.Faults = append(b.Faults, f)
		}
		return true
	})
	if err != nil {
		return codeOf(err, record.Header{}), err.Error()
	}
	if len(b.Faults) == 0 {
		return 0, ""
	}
	return code, fmt.Sprintf("%d of %d records in the batch were rejected. The first is record %d: %s", all, at,
		b.Faults[0].Record, b.Faults[0].Why)
}
