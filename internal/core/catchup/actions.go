package catchup

import "trine/internal/core"

// Actions is the work that a call of Poll leaves to the caller.
type Actions struct {
	Sends    []Send
	Reads    []Read      // report each result with Sender.Loaded
	Writes   []Write     // report each completion with Receiver.Written
	Finished []*Transfer // all requested entries are on disk
	Failed   []*Transfer // the source cannot provide the entries; what was written remains valid
	WakeAt   core.Time   // when to poll again; 0 if only an event can cause more work
}

// Send is a message for a peer. Messages must be sent in order.
type Send struct {
	To      core.NodeID
	Message core.Message
}

// Read asks for the committed entries of a stream, from an index on.
type Read struct {
	ID       uint64
	Stream   core.StreamID
	From     core.Index
	BytesMax int // the first entry is returned even if it is larger
	FirstMax int // if not 0, the read may fail with core.TooLarge instead of loading a larger first entry
}

// Write asks to store entries that take effect when the replica installs a checkpoint.
type Write struct {
	Transfer *Transfer
	Entries  []core.Entry
	First    bool // it discards what earlier transfers have stored
	Last     bool // all requested entries have arrived, and none follows it
	Large    bool // the transfer needs several writes, which should bypass the write-ahead log
}

func (a *Actions) send(to core.NodeID, m core.Message) { a.Sends = append(a.Sends, Send{to, m}) }

// wake asks for a poll no later than at.
func (a *Actions) wake(at core.Time) {
	if a.WakeAt == 0 || at < a.WakeAt {
		a.WakeAt = at
	}
}

// budgetMin is the least memory that a Sender or a Receiver works with.
const budgetMin = 256 << 10

func sizeOf(entries []core.Entry) (bytes int) {
	for i := range entries {
		bytes += entries[i].Size()
	}
	return bytes
}

// fitting returns how many leading entries fit into a number of bytes.
func fitting(entries []core.Entry, bytes int) int {
	for i := range entries {
		if bytes -= entries[i].Size(); bytes < 0 {
			return i
		}
	}
	return len(entries)
}

// upTo returns the leading entries with an index of at most last.
func upTo(entries []core.Entry, last core.Index) []core.Entry {
	for len(entries) > 0 && entries[len(entries)-1].Index > last {
		entries = entries[:len(entries)-1]
	}
	return entries
}
