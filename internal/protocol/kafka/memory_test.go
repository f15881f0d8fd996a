package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core/record"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/util/memory"
)

func (w *testWire) Account() *memory.Account { return w.account }

func newLimitedPeer(t *testing.T) *peer {
	p := newPeer(t, Config{})
	p.w.account = memory.NewAccount(16 << 20)
	return p
}

// exhaust takes the limit and the overdraft of a use. It returns a function that releases them once something waits.
func (p *peer) exhaust(use memory.Use) (releaseForWaiter func()) {
	account := p.w.account
	regular, _ := account.TryReserve(use, account.Limit(use))
	overdraft, _ := account.TryReserve(use, 1<<20)
	return func() {
		defer regular.Release()
		defer overdraft.Release()
		for end := time.Now().Add(30 * time.Second); account.Waiting(use) == 0; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				p.t.Fatalf("nothing waits for %v", use)
			}
		}
	}
}

func (p *peer) submit(q kmsg.Request, version int16, id int32) {
	if err := p.feed(frame(q, version, id)); err != nil {
		p.t.Fatal(err)
	}
}

func compressedBatch(t *testing.T, codec record.Codec) []byte {
	batch, err := record.Recompress(testBatch(1, strings.Repeat("v", 2<<20)), codec)
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// withEmptyGzipMember returns a batch whose gzip trailer understates its size.
func withEmptyGzipMember(batch []byte) []byte {
	empty, _ := new(record.Coder).Pack(record.Gzip, nil)
	batch = slices.Concat(batch, empty)
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	return batch
}

func TestCompressedBatchWaitsForMemoryAndKeepsItsOrder(t *testing.T) {
	batches := map[string][]byte{"two gzip members": withEmptyGzipMember(compressedBatch(t, record.Gzip))}
	for codec := record.Gzip; codec <= record.Zstd; codec++ {
		batches[codec.String()] = compressedBatch(t, codec)
	}
	for name, batch := range batches {
		p := newLimitedPeer(t)
		id, release := p.make("t", 1, nil), p.exhaust(memory.Conversion)
		q := produceTo("t", id, -1, map[int32][]byte{0: batch})
		p.submit(q, 9, 0)
		p.submit(produceTo("t", id, -1, map[int32][]byte{0: testBatch(1, "v")}), 9, 1)
		release()
		for i := range int32(2) {
			got := decode[*kmsg.ProduceResponse](t, q, i, p.next()).Topics[0].Partitions[0]
			if got.ErrorCode != errcode.None || got.BaseOffset != int64(i) {
				t.Errorf("%s: request %d got offset %d and code %d", name, i, got.BaseOffset, got.ErrorCode)
			}
		}
		if used := p.w.account.Total(); used != 0 {
			t.Errorf("%s: %d bytes are still reserved", name, used)
		}
	}
}

func TestConvertedFetchWaitsForMemoryAndKeepsItUntilSent(t *testing.T) {
	for _, use := range []memory.Use{memory.Conversion, memory.Responses} {
		p := newLimitedPeer(t)
		id := p.make("t", 1, nil)
		for range 3 {
			ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1, map[int32][]byte{0: compressedBatch(t, record.LZ4)}), 9)
		}
		release, q := p.exhaust(use), fetchFrom("t", id, 0, 0)
		p.submit(q, 3, 0)
		release()
		size := len(decode[*kmsg.FetchResponse](t, q, 0, p.next()).Topics[0].Partitions[0].RecordBatches)
		if size>>20 != 2 {
			t.Errorf("got %d bytes, want one message of 2 MiB", size)
		}
		p.w.Lock()
		unsent := p.w.account.Total()
		p.w.out.Sent(nil)
		p.w.Unlock()
		if sent := p.w.account.Total(); unsent != int64(size) || sent != 0 {
			t.Errorf("%d bytes were reserved for a response of %d, and %d remain", unsent, size, sent)
		}
	}
}

func TestPipelinedFetchWaitsForUnsentOutputWhileMemoryIsShort(t *testing.T) {
	p := newLimitedPeer(t)
	q := fetchFrom("t", p.make("t", 1, nil), 0, 0)
	q.MinBytes = 0
	p.exhaust(memory.Responses)
	p.submit(q, 11, 0)
	p.submit(q, 11, 1)
	p.b.Idle()
	p.next()
	if len(p.in) > 0 {
		t.Fatal("the second fetch was served before the first response was sent")
	}
	p.locked(func() { p.c.Drained(p.b.Now()) })
	decode[*kmsg.FetchResponse](t, q, 1, p.next())
}

func TestRejectedPartitionDoesNotDiscardOtherBatchesWithoutAcks(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("t", 1, nil)
	p.submit(produceTo("t", id, 0, map[int32][]byte{0: testBatch(1, "v"), 1: testBatch(1, "v")}), 9, 0)
	p.b.Idle()
	p.w = &testWire{b: p.b}
	p.c = p.f.Open(p.w).(*conn.Conn)
	if end := ask[*kmsg.FetchResponse](p, fetchFrom("t", id, 0, 0), 11).Topics[0].Partitions[0].HighWatermark; end != 1 {
		t.Errorf("the healthy partition has %d records, want 1", end)
	}
}
