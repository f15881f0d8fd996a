package catchup

import (
	"testing"

	"trine/internal/core"
)

// chunk is the size of a read for a waiting range, with a budget of 8 MiB or more.
const chunk = pieceMax

func request(s *Sender, node core.NodeID, stream core.StreamID, through core.Index) {
	s.Request(t0, node, &core.Fill{Stream: stream, ID: 100 + uint64(stream), From: 1, Through: through, Window: 8 * mib})
}

// serve returns a sender whose first read for node 1 and stream 7 has returned a result.
func serve(t *testing.T, through core.Index, result *core.Filled) *Sender {
	t.Helper()
	s := NewSender(16 * mib)
	request(s, 1, 7, through)
	r := only(t, "reads", s.Poll(t0).Reads)
	expect(t, "read", r, Read{ID: 1, Stream: 7, From: 1, BytesMax: 4 * chunk})
	s.Loaded(r.ID, result)
	return s
}

func ack(s *Sender, now core.Time, m *core.Filled) {
	s.Acked(now, 1, &core.FillAck{Stream: m.Stream, Piece: m.Piece, Window: 8 * mib}, true)
}

func TestRangeIsSentInPiecesUpToItsEnd(t *testing.T) {
	s := serve(t, 3, piece(1, 5, pieceMin/2))
	expect(t, "bytes", s.Bytes(), 3*pieceMin/2)
	a := s.Poll(t0)
	expect(t, "pieces", sent[*core.Filled](a), []*core.Filled{
		{Stream: 7, ID: 107, Piece: 1, Entries: entries(1, 2, pieceMin/2), Next: 3},
		{Stream: 7, ID: 107, Piece: 2, Entries: entries(3, 3, pieceMin/2), Next: 4, Done: true}})
	expect(t, "reads, bytes and ranges", []int{len(a.Reads), s.Bytes(), len(s.peers[0].byStream)}, []int{0, 0, 0})
}

func TestRangeIsReadUntilItsLastIndex(t *testing.T) {
	s := serve(t, 3, piece(1, 2, 100))
	a := s.Poll(t0)
	expect(t, "done early", only(t, "pieces", sent[*core.Filled](a)).Done, false)
	r := only(t, "reads", a.Reads)
	expect(t, "next index", r.From, 3)
	expect(t, "while reading", s.Poll(t0), Actions{})
	s.Loaded(r.ID, piece(9, 9, 100)) // entry 3 has been compacted
	expect(t, "end", sent[*core.Filled](s.Poll(t0)), []*core.Filled{{Stream: 7, ID: 107, Piece: 2, Next: 4, Done: true}})
}

func TestLargeEntryIsSentInFragments(t *testing.T) {
	large := entry(5, 2*pieceMin+core.EntryOverhead)
	s := serve(t, 6, &core.Filled{Entries: []core.Entry{large, entry(6, 100)}, Next: 7, Done: true})
	want := []*core.Filled{fragment(large, 0, pieceMin), fragment(large, pieceMin, 2*pieceMin), piece(6, 6, 100)}
	for i, m := range want {
		m.Stream, m.ID, m.Piece, m.Done = 7, 107, uint64(i+1), i == 2
	}
	expect(t, "pieces", sent[*core.Filled](s.Poll(t0)), want)
}

func TestFailedReadEndsTheRange(t *testing.T) {
	for want, results := range map[core.Kind][]*core.Filled{
		core.NotLeader:   {{Kind: core.NotLeader}},
		core.TooLarge:    {{Kind: core.TooLarge}},
		core.Unavailable: {{Next: 1}, {Next: 5, Done: true}},
	} {
		for _, result := range results {
			expect(t, "actions", serve(t, 5, result).Poll(t0), Actions{Sends: []Send{{1, &core.Filled{Stream: 7, ID: 107, Kind: want}}}})
		}
	}
}

