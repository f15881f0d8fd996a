package migration

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/producers"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	fetchWait = 500 * time.Millisecond
	// fetchBytesMax limits a response. One partition may fill it, because the connection is idle for a round trip after
	// each fetch. The broker moves a partition that has returned records to the end of the fetch session.
	fetchBytesMax = 8 << 20
	// After a response that is smaller than lingerBytes, the next fetch starts fetchLinger after the previous one.
	// Most of the cost of a fetch does not depend on its size.
	fetchLinger = 50 * time.Millisecond
	lingerBytes = 1 << 20
	// stallTime is how long a fetcher waits for its previous writes before it continues with the other partitions.
	stallTime = time.Second
)

// fetcher copies the partitions that one broker of the source leads. It uses a fetch session, so a request contains
// only the partitions that have changed.
type fetcher struct {
	r      *runner
	broker int32
	wake   chan struct{}

	partitions map[topicPartition]*partition // protected by the runner's mutex

	sessionID, sessionEpoch int32
	session                 map[topicPartition]fetchPosition // what the broker knows
	previous                *writeGroup
}

type fetchPosition struct {
	from                   core.Offset
	lastEpoch, leaderEpoch int32
}

func (p *partition) fetchPosition() fetchPosition {
	return fetchPosition{p.cursor.from, p.cursor.lastEpoch, p.leaderEpoch}
}

func (f *fetcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		q := f.nextRequest()
		if q == nil {
			waitFor(ctx, f.wake, fetchWait)
			continue
		}
		began := uptime.Now()
		response, err := f.r.source.Broker(int(f.broker)).Request(ctx, q)
		if err == nil {
			err = f.handle(ctx, response.(*kmsg.FetchResponse), began)
		}
		if err != nil {
			f.fail(err)
		}
	}
}

// nextRequest returns nil if there is nothing to fetch.
func (f *fetcher) nextRequest() *kmsg.FetchRequest {
	if f.sessionEpoch == 0 {
		clear(f.session)
	}
	changed, forgotten := map[string][]kmsg.FetchRequestTopicPartition{}, map[string][]int32{}
	paused := f.r.store.paused(f.r.link.Name)
	f.r.mu.Lock()
	for tp := range f.session {
		if p := f.partitions[tp]; p == nil || !p.fetchable() || paused {
			forgotten[tp.topic] = append(forgotten[tp.topic], tp.index)
			delete(f.session, tp)
		}
	}
	for tp, p := range f.partitions {
		at := p.fetchPosition()
		if known, ok := f.session[tp]; paused || !p.fetchable() || ok && known == at {
			continue
		}
		f.session[tp] = at
		changed[tp.topic] = append(changed[tp.topic], kmsg.FetchRequestTopicPartition{Partition: tp.index,
			FetchOffset: int64(at.from), CurrentLeaderEpoch: at.leaderEpoch, LastFetchedEpoch: at.lastEpoch,
			LogStartOffset: -1, PartitionMaxBytes: fetchBytesMax, HighWatermark: 1<<63 - 1})
	}
	f.r.mu.Unlock()
	if len(f.session) == 0 {
		f.sessionEpoch = 0
		return nil
	}
	q := kmsg.NewPtrFetchRequest()
	q.ReplicaID, q.MinBytes, q.MaxBytes, q.MaxWaitMillis = -1, 1, fetchBytesMax, int32(fetchWait.Milliseconds())
	q.SessionID, q.SessionEpoch = f.sessionID, f.sessionEpoch
	for topic, partitions := range changed {
		q.Topics = append(q.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: partitions})
	}
	for topic, partitions := range forgotten {
		q.ForgottenTopics = append(q.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: topic, Partitions: partitions})
	}
	return q
}

// fail parks all partitions. The refresh also finds out whether a topic was recreated in the meantime.
func (f *fetcher) fail(err error) {
	f.sessionEpoch = 0
	problem := f.r.source.explain("fetch", err).Error()
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	for _, p := range f.partitions {
		p.park(problem)
		f.r.retrySoon(p)
	}
}

