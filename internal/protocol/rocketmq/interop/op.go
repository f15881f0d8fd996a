package interop

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
)

// PropHalfStored is the property of a message in OpTopic that has the store time of its half message. The offset alone
// is ambiguous, because HalfTopic reuses offsets after it has lost messages whose ops have survived.
const PropHalfStored = "HALF_STORE_TIME"

// Op is a message of OpTopic. It marks a transaction as ended.
type Op struct {
	Half   core.Offset
	Stored core.Stamp // 0 if a release before 0.11.0 wrote it
}

// ParseOp returns the op in a record, and whether it is valid.
func ParseOp(r *core.Record) (Op, bool) {
	half, ok := wire.ParseInt(r.Value)
	stored, _ := wire.ParseInt([]byte(property(r, PropHalfStored)))
	return Op{core.Offset(half), core.Stamp(stored)}, ok
}

// Ends reports whether the op refers to the half message that was stored at its offset at the given time.
func (o Op) Ends(stored core.Stamp) bool { return o.Stored == 0 || o.Stored == stored }
