package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// receive delivers b as a socket's reader does, in reads of at most limit bytes. It returns how many bytes were read
// directly into the frame.
func (p *peer) receive(b []byte, limit int) (direct int) {
	own := make([]byte, 64<<10)
	for len(b) > 0 {
		p.w.Lock()
		into := p.c.ReceiveBuffer()
		if size := p.state("frames").FieldByName("partial").Cap(); p.w.gathered != size {
			p.t.Errorf("the budget counts %d of the frame's %d bytes", p.w.gathered, size)
		}
		p.w.Unlock()
		offered := len(into) > 0
		if !offered {
			into = own
		}
		n := copy(into, b[:min(len(b), limit)])
		if b = b[n:]; offered {
			direct += n
		}
		if err := p.feed(into[:n]); err != nil {
			p.t.Fatal(err)
		}
	}
	return direct
}

// The batches' checksums show that the requests arrive intact.
func TestLargeRequestsAreReadDirectlyIntoTheirFrames(t *testing.T) {
	const version, requests = 9, 2
	p := newPeer(t, Config{})
	id := p.make("t", 3, nil)
	batch := testBatch(900, strings.Repeat("v", 1000))
	for _, limit := range []int{1 << 30, 16 << 10, 50_001} {
		for _, batches := range []map[int32][]byte{{0: batch}, {0: batch, 1: batch, 2: batch}} {
			q := produceTo("t", id, -1, batches)
			const firstRead = 64 << 10
			var sent []byte
			for corr := range int32(requests) {
				sent = append(sent, frame(q, version, corr)...)
			}
			if copied := len(sent) - p.receive(sent, limit); copied > requests*2*firstRead {
				t.Errorf("reads of %d bytes: %d of %d bytes were copied", limit, copied, len(sent))
			}
			for corr := range int32(requests) {
				for _, part := range decode[*kmsg.ProduceResponse](t, q, corr, p.next()).Topics[0].Partitions {
					if part.ErrorCode != 0 {
						t.Errorf("reads of %d bytes: partition %d: error code %d", limit, part.Partition, part.ErrorCode)
					}
				}
			}
		}
	}
}