func TestPiecesInFlightAreLimited(t *testing.T) {
	const size = pieceMin - pieceOverhead
	s := serve(t, 1000, piece(1, 100, size))
	pieces := sent[*core.Filled](s.Poll(t0))
	expect(t, "the first window", len(pieces), windowInitial/pieceMin)

	s.Acked(t0+ms, 2, &core.FillAck{Piece: 1}, true)
	ack(s, t0+ms, &core.Filled{Piece: 99})
	expect(t, "after unknown acks", len(s.Poll(t0+ms).Sends), 0)

	s.Acked(t0+ms, 1, &core.FillAck{Piece: 3, Window: 7 * pieceMin}, true)
	expect(t, "at the receiver's limit", len(s.Poll(t0+ms).Sends), 0)
	s.Acked(t0+ms, 1, &core.FillAck{Piece: 1, Window: 6*pieceMin + 1}, true)
	expect(t, "below the receiver's limit", len(s.Poll(t0+ms).Sends), 1)
	var flights []uint64
	for _, f := range s.peers[0].flights {
		flights = append(flights, f.piece)
	}
	expect(t, "pieces in flight", flights, []uint64{2, 4, 5, 6, 7, 8, 9})
}

func TestWindowGrowsOnlyIfItLimitsTheSender(t *testing.T) {
	for name, c := range map[string]struct {
		last  core.Index
		delay core.Time
		grows bool
	}{"half used": {4, 0, true}, "less": {3, 0, false}, "receiver is slow": {8, 3 * ms, false}} {
		s := serve(t, 1000, piece(1, c.last, pieceMin-pieceOverhead))
		s.Poll(t0)
		s.Acked(t0+10*ms, 1, &core.FillAck{Piece: 1, Delay: c.delay}, true)
		w := s.peers[0].window
		expect(t, name, []any{w.size > windowInitial, w.base}, []any{c.grows, 10*ms - c.delay})
	}
}

func TestSenderPacesPieces(t *testing.T) {
	s := serve(t, 1000, piece(1, 100, pieceMin))
	s.peers[0].window.sendAt = t0 + 1
	a := s.Poll(t0)
	expect(t, "early", []core.Time{core.Time(len(a.Sends)), a.WakeAt}, []core.Time{0, t0 + 1})
	expect(t, "on time", len(s.Poll(t0+1).Sends) > 0, true)
}

func TestReadAheadIsBounded(t *testing.T) {
	for size, want := range map[int]int{4*chunk - 1: 1, 4 * chunk: 0} {
		s := serve(t, 1000, piece(1, 1, size))
		s.peers[0].window.sendAt = t0 + 1
		expect(t, "reads of the first range", len(s.Poll(t0).Reads), want)
	}
	s := NewSender(16 * mib)
	for stream := range core.StreamID(20) {
		request(s, 1, stream, 1000)
	}
	reads := s.Poll(t0).Reads
	expect(t, "reads", len(reads), frontRanges)
	expect(t, "read of a waiting range", reads[1], Read{ID: 2, Stream: 1, From: 1, BytesMax: chunk, FirstMax: chunk})
	s.Loaded(2, &core.Filled{Kind: core.TooLarge})
	s.Loaded(3, piece(1, 1, chunk+core.EntryOverhead))
	s.Loaded(4, piece(1, 1, chunk+core.EntryOverhead+1))
	s.Loaded(5, &core.Filled{Next: 5000})
	expect(t, "while the first range is read", s.Poll(t0), Actions{})
	expect(t, "bytes", s.Bytes(), chunk+core.EntryOverhead)
	s.Loaded(1, &core.Filled{Kind: core.NotLeader})
	expect(t, "read of the large entry", s.Poll(t0).Reads[0], Read{ID: 9, Stream: 1, From: 1, BytesMax: 4 * chunk})
}

func TestPeersShareTheBudget(t *testing.T) {
	s := NewSender(0)
	request(s, 1, 7, 1000)
	request(s, 2, 7, 1000)
	expect(t, "size of a read", s.Poll(t0).Reads[1].BytesMax, budgetMin/2/2/4)
}

