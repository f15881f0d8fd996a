package queue

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
)

// signed is a number that encoded writes as a zigzag varint.
type signed int64

// encoded concatenates uvarints, varints, and byte strings with their length.
func encoded(values ...any) (b []byte) {
	for _, v := range values {
		switch v := v.(type) {
		case int:
			b = binary.AppendUvarint(b, uint64(v))
		case signed:
			b = binary.AppendVarint(b, int64(v))
		case []byte:
			b = append(binary.AppendUvarint(b, uint64(len(v))), v...)
		default:
			panic(fmt.Sprintf("cannot encode %T", v))
		}
	}
	return b
}

// sampleSections has an example of each section of an entry, in the order of the encoding.
var sampleSections = []struct {
	tag    int
	add    func(*facts)
	body   []byte
	ranges int // that it counts as
}{
	{tagExtended, func(f *facts) {
		f.extended = append(f.extended, extended{between(1, 3), 30, -1}, extended{between(9, 9), 5, 7})
	}, encoded(signed(1), 2, 30, signed(-1), signed(6), 0, 5, signed(7)), 2},
	{tagCeiling, func(f *facts) { f.ceiling = 300 }, encoded(300), 0},
	{tagReturned, func(f *facts) {
		for _, r := range []returned{{between(4, 4), 1}, {between(5, 6), 1}, {between(7, 7), 2}, {between(2, 2), 2}} {
			f.giveBack(r.From, r.To, r.count)
		}
	}, encoded(signed(4), 2, 1, signed(1), 0, 2, signed(-5), 0, 2), 3},
	{tagTracked, func(f *facts) {
		f.tracked = append(f.tracked, core.TrackedMessage{Offset: 5, Order: 6, Requeued: 7, NotBefore: 8, Annotations: make([]byte, 200)},
			core.TrackedMessage{Offset: 3, Order: 9})
	}, encoded(signed(5), 6, 7, 8, make([]byte, 200), signed(-2), 9, 0, 0, 0), 29},
	{tagDelayed, func(f *facts) { f.delayed = append(f.delayed, delayed{between(2, 3), 50}, delayed{between(8, 8), 60}) },
		encoded(signed(2), 1, 50, signed(5), 0, 60), 2},
	{tagGiven, func(f *facts) {
		for _, g := range []given{{between(1, 1), 1}, {between(2, 3), 1}, {between(4, 4), 4}, {between(6, 6), 4}} {
			f.give(g.why, g.From, g.To)
		}
	}, encoded(signed(1), 2, 1, signed(1), 0, 4, signed(2), 0, 4), 3},
	{tagProgress, func(f *facts) {
		for o, progress := range []string{"a", "a", "12345678", "a", "12345678"} {
			f.advance(core.Offset(o), core.Offset(o), progress)
		}
	}, encoded(signed(0), 1, 0, []byte("a"), signed(1), 0, 0, []byte("12345678"), signed(1), 0, 1, signed(1), 0, 2), 10},
	{tagSettled, func(f *facts) { f.settle(Accepted, 1, 1); f.settle(Accepted, 2, 4); f.settle(Accepted, 6, 6) },
		encoded(1, signed(1), 3, signed(2), 0), 2},
	{tagSettled, func(f *facts) { f.settle(Missing, 8, 9) }, encoded(9, signed(8), 1), 1},
	{tagSessions, func(f *facts) { f.contribute(-3, 5); f.contribute(-4, 1); f.contribute(-3, 7); f.contribute(-3, 6) },
		encoded(signed(-3), 7, signed(-4), 1), 0},
	{tagOver, func(f *facts) { f.over = append(f.over, -8, 4) }, encoded(signed(-8), signed(4)), 0},
}

func sampleFacts() *facts {
	f := new(facts)
	for _, s := range sampleSections {
		s.add(f)
	}
	return f
}

