package statemachine

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// Machine is what the records of one stream amount to, and what follows from them. One caller at a time.
type Machine interface {
	// Apply takes in a committed record, in the stream's order. b is the head of its batch: records of a
	// transaction (b.Transactional) count only once End says so. After compaction, records of different keys
	// may lack others that they refer to.
	Apply(b *record.Header, at core.Offset, r *core.Record)
	// End says that a producer's transaction ended in this stream.
	End(e Ending)
	// Lead begins once everything is loaded: timers are set, and what the last leader left is finished.
	Lead(now core.Now, out *Effects)
	// Step decides about an event. It changes nothing that records hold: that is for Apply.
	Step(now core.Now, e *Event, out *Effects)
	// Resign ends the leadership. The Runner answers everybody who still waits.
	Resign()
}

// Ending is the end of a producer's transaction, in one stream.
type Ending struct {
	Producer    int64
	Epoch       int16
	Commit      bool
	Coordinator int32       // the epoch of the coordinator that ended it
	At          core.Offset // of the marker
}

// Event is one thing that happened. Events about one key are taken in order.
type Event struct {
	Key   string // whose state it is about
	ID    uint64 // of a question, for Effects.Reply; 0: nobody waits
	What  any    // a request, or whatever else a front end tells its machine; nil: the key's timer is due
	Early bool   // it does not wait for a write about its key
}

// Reply is the answer to a question.
type Reply struct {
	ID   uint64
	What any
	// Unproved lets it leave without a proof that this node still leads: it does no harm if it does not.
	Unproved bool
}

// Write is what is appended as one: all of it, or nothing.
type Write struct {
	Key     string // whose events wait for it; "": nobody's
	Records []core.Record
	Span    *Span // the records are part of a producer's transaction, or end it

	Replies []Reply // leave once the records are applied; where they were not appended, the host refuses
	// Then, if set, is called after the records were applied, or with the reason why they were not appended. It
	// changes only what no record holds.
	Then func(now core.Now, err error, out *Effects)
}

// Span says whose transaction a Write belongs to.
type Span struct {
	Producer    int64
	Epoch       int16
	End         record.Marker // not NoMarker: it ends here, and there are no records
	Coordinator int32         // with End: the epoch of the coordinator that ends it
	Decided     core.Stamp    // with End: the timestamp of the marker; 0 means now
	At          core.Offset   // with End: where the marker is, once it was applied

	// Append says whether the transaction may begin here. Where the stream needs to know that, the error of the
	// Write is a NotBegun.
	Append core.TxnAppend
}

// NotBegun is the error of a Write whose producer has no transaction open in the stream.
type NotBegun struct {
	Marker core.Offset // the producer's last one, for Span.Append
	Err    error
}

func (e *NotBegun) Error() string { return e.Err.Error() }

// Unwrap returns the error of the append.
func (e *NotBegun) Unwrap() error { return e.Err }

// Ask is a question to somebody else: the leader of another stream, or the catalog. Then is called with the
// answer, as an event of the key. Questions that nobody answered when the leadership ends are forgotten.
type Ask struct {
	Key  string
	What any
	Then func(now core.Now, answer any, out *Effects)
}

// Wake sets a key's timer, in the place of the one that it had; At 0: it has none.
type Wake struct {
	Key string
	At  core.Time
}

// Note is something that operators may want to read in the log.
type Note struct {
	Text string
	Args []any // as slog takes them
}

// Effects is what follows from an event. It is reused.
type Effects struct {
	Replies []Reply
	Writes  []Write
	Asks    []Ask
	Wakes   []Wake
	Notes   []Note
}

// Reply answers a question; of nobody's it does nothing.
func (out *Effects) Reply(id uint64, what any) {
	if id != 0 {
		out.Replies = append(out.Replies, Reply{ID: id, What: what})
	}
}

// Write appends records and answers one question once they are applied.
func (out *Effects) Write(w Write) { out.Writes = append(out.Writes, w) }

// Ask asks somebody else.
func (out *Effects) Ask(a Ask) { out.Asks = append(out.Asks, a) }

// Wake sets a key's timer.
func (out *Effects) Wake(key string, at core.Time) { out.Wakes = append(out.Wakes, Wake{key, at}) }

// Note tells the operator.
func (out *Effects) Note(text string, args ...any) { out.Notes = append(out.Notes, Note{text, args}) }

// Reset makes room for the effects of the next event.
func (out *Effects) Reset() {
	clear(out.Replies)
	clear(out.Writes)
	clear(out.Asks)
	clear(out.Notes)
	out.Replies, out.Writes, out.Asks = out.Replies[:0], out.Writes[:0], out.Asks[:0]
	out.Wakes, out.Notes = out.Wakes[:0], out.Notes[:0]
}