func TestRangesTakeTurns(t *testing.T) {
	for _, c := range []struct {
		read, ranges int
		next         core.StreamID
	}{{turnBytes, 2, 8}, {turnBytes - 1, 2, 7}, {turnBytes, 1, 7}} {
		s := serve(t, 1000, piece(1, 1, 100))
		d := s.peers[0]
		d.ranges[0].turn = c.read
		if c.ranges == 2 {
			request(s, 1, 8, 1000)
		}
		a := s.Poll(t0)
		expect(t, "piece", only(t, "pieces", sent[*core.Filled](a)).Stream, 7)
		expect(t, "next range and reads", []any{d.ranges[0].stream, len(a.Reads)}, []any{c.next, c.ranges})
	}
	s := serve(t, 1000, piece(1, 1, 100))
	s.peers[0].ranges[0].turn = turnBytes
	s.Poll(t0) // it reads on, because no other range waits
	request(s, 1, 8, 1000)
	s.Poll(t0)
	expect(t, "first range during its read", s.peers[0].ranges[0].stream, 7)
	s.Loaded(2, piece(2, 2, mib/2))
	expect(t, "reads after the turn", len(s.Poll(t0).Reads), 0)
}

func TestRangeEndsWhenCanceledReplacedOrDisconnected(t *testing.T) {
	for name, c := range map[string]struct {
		event  func(*Sender)
		pieces int
	}{
		"canceled":           {func(s *Sender) { s.Acked(t0, 1, &core.FillAck{Stream: 7, Cancel: 107, Window: mib}, true) }, 0},
		"old one canceled":   {func(s *Sender) { s.Acked(t0, 1, &core.FillAck{Stream: 7, Cancel: 5, Window: mib}, true) }, 1},
		"replaced":           {func(s *Sender) { request(s, 1, 7, 5) }, 0},
		"disconnected":       {func(s *Sender) { s.Disconnected(1) }, 0},
		"other disconnected": {func(s *Sender) { s.Disconnected(2) }, 1},
	} {
		for _, result := range []*core.Filled{piece(1, 5, 100), {Kind: core.NotLeader}} {
			s := NewSender(16 * mib)
			request(s, 1, 7, 5)
			request(s, 1, 8, 5)
			s.Poll(t0)
			c.event(s)
			s.Loaded(1, result)
			expect(t, name, len(s.Poll(t0).Sends), c.pieces)
		}
	}
	s := NewSender(0)
	for _, stream := range []core.StreamID{7, 8, 9, 8} {
		request(s, 1, stream, 5)
	}
	reads := s.Poll(t0).Reads
	expect(t, "order", []core.StreamID{reads[0].Stream, reads[1].Stream, reads[2].Stream}, []core.StreamID{7, 9, 8})
}

func TestSenderKeepsItsRateLimit(t *testing.T) {
	s := NewSender(0)
	s.Limit.BytesPerSecond = 4000
	request(s, 1, 7, 1000)
	request(s, 2, 7, 1000)
	for _, r := range s.Poll(t0).Reads {
		s.Loaded(r.ID, piece(1, 10, 1000))
	}
	for i, want := range []core.NodeID{1, 2, 1} {
		expect(t, "peer", only(t, "pieces", s.Poll(t0+core.Time(i)*250*ms).Sends).To, want)
	}
}

func appendOf(from, to core.Index, size int) *core.Replicate {
	return &core.Replicate{Stream: 9, Type: core.RepAppend, Index: from - 1, LogEpoch: entry(from-1, 100).Epoch, Commit: 99,
		Entries: entries(from, to, size)}
}

