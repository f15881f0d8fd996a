package kafka

import (
	"encoding/binary"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

type askHandler = func(*core.Stream, []byte, func([]byte, error))

// startingCore calls ask as soon as New registers the handler for partition requests, before New can continue.
type startingCore struct {
	front.Broker
	ask func(askHandler)
}

func (c *startingCore) OnAsk(prefix string, answer askHandler) {
	if prefix == topics.StreamPrefix {
		c.ask(answer)
	}
}

// TestStartingNodeDoesNotReportExistingTopicAsUnknown sends a transaction marker to a node that is still starting.
// A coordinator never retries a marker for an unknown topic, so that response would commit part of a transaction.
func TestStartingNodeDoesNotReportExistingTopicAsUnknown(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 1, nil)
	q := kmsg.NewPtrWriteTxnMarkersRequest()
	q.Version = q.MaxVersion()
	q.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: 7, ProducerEpoch: 1, Committed: true,
		TransactionVersion: 2, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}}}}
	header := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, uint16(q.Key())), uint16(q.Version))
	stream := p.b.Streams().Lookup(topics.StreamName("t", 0))

	var body []byte
	var err error
	starting := &startingCore{Broker: p.b, ask: func(answer askHandler) {
		body, err = front.Await(t.Context(), func(done func([]byte, error)) {
			p.b.Cluster().Sync(func(error) { answer(stream, q.AppendTo(header), done) }) // runs on the loop
		})
	}}
	f := New(starting, Config{Now: p.b.Now, Log: slog.New(slog.DiscardHandler)})
	defer f.Close()
	if err != nil {
		t.Fatal(err)
	}
	a := q.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	if err := a.ReadFrom(body); err != nil {
		t.Fatal(err)
	}
	if code := a.Markers[0].Topics[0].Partitions[0].ErrorCode; code != errcode.None {
		t.Errorf("marker for an existing topic: error code %d, want none", code)
	}
}
