package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
	"trine/internal/service/tier"
)

const (
	floodRecordBytes = 64 << 10
	floodWindow      = 4
	floodObjectBytes = 1 << 20
	floodLocalBytes  = 4 << 20
)

// flood is a producer that writes as fast as its appends are acknowledged, up to a total.
type flood struct {
	*tierStory
	ack     core.Ack
	left    int64 // bytes
	value   []byte
	sent    []core.Time // of the appends in flight
	longest core.Time   // wait for an acknowledgment
	acked   int64       // bytes
	peak    int64       // bytes on one disk
}

func startFlood(t *testing.T, p core.Policy, settings core.Tiering, adjust ...func(*World)) *flood {
	s := startTierStory(t, p.Copies, p, core.Keep{Tier: settings}, append(adjust, func(w *World) {
		w.tiny, w.opt.TailBytes, w.tiering.options.ObjectBytes, w.tiering.options.BlockBytes = false, 256<<10, floodObjectBytes, 1<<20
	})...)
	return &flood{tierStory: s, value: make([]byte, floodRecordBytes)}
}

func (f *flood) Appended(_ uint64, _ core.Appended, err error) {
	if err != nil {
		f.Errorf("an append has failed: %v", err)
	}
	f.longest, f.sent, f.acked = max(f.longest, f.w.now-f.sent[0]), f.sent[1:], f.acked+floodRecordBytes
}

// run writes for the given time, or until so many bytes are acknowledged. It returns the bytes.
func (f *flood) run(d core.Time, bytes int64) int64 {
	before := f.acked
	f.left = bytes
	for end := f.w.now + d; f.w.now < end && f.acked < before+bytes; f.w.Run(10 * core.Millisecond) {
		for ; len(f.sent) < floodWindow && f.left > 0; f.left -= floodRecordBytes {
			f.sent = append(f.sent, f.w.now)
			f.w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: f.id, Ack: f.ack, To: f, Records: []core.Record{{Stamp: -1, Value: f.value}}}}})
		}
		for _, n := range f.w.Nodes {
			f.peak = max(f.peak, n.j.Bytes(f.id))
			n.tended(n.j.Clean(n.now().Wall, 0))
		}
	}
	return f.acked - before
}

func (f *flood) throttled() bool {
	return slices.ContainsFunc(f.leader().tier.Status().Problems, func(p tier.Problem) bool { return p.ThrottledMs > 0 })
}

func (f *flood) backlog() int64 {
	var end core.Offset
	if m := f.manifest(); m != nil {
		end = m.End
	}
	return f.acked - int64(end)*floodRecordBytes
}

func TestSlowUploadsKeepTheDisksWithinTwiceTheLocalLimit(t *testing.T) {
	t.Parallel()
	single := core.Single(core.FlushLazy)
	for name, c := range map[string]struct {
		policy  core.Policy
		ack     core.Ack
		latency core.Time // of each request to the bucket
		rate    int64
	}{
		"replicated":     {policy: core.Majority(3), latency: 2 * core.Second},
		"very slow":      {policy: single, latency: 9 * core.Second},
		"unacknowledged": {policy: single, ack: core.AckNone, latency: 2 * core.Second},
		"upload rate":    {policy: single, latency: core.Millisecond, rate: 500_000},
	} {
		t.Run(name, func(t *testing.T) {
			f := startFlood(t, c.policy, core.Tiering{Upload: true, LocalBytes: floodLocalBytes}, func(w *World) {
				w.tiering.latency, w.tiering.options.UploadRate = c.latency, c.rate
			})
			f.ack = c.ack
			const total = 3 * floodLocalBytes
			if f.run(5*core.Minute, total) < total || f.peak > 2*floodLocalBytes || f.longest > 9*core.Second || !f.throttled() {
				t.Errorf("wrote %d bytes, peak %d, longest wait %v, status %+v", f.acked, f.peak, f.longest, f.leader().tier.Status())
			}
			f.await("the end of the report", func() bool { return !f.throttled() })
		})
	}
}

func TestOutageThrottlesNoProducerAndItsBacklogShrinks(t *testing.T) {
	t.Parallel()
	f := startFlood(t, core.Single(core.FlushLazy), core.Tiering{Upload: true, LocalBytes: floodLocalBytes})
	f.bucket.latency = core.Second
	f.run(core.Minute, 2*floodObjectBytes)
	f.bucket.failing = 100
	f.await("the outage", func() bool { return f.leader().tier.Status().Error != "" })
	const backlog = 3 * floodLocalBytes
	if got := f.run(2*core.Second, backlog); got < backlog || f.throttled() {
		t.Fatalf("wrote %d bytes during the outage", got)
	}
	f.bucket.failing = 0
	f.await("the bucket", func() bool { return f.backlog() < backlog })
	for before := f.backlog(); before > floodLocalBytes+2*floodObjectBytes; before = f.backlog() {
		if got := f.run(8*core.Second, backlog); got < floodObjectBytes || f.backlog() >= before {
			t.Fatalf("wrote %d bytes, and the backlog went from %d to %d", got, before, f.backlog())
		}
	}
}

func TestExistingRecordsThrottleNoProducerThatUploadsKeepUpWith(t *testing.T) {
	t.Parallel()
	f := startFlood(t, core.Single(core.FlushLazy), core.Tiering{})
	f.bucket.latency = core.Second
	f.run(core.Minute, 3*floodLocalBytes)
	f.alter(core.Keep{Tier: core.Tiering{Upload: true, LocalBytes: floodLocalBytes}})
	f.w.Run(core.Second)
	for f.longest = 0; f.backlog() > floodLocalBytes; f.w.Run(core.Second) {
		if f.run(core.Minute, floodObjectBytes/4); f.longest > 100*core.Millisecond {
			t.Fatalf("an append took %v with a backlog of %d bytes", f.longest, f.backlog())
		}
	}
}

func TestOpenTransactionThrottlesNoProducer(t *testing.T) {
	t.Parallel()
	f := startFlood(t, core.Single(core.FlushLazy), core.Tiering{Upload: true, LocalBytes: floodLocalBytes})
	open := batch(t, "open")
	record.SetProducer(open, 1, 0, 0, true)
	f.leader().Ask(&request.Append{Appends: []core.Append{{Stream: f.id, Batch: open, Here: true, Txn: &core.TxnAppend{Begin: true, Marker: -1}}}})
	if got := f.run(2*core.Second, 2*floodLocalBytes); got < 2*floodLocalBytes {
		t.Errorf("wrote %d bytes", got)
	}
}

func TestLocalRetentionTimeLimitsTheBacklog(t *testing.T) {
	t.Parallel()
	const localTime = 10 * core.Second // five uploads
	f := startFlood(t, core.Single(core.FlushLazy), core.Tiering{Upload: true, LocalMs: int64(localTime / core.Millisecond)})
	f.bucket.latency = 2 * core.Second
	for range 20 { // twice the rate of the uploads
		began := f.w.now
		f.run(core.Minute, floodObjectBytes)
		f.w.Run(max(began+core.Second-f.w.now, 0))
	}
	stopped := f.w.now
	if f.await("the uploads", func() bool { return f.backlog() < floodObjectBytes }); f.w.now-stopped > localTime*3/2 {
		t.Errorf("the backlog took %v to upload", f.w.now-stopped)
	}
}