func TestEntryHasTheDocumentedFormat(t *testing.T) {
	all, count := []byte{factsVersion}, 0
	for _, s := range sampleSections {
		var f, parsed, merged facts
		s.add(&f)
		want := encoded(factsVersion, s.tag, s.body)
		equal(t, "entry", f.encode(nil), want)
		equal(t, "count, empty and onlyAcks", []any{f.count(), f.empty(), f.onlyAcks()}, []any{s.ranges, false, len(f.settled[Accepted]) > 0})
		equal(t, "error", parsed.parse(want), nil)
		equal(t, "parsed entry", parsed, f)
		merged.then(&f)
		equal(t, "merged entry", merged, f)
		for n := 2; n < len(want); n++ {
			if new(facts).parse(want[:n]) == nil {
				t.Errorf("section %d is accepted with %d of %d bytes", s.tag, n, len(want))
			}
		}
		only := len(f.settled[Accepted]) > 0 || s.tag == tagSessions
		f.settle(Accepted, 20, 20)
		equal(t, "onlyAcks with an acknowledgment", f.onlyAcks(), only)
		f.reset()
		equal(t, "empty after reset", f.empty(), true)
		all, count = append(all, want[1:]...), count+s.ranges
	}
	equal(t, "entry with all sections", sampleFacts().encode(nil), all)
	equal(t, "count of all sections", sampleFacts().count(), count)
}

func TestSettledRangesAreSortedAndJoined(t *testing.T) {
	for in, want := range map[string]string{"1 2 4": "1-2 4", "5 3 1": "1 3 5", "4-5 9 1-3 7-8 0": "0-5 7-9", "1 5 3": "1 3 5"} {
		equal(t, in, text(coalesce(offsets(in))), want)
	}
}

func TestCutKeepsTheOrderOfSectionsAndLeavesSessionsToTheLastPart(t *testing.T) {
	// A tracked message or a progress cannot be divided, so a part can exceed its size by one of those.
	ends := []int{1, 2, 3, 4, 5, 32, 34, 35, 36, 37, 38, 39, 41, 44, 46, 49, 50, 51, 52}
	for n := 1; n <= ends[len(ends)-1]; n++ {
		rest := sampleFacts()
		part := rest.cut(n)
		i, _ := slices.BinarySearch(ends, n)
		equal(t, "size of the part", part.count(), ends[i])
		equal(t, "sessions in the part, and ceiling in the rest", []any{part.sessions, part.over, rest.ceiling}, "[[] [] 0]")
		part.then(rest)
		equal(t, "both parts", *part, *sampleFacts())
	}
}

func TestEntriesAreSplitOnlyAboveTheLimit(t *testing.T) {
	for _, c := range []struct{ ranges, entries int }{{rangesMax, 1}, {rangesMax + 1, 2}} {
		decisions := func() *facts {
			f := &facts{sessions: []contribution{{-3, 1}}}
			for o := range core.Offset(c.ranges) {
				f.settle(Accepted, 2*o, 2*o)
			}
			return f
		}
		equal(t, "entries", len(decisions().entries()), c.entries)
		d := newDriver(t, plain, 0)
		d.lead.next = decisions()
		equal(t, "another turn is due immediately", d.turn().WakeAt == d.now.Mono, c.entries > 1)
		d.turn()
		equal(t, "proposals", len(d.proposed), c.entries)
	}
}

func TestValuesInEntriesAreCheckedAtTheirLimits(t *testing.T) {
	const largest = 1<<62 - 1
	for name, c := range map[string]struct {
		tag            int
		valid, invalid []any
	}{
		"ceiling":        {tagCeiling, []any{largest}, []any{largest + 1}},
		"count":          {tagReturned, []any{signed(0), 0, math.MaxInt32}, []any{signed(0), 0, math.MaxInt32 + 1}},
		"first offset":   {tagSettled, []any{1, signed(0), 0}, []any{1, signed(-1), 1}},
		"last offset":    {tagSettled, []any{1, signed(1), largest - 1}, []any{1, signed(1), largest}},
		"overflow":       {tagSettled, []any{1, signed(largest), 0}, []any{1, signed(math.MaxInt64), 1}},
		"lowest fate":    {tagSettled, []any{1}, []any{0}},
		"highest fate":   {tagSettled, []any{9}, []any{10}},
		"lowest reason":  {tagGiven, []any{signed(0), 0, 1}, []any{signed(0), 0, 0}},
		"highest reason": {tagGiven, []any{signed(0), 0, 5}, []any{signed(0), 0, 6}},
		"progress": {tagProgress, []any{signed(0), 0, 0, []byte("a"), signed(1), 0, 1},
			[]any{signed(0), 0, 0, []byte("a"), signed(1), 0, 2}},
	} {
		valid := new(facts).parse(encoded(factsVersion, c.tag, encoded(c.valid...)))
		invalid := new(facts).parse(encoded(factsVersion, c.tag, encoded(c.invalid...)))
		if valid != nil || invalid == nil {
			t.Errorf("%s: got %v for the valid value, and %v for the invalid one", name, valid, invalid)
		}
	}
}

