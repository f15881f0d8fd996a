package core

// Write is what a copy asks of its disk, as one step. All of a stream's Writes are
// carried out in order; the parts of one in the order of its fields.
type Write struct {
	ID     uint64 // returned in the completion
	Stream StreamID
	Road   Flush // FlushEach: complete once flushed; FlushLazy: once written
	Keep   *Keep // the stream's rules from here on; nil: as before

	// Attempt, unless it is 0, identifies a series of the stream's writes. Once one that changes the log is refused, so
	// are the later ones. The caller repeats them all in a new attempt.
	Attempt uint64

	Patient    bool        // nobody waits for this write alone: it may be flushed with later ones
	FlushSoon  bool        // the disk flushes the stream in the background, after which it is not Recovered.Unflushed
	Reserve    Reserve     // how much of the disk's reserve its batches may use
	Sync       bool        // with FlushEach: earlier writes with FlushLazy are flushed, even if this one has no entries
	Remove     bool        // the stream is gone: its bytes may be deleted
	Install    *Checkpoint // everything the copy had above Above is replaced by this checkpoint
	Above      Index       // 0: all of it
	Cut        Index       // 0, or: entries from Cut on are removed
	Entries    []Entry     // appended; contiguous with what is there, or with Install or a Fill
	Fill       bool        // Entries lie below the coming checkpoint and may have gaps
	Anew       bool        // with Fill: what was filled in before is given up
	Aside      bool        // only a Fill or a Sync: it uses a separate writer, leaves the path unchanged, and is flushed only with Sync
	State      *HardState  // always flushed, on either road
	Checkpoint *Checkpoint // of this copy: what lies at or below its Index may leave the tail
	Trim       Offset      // 0, or: records below are no longer wanted
	Reclaim    *Reclaim    // which records below an offset are still wanted
}

// Reclaim says which records below Below a queue still wants: only those in Keep.
type Reclaim struct {
	Below Offset
	Keep  []OffsetRange
}

// Load asks a copy's disk for committed entries below its tail.
type Load struct {
	ID       uint64
	Stream   StreamID
	ByIndex  bool
	Index    Index // from here, where ByIndex
	ByStamp  bool
	Stamp    Stamp  // from the batch that holds the first record at or after Stamp, where ByStamp
	From     Offset // else from the batch that holds this offset, or the next there is
	BytesMax int    // the first entry always fits
	FirstMax int    // if not 0, the Load fails with TooLarge instead of reading a larger first entry
	Cleaned  bool   // nothing is read: one entry comes, before whose Base no aborted transaction has records
	Past     bool   // what is damaged is passed over: nobody has it any more
	Uploaded bool   // the bucket has the batch at From, so damage to it is an error, but no loss
	Lent     *Lent  // takes the memory of the data; nil: it is nobody's

	// Map allows the data to lie in a mapped file. It is only for loads by offset that borrow their memory.
	Map bool

	// Positions, if it is not nil, receives the position of each entry's data in its file.
	Positions *[]int64

	// Records, if it is not empty, selects single records instead of entries. Its offsets ascend. The result has an
	// entry for each record that is still at its position and matches its checksum, with the offset as Base.
	Records []StoredRecord

	// Compute, if it is not nil, is called instead of reading. It is for work that is too long for an event loop. It runs
	// concurrently with the loops, so it may only read immutable data, and write its own result.
	Compute func()
}

// StoredRecord locates one record of a batch that an earlier Load has returned. The disk may have moved it since.
type StoredRecord struct {
	Offset   Offset
	Position int64 // in the file that contains the offset
	Length   uint32
	Checksum uint32 // CRC-32C
}

// End returns the position that follows the record.
func (r StoredRecord) End() int64 { return r.Position + int64(r.Length) }

// Lent is memory that a disk lent for what it read. Who is done with all of it may say so, and it
// is used again: new memory costs more than reading into it. Who does not leaves it as any other.
type Lent struct {
	Back   []func()
	Mapped MappedBatches // nil unless the data lies in a mapped file; see Read.Map
}

// MappedBatches are verified batches that lie in a memory-mapped file. Go code must never read their bytes, because a
// page fault can crash or freeze the process. Only an ordinary system call may, while the caller references this value.
type MappedBatches interface {
	// Header returns a verified copy of a batch's header, or nil if the batch is not one of these.
	Header(batch []byte) []byte
	// Detach replaces the parts that lie in these batches with copies in ordinary memory. It fails if the file has lost
	// any of the batches, in which case a system call may have read wrong bytes from them. It can wait for the disk.
	Detach(parts [][]byte) error
}

// MappedHeader returns the header of a batch that lies in a mapped file, or nil if the batch is in ordinary memory.
func (l *Lent) MappedHeader(batch []byte) []byte {
	if l == nil || l.Mapped == nil {
		return nil
	}
	return l.Mapped.Header(batch)
}

// Free gives the memory back. Nobody may read it from here on.
func (l *Lent) Free() {
	if l == nil {
		return
	}
	for _, back := range l.Back {
		back()
	}
	l.Back = nil
}

// Recovered is what a disk knows of a stream when it is opened.
type Recovered struct {
	Stream     StreamID
	State      HardState
	Checkpoint *Checkpoint // nil: none was made; the tail begins at index 1
	Tail       []Entry     // the entries above it, contiguous
	Road       Flush
	Start      Offset
	Bytes      int64    // on disk
	Damage     string   // not empty: bytes that were flushed are not there; what stands here is what is left
	Unflushed  bool     // it may have lost completed writes in an unclean shutdown
	Headless   bool     // of the checkpoint only Index, Epoch, Gen, Next and Start are left
	Wanted     *Reclaim // Headless: which records below were still wanted, nil: all
}

// DiskReport is what a disk knows of itself when it is opened.
type DiskReport struct {
	Disk     DiskID
	Node     NodeID // the node it is bound to; 0: none yet
	Cluster  uint64 // 0: it is empty
	Clean    bool   // it was closed in order
	SameBoot bool   // the machine has not restarted since it was last written; writes may be lost all the same
	Owes     bool   // it is possibly truncated: a process did not close it, and no later one has registered
	Version  int    // of the cluster, as the disk bears it
	Runs     DiskRuns
	Anew     bool // it is another disk than it was, since Forget, and registers as that for the first time
	Streams  []Recovered
	Damage   []string // damaged places that cost no stream anything that is known: another copy was good, or the last write is torn
}
