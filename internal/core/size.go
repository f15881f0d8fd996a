package core

// Size limits, in bytes. Each one leaves room for what is added to the data on its way to the next:
//
//	message ──▶ batch ──▶ log entry ──▶ message to another node, backup, response to a standby
//
// Other packages derive their limits from these, so that a node can replicate, back up and send whatever it accepts.
const (
	// MessageBytesMax limits the body of a message for which a node builds the batch. With all the headers that
	// clients and dead lettering add, the batch is within EntryBytesMax.
	MessageBytesMax = 60 << 20

	// RequestBytesMax limits a client's request.
	RequestBytesMax = 100 << 20

	// BatchBytesMax limits a batch that a client has built, before and after any conversion. A slightly larger one
	// still fits into a request, so its producer gets an error instead of losing the connection.
	BatchBytesMax = RequestBytesMax - sizeMargin

	// UnpackedBytesMax limits the records of a batch after decompression.
	UnpackedBytesMax = 128 << 20

	// EntryBytesMax limits the data of a log entry. Compaction can compress a batch less than its producer did, and
	// releases before 0.4.0 stored batches of up to UnpackedBytesMax. Restores and links must accept those.
	EntryBytesMax = UnpackedBytesMax + sizeMargin

	// PeerMessageBytesMax limits a message between nodes. It covers any entry, and any checkpoint that can be stored.
	PeerMessageBytesMax = 1<<30 + sizeMargin

	// PeerPayloadBytesMax limits the batches or records that a node combines in one response or delivery for another
	// node. A larger one is sent alone.
	PeerPayloadBytesMax = 16 << 20

	sizeMargin = 1 << 20 // for headers and encoding
)

// CheckEntrySize returns a TooLarge error if size exceeds EntryBytesMax, and otherwise nil.
func CheckEntrySize(op string, size int) *Error {
	if size <= EntryBytesMax {
		return nil
	}
	return Fail(op, TooLarge, "%d bytes exceed the limit of %d", size, EntryBytesMax)
}

// SizeBound returns an upper bound of the bytes that r takes in a batch, or in a message between nodes.
func (r *Record) SizeBound() int {
	const recordOverhead, headerOverhead = 128, 10
	size := recordOverhead + len(r.Key) + len(r.Value)
	for i := range r.Headers {
		size += headerOverhead + len(r.Headers[i].Key) + len(r.Headers[i].Value)
	}
	return size
}
