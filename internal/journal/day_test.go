package journal

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/stream"
	"trine/internal/journal/vfs"
)

// coordinated is one partition of a topic in which coordinators keep their records.
type coordinated struct {
	t        *testing.T
	id       core.StreamID
	j        *Journal
	keep     core.Keep
	mem      *stream.Memory
	last     core.Index
	next     core.Offset
	tail     int // bytes since the last checkpoint, which is made when there are tailMost
	tailMost int
	most     int
}

func (b *coordinated) append(batches ...[]byte) {
	w := core.Write{Stream: b.id, Keep: &b.keep}
	for _, data := range batches {
		h, _ := record.Parse(data)
		record.SetBase(data, b.next, 1)
		b.last++
		e := core.Entry{Index: b.last, Epoch: 1, Gen: 1, Kind: core.EntryBatch, Base: b.next, Count: h.Span(), Data: data}
		b.mem.Append(&e)
		b.next = e.Next()
		b.tail += e.Size()
		w.Entries = append(w.Entries, e)
	}
	if b.tail > b.tailMost {
		w.Checkpoint = &core.Checkpoint{Index: b.last, Next: b.next, Memory: b.mem.Encode()}
		b.tail = 0
	}
	refused, err := b.j.WriteEach([]core.Write{w})
	must(b.t, refused, err)
}

// load counts what a coordinator must read before it can begin.
func (b *coordinated) load() (batches int) {
	for at := core.Offset(0); ; {
		es, err := b.j.Load(core.Load{Stream: b.id, From: at, BytesMax: 4 << 20})
		if err != nil {
			b.t.Fatal(err)
		}
		if len(es) == 0 {
			return batches
		}
		batches, at = batches+len(es), es[len(es)-1].Next()
	}
}

func keyed(producer int64, now core.Stamp, key, value string) []byte {
	var b record.Builder
	b.Reset(0, 0, now)
	b.Add(&core.Record{Stamp: now, Key: []byte(key), Value: []byte(value)})
	data := b.Finish()
	record.SetProducer(data, producer, 0, -1, producer >= 0)
	return data
}

// TestCoordinatorsStartQuicklyHoweverLongTheyRan has an application commit its offsets in transactions. All is
// a tenth of what it is in a real cluster, where an application has ten transactions a second and segments 100 MiB:
// so are the batches that a coordinator has to load. DAY=1 plays a whole day.
func TestCoordinatorsStartQuicklyHoweverLongTheyRan(t *testing.T) {
	opt, keep, tail := tiny(), core.Keep{Compact: true, SegmentBytes: 100 << 10, TombstoneMs: 60_000, DirtyRatio: 0.5}, 40<<10
	opt.LogBytes, opt.SegmentBytes, opt.SmallBytes, opt.LogFiles = 64<<10, 0, 0, 0
	seconds := 3000
	if os.Getenv("DAY") != "" {
		keep.SegmentBytes, keep.TombstoneMs, tail = 10<<20, 3_600_000, 400<<10
		if s, err := strconv.Atoi(os.Getenv("SEGMENT")); err == nil {
			keep.SegmentBytes = int64(s)
		}
		if s, err := strconv.Atoi(os.Getenv("TOMBSTONE")); err == nil {
			keep.TombstoneMs = int64(s)
		}
		opt.LogBytes, seconds = 6<<20, 86_400
	}
	j, _ := open(t, vfs.NewMemFS(), opt)
	offsets := &coordinated{t: t, id: 3, j: j, keep: keep, mem: stream.NewMemory(), tailMost: tail}
	states := &coordinated{t: t, id: 4, j: j, keep: keep, mem: stream.NewMemory(), tailMost: tail}
	now := core.Stamp(1_700_000_000_000)
	state := func(s string) []byte {
		return keyed(-1, now, "\x00\x00\x00\x10application-0001", s+string(binary.BigEndian.AppendUint64(make([]byte, 80), uint64(now))))
	}
	const producer = 7
	for second := range seconds {
		now += 1000
		states.append(state("ongoing"))
		for p := range 2 {
			offsets.append(keyed(producer, now, fmt.Sprintf("\x00\x01group of the application, topic %d", p), fmt.Sprint(now, "offset and metadata")))
		}
		states.append(state("prepare"))
		offsets.append(record.NewMarker(record.Commit, producer, 0, 1, now))
		states.append(state("complete"))
		if second%10 == 0 {
			if err := j.Clean(now, 0); err != nil {
				t.Fatal(err)
			}
		}
		if second%(seconds/48) == 0 {
			offsets.most, states.most = max(offsets.most, offsets.load()), max(states.most, states.load())
		}
	}
	t.Logf("after %d transactions %d of %d batches of offsets have to be loaded, %d at most meanwhile; of states %d of %d, %d at most",
		seconds, offsets.load(), offsets.last, offsets.most, states.load(), states.last, states.most)
	if offsets.most > int(offsets.last)/2 || states.most > int(states.last)/2 {
		t.Error("they grow with time")
	}
}