// checkpointParts are the parts of a checkpoint of version 3, as legacy.go documents them.
type checkpointParts struct{ version, next, live, priorities, spans, times, given, sessions, gone, progress, tracked []byte }

func (p checkpointParts) bytes() []byte {
	return slices.Concat(p.version, p.next, p.live, p.priorities, p.spans, p.times, p.given, p.sessions, p.gone, p.progress, p.tracked)
}

var sampleCheckpoint = checkpointParts{
	version:    encoded(3),
	next:       encoded(6, 40),
	live:       encoded(2, signed(1), 1, signed(2), 1),
	priorities: encoded(1, 256+3, 1, signed(4), 0),
	spans:      encoded(2, signed(0), 3, 4, signed(1000), signed(1), 1, 2, signed(-10)),
	times:      encoded(2, signed(4), 2000, signed(1), 3000, 1, signed(5), 1500, 1, signed(2), 7),
	given:      encoded(4, 0, 1, signed(1), 0, 0, 0),
	sessions:   encoded(2, signed(-4), 2, signed(-3), 1),
	gone:       encoded(9, 1, 0, 0, 0, 0, 0, 0, 0, 1),
	progress:   encoded(encoded(signed(1), 0, 0, []byte("a"))),
	tracked:    encoded(signed(2), 1, 2, 3, []byte("note")),
}

func TestCheckpointHasTheDocumentedFormat(t *testing.T) {
	d := &driver{Queue: New(plain), t: t}
	d.apply(batchOf(0, 1000, make([]core.Record, 4)...))
	d.apply(batchOf(4, 990, core.Record{Priority: 3, HasPriority: true, Expires: 2000}, core.Record{Expires: 3000, NotBefore: 1500}))
	f := &facts{ceiling: 40, sessions: []contribution{{-3, 1}, {-4, 2}},
		tracked: []core.TrackedMessage{{Offset: 2, Order: 1, Requeued: 2, NotBefore: 3, Annotations: []byte("note")}}}
	f.giveBack(2, 2, 7)
	f.give(core.ForwardExpired, 1, 1)
	f.advance(1, 1, "a")
	f.settle(Accepted, 0, 0)
	f.settle(Missing, 3, 3)
	d.apply(entryOf(f))
	marked := sampleCheckpoint
	marked.spans = encoded(2, signed(1), 1, 2, signed(1000), signed(2), 1, 2, signed(-10))
	marked.times = encoded(2, signed(4), 2000, signed(1), 3000, 1, signed(5), 1500, 3, signed(1), 0, signed(-1), 0, signed(2), 7)
	want := marked.bytes()
	equal(t, "checkpoint", d.encodeLists(), want)
	equal(t, "compact checkpoint", d.Snapshot().Encode(), sampleBlocks(sampleRows))
	old, err := Decode(sampleCheckpoint.bytes(), plain)
	equal(t, "error for the checkpoint of an earlier release", err, nil)
	equal(t, "rewritten checkpoint of an earlier release", old.encodeLists(), sampleCheckpoint.bytes())
	for _, b := range [][]byte{want, sampleBlocks(sampleRows)} {
		for n := range len(b) + 1 {
			_, err := Decode(b[:n], plain)
			// The list of tracked messages has no length.
			equal(t, fmt.Sprint("accepted with a length of ", n), err == nil, n == len(b) || n == len(b)-len(sampleCheckpoint.tracked))
		}
	}
}