// handle stores a response, and returns when the next fetch may start.
func (f *fetcher) handle(ctx context.Context, response *kmsg.FetchResponse, began time.Time) error {
	switch code := response.ErrorCode; {
	case f.sessionEpoch != 0 && (code == errcode.FetchSessionIDNotFound || code == errcode.InvalidFetchSessionEpoch):
		f.sessionID, f.sessionEpoch = 0, 0
		return nil
	case code != errcode.None:
		f.sessionID = 0
		return kerr.ErrorForCode(code)
	case response.SessionID == 0: // the broker's cache is full, or it is too old
		f.sessionID, f.sessionEpoch = 0, 0
	default:
		f.sessionID, f.sessionEpoch = response.SessionID, max(f.sessionEpoch+1, 1)
	}
	size := 0
	for _, t := range response.Topics {
		for i := range t.Partitions {
			size += len(t.Partitions[i].RecordBatches)
		}
	}
	if err := f.store(ctx, response, size); err != nil {
		return err
	}
	if wait := fetchLinger - uptime.Since(began); wait > 0 && size < lingerBytes {
		_ = ctxtime.Sleep(ctx, wait)
	}
	return nil
}

func (f *fetcher) store(ctx context.Context, response *kmsg.FetchResponse, size int) error {
	if len(response.Topics) == 0 {
		return nil
	}
	if f.previous != nil {
		waitFor(ctx, f.previous.done, stallTime)
	}
	release, err := f.r.Links.Acquire(ctx, size)
	if err != nil {
		return err
	}
	f.previous = newWriteGroup(release)
	var appends []core.Append
	for _, t := range response.Topics {
		for i := range t.Partitions {
			fetched := &t.Partitions[i]
			if w := f.begin(topicPartition{t.Topic, fetched.Partition}, fetched); w != nil {
				appends = append(appends, f.commit(w, w.addRecords(fetched.RecordBatches, size, f.r.Core.Cluster().Now().Wall))...)
			}
		}
	}
	if len(appends) > 0 {
		f.r.Core.Log().Append(appends)
	}
	f.previous.finishOne()
	if err := f.r.Links.Throttle(ctx, size); err != nil {
		return err
	}
	return f.r.Links.Throttle(ctx, 0) // the next fetch must also wait for this one's bytes
}

// begin handles the status of a fetched partition, and returns a write for its records, or nil.
func (f *fetcher) begin(tp topicPartition, fetched *kmsg.FetchResponseTopicPartition) *write {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	p := f.partitions[tp]
	if asked, ok := f.session[tp]; !ok || p == nil || !p.positioned || asked != p.fetchPosition() {
		return nil
	}
	switch err := kerr.TypedErrorForCode(fetched.ErrorCode); {
	case fetched.ErrorCode == errcode.OffsetOutOfRange:
		p.outOfRange = true
	case err != nil && !err.Retriable:
		p.park(f.r.source.explain("read the topic", err).Error())
		return nil
	case err != nil:
		p.park(f.r.source.explain("fetch", err).Error())
	case fetched.DivergingEpoch.EndOffset >= 0:
		f.r.diverged(p, core.Offset(fetched.DivergingEpoch.EndOffset))
	default:
		p.problem = ""
		p.sourceStart, p.sourceEnd = core.Offset(fetched.LogStartOffset), core.Offset(fetched.HighWatermark)
		if p.copied >= p.sourceEnd {
			p.behindSince, p.reachedEnd = time.Time{}, true
		} else if p.behindSince.IsZero() {
			p.behindSince = uptime.Now()
		}
		return &write{r: f.r, p: p, group: f.previous, before: p.cursor, after: p.cursor, sourceEnd: p.sourceEnd,
			nextProducer: producers.NextID(f.r.Core.Cluster())}
	}
	f.r.retrySoon(p)
	return nil
}

// commit advances the partition's cursor, and returns the appends that the caller must make. err is the reason why the
// write does not contain all fetched records.
func (f *fetcher) commit(w *write, err error) []core.Append {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	p := w.p
	if !p.positioned || p.cursor != w.before {
		return nil
	}
	if err != nil {
		p.park(fmt.Sprintf("failed to copy the records at offset %d: %v", w.after.from, err))
	}
	if len(w.appends) == 0 {
		return nil
	}
	p.cursor = w.after
	p.writes++
	if w.direct > 0 { // an old batch does not show that its producer is still running
		age := front.Time(f.r.Core.Cluster()).Sub(time.UnixMilli(int64(w.direct)))
		p.directAt = uptime.Now().Add(-max(age, 0))
	}
	w.group.open.Add(1)
	appends := w.appends
	w.appends = nil
	appends[len(appends)-1].To = w
	return appends
}
