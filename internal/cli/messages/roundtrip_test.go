package messages

import (
	"bytes"
	"io"
	"math"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/service/bulk"
)

// simulatedLink is a node behind a link. It runs in the virtual time of synctest.
type simulatedLink struct {
	roundTrip      time.Duration
	bytesPerSecond int

	batch          bulk.Batch
	total, largest int // bytes of batches
}

var testMessage = bulk.Message{Partition: -1, Body: make([]byte, 16<<10)}

func (l *simulatedLink) RoundTrip(r *http.Request) (*http.Response, error) {
	size, response := int(r.ContentLength), bytes.NewBufferString("{}")
	if r.URL.Path == "/api/trine/v1/bulk/fetch" {
		b := &l.batch
		b.Reset()
		for b.BytesMax, _ = strconv.Atoi(r.URL.Query().Get("bytes")); !b.Full(); {
			b.Add(&testMessage)
		}
		size = len(b.Data)
		response.Reset()
		if err := bulk.WriteFrame(response, bulk.Fetched{}, b.Data); err != nil {
			return nil, err
		}
	}
	l.total, l.largest = l.total+size, max(l.largest, size)
	time.Sleep(l.roundTrip + time.Duration(size)*time.Second/time.Duration(l.bytesPerSecond))
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(response)}, nil
}

func produceAll(t *testing.T, s *session, transferBytes int) {
	p := newProducer(s, &input{}, false)
	go func() {
		for i := range transferBytes / testMessage.Size() {
			p.add(&testMessage, i+1)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.finished = true
		p.changed.Broadcast()
	}()
	for b := p.swap(t.Context(), new(numberedBatch)); b.Count > 0; b = p.swap(t.Context(), b) {
		if err := p.send(t.Context(), t.Context(), b); err != nil {
			t.Error(err)
		}
	}
}

func fetchAll(t *testing.T, s *session, transferBytes int) {
	r := &logReader{consumer: &consumer{session: *s, count: math.MaxInt, interrupted: t.Context()}}
	for received := 0; received < transferBytes; {
		_, messages, err := r.fetch(nil)
		if err != nil {
			t.Fatal(err)
		}
		received += len(messages) * testMessage.Size()
	}
}

func TestBatchesGrowUntilTheyFillTheLink(t *testing.T) {
	for _, c := range []struct {
		name       string
		link       simulatedLink
		bytes      int
		percentMin int
		largestMax int
	}{
		{"long", simulatedLink{roundTrip: 60 * time.Millisecond, bytesPerSecond: 25e6}, 80 << 20, 70, bulk.LargeBatchBytes},
		{"short", simulatedLink{roundTrip: time.Millisecond, bytesPerSecond: 125e6}, 6 << 20, 80, bulk.BatchBytes},
		{"slow", simulatedLink{roundTrip: 60 * time.Millisecond, bytesPerSecond: 1e6}, 6 << 20, 85, bulk.BatchBytes},
	} {
		for command, transfer := range map[string]func(*testing.T, *session, int){"produce": produceAll, "consume": fetchAll} {
			synctest.Test(t, func(t *testing.T) {
				link, began := c.link, time.Now()
				s := &session{node: "127.0.0.1:1", target: bulk.Target{Kind: bulk.Topic, BytesMax: 100 << 20}}
				s.At, s.HTTP.Transport = s.node, &link
				transfer(t, s, c.bytes)
				percent := int(100 * float64(link.total) / float64(link.bytesPerSecond) / time.Since(began).Seconds())
				t.Logf("%s used %d%% of a %s link", command, percent, c.name)
				if percent < c.percentMin || link.largest > c.largestMax+testMessage.Size() {
					t.Errorf("%s on a %s link: used %d%% with batches of up to %d bytes, want at least %d%% with at most %d",
						command, c.name, percent, link.largest, c.percentMin, c.largestMax)
				}
			})
		}
	}
}