// sampleRows has three rows, which start at the offsets 0, 4 and 5.
var sampleRows = append(encoded(3, 4, 10, 1, 2000, 1, 1, 1500, 0, 0, 1, 1, 1, 256+3, 1, 1, 3),
	0x00, 0x04, 0x90, 0x3e, 0b100, 0b010, 0b110)

// sampleBlocks returns sampleCheckpoint in version 4.
func sampleBlocks(rows []byte) []byte {
	p := sampleCheckpoint
	set := func(word uint64) []byte { return binary.BigEndian.AppendUint64(encoded(1, 0, 0), word) }
	return slices.Concat(encoded(4), p.next, set(0b110110), set(0b100000), encoded(4, 0), set(0b10), encoded(0, 0),
		encoded(2, signed(0), 3, 0, signed(1000), signed(1), 1, 0, signed(-10), 0, 0),
		encoded(4), rows, encoded(1, signed(2), 7), p.sessions, p.gone, p.progress, p.tracked)
}

func TestPackedRowsAreCheckedAtTheirLimits(t *testing.T) {
	rows := func(n, width, literals, base int, starts ...byte) []byte {
		return slices.Concat(encoded(n, 4), make([]byte, 3*startField), encoded(width, literals, base), starts)
	}
	for name, c := range map[string]struct{ valid, invalid []byte }{
		"fewest rows": {rows(1, 0, 0, 0), rows(0, 0, 0, 0)},
		"most rows":   {rows(blockSize, 0, 0, 0), rows(blockSize+1, 0, 0, 0)},
		"last start":  {rows(2, 0, 0, blockSize-2), rows(2, 0, 0, blockSize-1)},
		"order":       {rows(2, 8, 0, 0, 1, 1), rows(2, 8, 0, 0, 1, 0)},
		"literals":    {rows(1, 8, 2, 0, 0), rows(1, 8, 3, 0, 0)},
		"width":       {rows(1, 57, 0, 0, make([]byte, 8)...), rows(1, 58, 0, 0, make([]byte, 8)...)},
	} {
		_, valid := Decode(sampleBlocks(c.valid), plain)
		_, invalid := Decode(sampleBlocks(c.invalid), plain)
		if valid != nil || invalid == nil {
			t.Errorf("%s: got %v for the valid value, and %v for the invalid one", name, valid, invalid)
		}
	}
}