func TestAppendsAreDividedAndKeepTheirOrder(t *testing.T) {
	s := NewSender(0)
	s.Limit = RateLimit{BytesPerSecond: 1, next: 2 * t0}
	s.Append(t0, 1, appendOf(9, 12, pieceMin/2), true)
	s.Append(t0, 1, appendOf(13, 16, pieceMin/2), false)
	s.Append(t0, 1, appendOf(17, 18, 40*kib), true)
	s.Append(t0, 1, appendOf(19, 18, 0), true)
	expect(t, "queued", []bool{s.Queued(1, 9), s.Queued(1, 8), s.Queued(2, 9)}, []bool{true, false, false})
	a := s.Poll(t0)
	expect(t, "appends", sent[*core.Replicate](a), []*core.Replicate{appendOf(9, 10, pieceMin/2), appendOf(11, 12, pieceMin/2),
		appendOf(13, 16, pieceMin/2), appendOf(17, 17, 40*kib)})
	expect[core.Message](t, "what follows an append", a.Sends[1].Message, &core.Filled{Stream: 9, Piece: 1})
	for _, m := range sent[*core.Filled](a) {
		ack(s, t0, m)
	}
	expect(t, "the rest", sent[*core.Replicate](s.Poll(t0)), []*core.Replicate{appendOf(18, 18, 40*kib), appendOf(19, 18, 0)})
	expect(t, "queued", []any{s.Queued(1, 9), len(s.peers[0].queued), s.peers[0].appendBytes}, []any{false, 0, 0})
}

func TestQueuedAppendsAreBounded(t *testing.T) {
	s := NewSender(mib)
	for i := range core.Index(9) {
		s.Append(t0, 1, appendOf(i+1, i+1, 256*kib), true)
	}
	expect(t, "excess", sent[*core.Replicate](s.out), []*core.Replicate{appendOf(1, 1, 256*kib)})
	expect(t, "queued", []int{s.peers[0].appendBytes, s.peers[0].queued[9]}, []int{2 * mib, 8})
}

func TestAppendsPassPiecesThatTheReceiverHoldsBack(t *testing.T) {
	s := serve(t, 1000, piece(1, 100, pieceMin))
	s.Poll(t0)
	s.Append(t0, 1, appendOf(1, 3, pieceMin), true)
	for range 3 {
		a := s.Poll(t0)
		only(t, "appends", sent[*core.Replicate](a))
		s.Acked(t0, 1, &core.FillAck{Piece: only(t, "pieces", sent[*core.Filled](a)).Piece, Delay: 1, Window: mib}, true)
	}
}

func TestMeasurementsOfAnUnusedLinkExpire(t *testing.T) {
	for _, c := range []struct {
		pause       core.Time
		acked, kept bool
	}{{forgetAfter, true, true}, {forgetAfter + 1, true, false}, {forgetAfter + 1, false, true}} {
		s := serve(t, 2, piece(1, 2, pieceMin))
		pieces := sent[*core.Filled](s.Poll(t0))
		if ack(s, t0+ms, pieces[0]); c.acked {
			ack(s, t0+ms, pieces[1])
		}
		s.Append(t0+ms+c.pause, 1, appendOf(1, 1, 100), true)
		expect(t, "kept", s.peers[0].window.base != 0, c.kept)
	}
}

func TestMeasurementsAreKeptWhileAPeerHasWork(t *testing.T) {
	s := serve(t, 1000, piece(1, 2, pieceMin))
	for _, m := range sent[*core.Filled](s.Poll(t0)) { // first a piece is in flight, and then an append is queued
		ack(s, t0+ms, m)
		s.Append(t0+ms+forgetAfter+1, 1, appendOf(1, 1, 100), true)
		expect(t, "base delay", s.peers[0].window.base, ms)
	}
}

func TestPiecesAreSpreadOverTheShortestRoundTrip(t *testing.T) {
	s := serve(t, 1000, piece(1, 100, pieceMin-pieceOverhead))
	expect(t, "pending reads", len(s.reads), 0)
	s.peers[0].window.record(t0, 80*ms)
	s.peers[0].window.record(t0, 40*ms)
	a := s.Poll(t0)
	expect(t, "pieces", len(a.Sends), 2)
	expect(t, "next piece", a.WakeAt, t0+40*ms*pieceMin/windowInitial)
}
