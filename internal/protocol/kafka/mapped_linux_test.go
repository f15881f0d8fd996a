package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/node/rawsys"
)

// faultingBroker answers reads that allow it with inaccessible memory, so Go code that reads a mapped batch crashes.
type faultingBroker struct {
	front.Broker
	memory []byte
	mapped atomic.Int32 // reads
}

func (b *faultingBroker) Log() front.Log { return faultingLog{b.Broker.Log(), b} }

type faultingLog struct {
	front.Log
	b *faultingBroker
}

func (l faultingLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	l.Log.Read(r, func(as []core.ReadAnswer) {
		if a := &as[0]; r.Map && len(a.Batches) > 0 {
			l.b.mapped.Add(1)
			m := &faultingBatches{memory: l.b.memory, data: bytes.Join(a.Batches, nil)}
			a.Lent, a.Batches = &core.Lent{Mapped: m}, append([][]byte(nil), a.Batches...)
			for i, at := 0, 0; i < len(a.Batches); i++ {
				a.Batches[i], at = m.memory[at:][:len(a.Batches[i])], at+len(a.Batches[i])
			}
			record.AvailableBytes(&r, as)
		}
		done(as)
	})
}

type faultingBatches struct{ memory, data []byte }

// content returns what part stands for, or nil if it is ordinary memory.
func (m *faultingBatches) content(part []byte) []byte {
	at := len(m.memory) - cap(part)
	if len(part) == 0 || at < 0 || &m.memory[at] != &part[0] {
		return nil
	}
	return m.data[at:][:len(part)]
}

func (m *faultingBatches) Header(batch []byte) []byte {
	if b := m.content(batch); b != nil {
		return b[:record.HeaderSize]
	}
	return nil
}

func (m *faultingBatches) Detach(parts [][]byte) error {
	for i, p := range parts {
		if b := m.content(p); b != nil {
			parts[i] = b
		}
	}
	return nil
}

func TestFetchNeverReadsMappedBatches(t *testing.T) {
	memory, err := syscall.Mmap(-1, 0, 1<<20, syscall.PROT_NONE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Munmap(memory)
	p := newPeer(t, Config{})
	ids := map[string][16]byte{"own": p.make("own", 1, nil), "foreign": p.make("foreign", 1, nil)}
	for _, value := range []string{"small", strings.Repeat("large", 1000), ""} {
		ask[*kmsg.ProduceResponse](p, produceTo("own", ids["own"], -1, map[int32][]byte{0: testBatch(2, value)}), 12)
	}
	stream := p.f.topics.Get("foreign").Partition(0).Stream.Load().ID
	p.b.Log().Append([]core.Append{{Stream: stream, Ack: core.AckCommit, Records: []core.Record{{Stamp: -1, Value: []byte("v")}}}})

	broker := &faultingBroker{Broker: p.b, memory: memory}
	f := New(broker, Config{Now: p.b.Now})
	defer f.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Serve(rawsys.Listener{Listener: l}, socket.Options{Name: Name, Open: f.Open, Clock: p.b.Now}).
		Shutdown(context.Background())
	for _, c := range []struct {
		topic   string
		version int16
		mapped  int32
	}{{"own", 4, 1}, {"own", 12, 1}, {"own", 3, 0}, {"foreign", 12, 1}} {
		q := fetchFrom(c.topic, ids[c.topic], 0, 0)
		q.MaxWaitMillis = 30_000
		want := ask[*kmsg.FetchResponse](p, q, c.version).Topics[0].Partitions[0].RecordBatches
		got := fetchOverTCP(t, l.Addr().String(), q).Topics[0].Partitions[0].RecordBatches
		if mapped := broker.mapped.Swap(0); len(want) == 0 || !bytes.Equal(got, want) || mapped != c.mapped {
			t.Errorf("%+v: got %d bytes in %d mapped reads, want %d bytes", c, len(got), mapped, len(want))
		}
	}
}

func fetchOverTCP(t *testing.T, address string, q *kmsg.FetchRequest) *kmsg.FetchResponse {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var header [8]byte // the size and the correlation ID
	if _, err = c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, q, 1)); err == nil {
		_, err = io.ReadFull(c, header[:])
	}
	body, r := make([]byte, max(binary.BigEndian.Uint32(header[:]), 4)-4), &kmsg.FetchResponse{Version: q.Version}
	if err == nil {
		_, err = io.ReadFull(c, body)
	}
	if err == nil && r.IsFlexible() {
		body = body[1:] // no tagged fields
	}
	if err == nil {
		err = r.ReadFrom(body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}