func TestValuesInCheckpointsAreCheckedAtTheirLimits(t *testing.T) {
	type parts = checkpointParts
	version1 := func(p *parts) {
		p.version, p.priorities, p.progress, p.tracked = encoded(1), []byte{1, 255, 1, 8, 0}, nil, nil
	}
	for name, edit := range map[string]func(*parts){
		"valid: version 1":                 version1,
		"valid: version 2":                 func(p *parts) { p.version, p.progress = encoded(2), nil },
		"invalid: version 0":               func(p *parts) { version1(p); p.version, p.priorities = encoded(0), encoded(0) },
		"invalid: version 5":               func(p *parts) { p.version = encoded(5) },
		"invalid: tracked in version 1":    func(p *parts) { version1(p); p.tracked = sampleCheckpoint.tracked },
		"valid: highest priority":          func(p *parts) { p.priorities = encoded(1, 511, 0) },
		"invalid: priority above that":     func(p *parts) { p.priorities = encoded(1, 512, 0) },
		"invalid: priority 0":              func(p *parts) { p.priorities = encoded(1, 0, 0) },
		"valid: adjacent ranges":           func(p *parts) { p.live = encoded(2, signed(0), 2, signed(1), 2) },
		"invalid: overlapping ranges":      func(p *parts) { p.live = encoded(2, signed(0), 2, signed(0), 3) },
		"invalid: overlapping spans":       func(p *parts) { p.spans = encoded(2, signed(0), 3, 4, signed(1), signed(0), 2, 3, signed(1)) },
		"invalid: message without a span":  func(p *parts) { p.spans = encoded(1, signed(0), 4, 5, signed(1)) },
		"invalid: message at the end":      func(p *parts) { p.next = encoded(5, 40) },
		"invalid: settled dead letter":     func(p *parts) { p.given = encoded(1, 1, signed(3), 0) },
		"valid: fewer reasons and fates":   func(p *parts) { p.given, p.gone = encoded(0), encoded(0) },
		"invalid: another reason":          func(p *parts) { p.given = encoded(6, 0, 0, 0, 0, 0, 0) },
		"invalid: count of reasons":        func(p *parts) { p.given = encoded(5, 0, 0, 0, 0) },
		"invalid: another fate":            func(p *parts) { p.gone = encoded(10, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0) },
		"invalid: count of fates":          func(p *parts) { p.gone = encoded(10, 0, 0, 0, 0, 0, 0, 0, 0, 0) },
		"invalid: reference to progress":   func(p *parts) { p.progress = encoded(encoded(signed(1), 0, 1)) },
		"valid: progress of no messages":   func(p *parts) { p.progress = encoded(0) },
		"invalid: length of an annotation": func(p *parts) { p.tracked = encoded(signed(2), 1, 2, 3, 1) },
	} {
		p := sampleCheckpoint
		edit(&p)
		if _, err := Decode(p.bytes(), plain); (err == nil) != strings.HasPrefix(name, "valid") {
			t.Errorf("%s: got the error %v", name, err)
		}
	}
}

func TestCheckpointWithTheLatestDeadlineCanBeRead(t *testing.T) {
	d := newDriver(t, plain, 0)
	d.publish(core.Record{Expires: 1 << 62}, core.Record{NotBefore: 1 << 62})
	for _, legacy := range []bool{false, true} {
		q, err := Decode(d.checkpoint(legacy), plain)
		equal(t, "error", err, nil)
		q.Lead(d.now)
		equal(t, "ready messages", q.Inspect().Ready, 1)
	}
}

func TestFingerprintDistinguishesEachFact(t *testing.T) {
	seen := map[string]string{}
	add := func(name string, stamp core.Stamp, r core.Record, edit func(*facts)) {
		d, f := &driver{Queue: New(plain), t: t}, new(facts)
		d.apply(batchOf(0, stamp, core.Record{}, r))
		if edit != nil {
			edit(f)
			d.apply(entryOf(f))
		}
		sum := string(d.Fingerprint())
		equal(t, "case with the same fingerprint as "+name, seen[sum], "")
		seen[sum] = name
	}
	add("plain", 1000, core.Record{}, nil)
	add("stamp", 1001, core.Record{}, nil)
	for name, r := range map[string]core.Record{"size": {Value: []byte("ab")}, "priority": {Priority: 1, HasPriority: true},
		"expiration": {Expires: 2000}, "delay": {NotBefore: 2000}} {
		add(name, 1000, r, nil)
	}
	for name, edit := range map[string]func(*facts){
		"ceiling":        func(f *facts) { f.ceiling = 2 },
		"reserved":       func(f *facts) { f.reserved = offsets("0-1") },
		"fewer reserved": func(f *facts) { f.reserved = offsets("1") },
		"returned":       func(f *facts) { f.giveBack(1, 1, 1) },
		"tracked":        func(f *facts) { f.tracked = []core.TrackedMessage{{Offset: 1, Order: 1}} },
		"expired":        func(f *facts) { f.give(core.ForwardExpired, 1, 1) },
		"rejected":       func(f *facts) { f.give(core.ForwardRejected, 1, 1) },
		"progress":       func(f *facts) { f.give(core.ForwardRejected, 1, 1); f.advance(1, 1, "a") },
		"accepted":       func(f *facts) { f.settle(Accepted, 1, 1) },
		"missing":        func(f *facts) { f.settle(Missing, 1, 1) },
		"session":        func(f *facts) { f.contribute(-5, 7) },
	} {
		add(name, 1000, core.Record{}, edit)
	}
}
