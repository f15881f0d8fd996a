package tier

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"trine/internal/core"
)

const (
	// reportedFailures is how often a job must fail in a row to count as a problem. A failover causes fewer.
	reportedFailures = 3
	// reportedDelay is how long an upload must be overdue to count as a problem.
	reportedDelay = core.Minute
	// problemsMax limits Status.Problems.
	problemsMax = 100
	// reportedDownload is how long readers must wait for a download to count its object as unreadable.
	reportedDownload = 2 * readWait
)

// Status describes tiered storage on one node. It contains no credentials.
type Status struct {
	URL string `json:"url,omitempty"` // empty if the node has no bucket

	// Error says why the bucket is unavailable, and FailingMs for how long it has been.
	Error     string `json:"error,omitempty"`
	FailingMs int64  `json:"failing_ms,omitempty"`

	// UploadDelayMs is the longest time for which an upload of this node has been due.
	UploadDelayMs int64 `json:"upload_delay_ms,omitempty"`

	Problems []Problem `json:"problems,omitempty"` // of the streams that this node leads, the longest delay first
	Damage   []Damage  `json:"damage,omitempty"`   // objects that are missing or corrupt

	// Unreadable lists the objects whose downloads fail for other reasons, although the bucket is available.
	Unreadable []Damage `json:"unreadable,omitempty"`

	Uploads   Totals `json:"uploads"`
	Fetches   Totals `json:"fetches"`
	Deletions Totals `json:"deletions"`
}

// Problem describes a stream whose uploads are overdue or slow its producers, or whose uploads, releases or deletions
// keep failing.
type Problem struct {
	Stream        core.StreamID `json:"stream"`
	Name          string        `json:"name"`
	UploadDelayMs int64         `json:"upload_delay_ms,omitempty"`
	ThrottledMs   int64         `json:"throttled_ms,omitempty"` // for how long its producers have been slowed
	Error         string        `json:"error,omitempty"`

	// OpenTransaction is the first offset of the transaction that uploads are waiting for, or nil.
	OpenTransaction *core.Offset `json:"open_transaction,omitempty"`
}

// Damage describes an object that cannot be read. Reads of its offsets fail, unless a disk still has them.
type Damage struct {
	Stream core.StreamID `json:"stream"`
	First  core.Offset   `json:"first_offset"`
	Last   core.Offset   `json:"last_offset"`
	Key    string        `json:"key"` // relative to Status.URL
	Reason string        `json:"reason"`
}

// Totals counts requests of one kind since the node started. Amount is in bytes, or in objects for deletions.
type Totals struct {
	Requests int64 `json:"requests"`
	Errors   int64 `json:"errors"`
	Amount   int64 `json:"amount"`
}

type counters struct{ upload, fetch, delete counter }

type counter struct{ requests, errors, amount atomic.Int64 }

func (c *counter) add(amount int64, err error) {
	if c.requests.Add(1); err != nil {
		c.errors.Add(1)
	} else {
		c.amount.Add(amount)
	}
}

func (c *counter) totals() Totals { return Totals{c.requests.Load(), c.errors.Load(), c.amount.Load()} }

// Status returns the current state. It does not wait for the bucket or the event loops.
func (s *Service) Status() Status {
	if s.opt.Store == nil {
		return Status{}
	}
	c := &s.counters
	out := Status{URL: s.opt.Store.String(), Uploads: c.upload.totals(), Fetches: c.fetch.totals(), Deletions: c.delete.totals()}
	k, now, slow := &s.keeper, s.now(), s.cache.slowDownloads()
	k.mu.Lock()
	defer k.mu.Unlock()
	if b := &k.bucket; b.err != nil {
		out.Error, out.FailingMs = b.err.Error(), milliseconds(now-b.failingSince)
	} else if b.probing != 0 && now-b.probing >= slowDownload {
		out.Error, out.FailingMs = errSlow.Error(), milliseconds(now-b.probing)
	}
	if k.readDamageRecord(); k.bucket.err == nil { // otherwise the objects may be intact in the right bucket
		out.addObjects(append(s.damage.snapshot(), slow...))
	}
	for _, st := range k.streams {
		p := st.problem(now)
		out.UploadDelayMs = max(out.UploadDelayMs, p.UploadDelayMs)
		if p.Error != "" || p.ThrottledMs > 0 || p.UploadDelayMs >= milliseconds(reportedDelay) {
			out.Problems = append(out.Problems, p)
		}
	}
	slices.SortFunc(out.Problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(b.UploadDelayMs, a.UploadDelayMs), cmp.Compare(a.Stream, b.Stream))
	})
	out.Problems = out.Problems[:min(len(out.Problems), problemsMax)]
	return out
}

// addObjects sets Damage and Unreadable. It uses the first confirmed entry of each object.
func (s *Status) addObjects(all []damaged) {
	seen := map[uint64]bool{}
	for _, d := range all {
		if !d.confirmed || seen[d.at.object.ID] {
			continue
		}
		seen[d.at.object.ID] = true
		if out := (Damage{d.at.stream, d.at.object.Base, d.at.object.Next - 1, d.at.key(), d.reason}); d.lost {
			s.Damage = append(s.Damage, out)
		} else {
			s.Unreadable = append(s.Unreadable, out)
		}
	}
}

// slowDownloads returns the objects for which readers have been waiting too long, although no download has failed.
func (c *cache) slowDownloads() (slow []damaged) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	for e := c.order.Front(); e != nil && len(slow) < damageMax; e = e.Next() {
		if p := e.Value.(*piece); p.loading && !p.ahead && now-p.changed >= reportedDownload {
			reason := fmt.Sprintf("a download of %d bytes has not finished after %d s", p.size, (now-p.changed)/core.Second)
			slow = append(slow, damaged{at: p.at, reason: reason, confirmed: true})
		}
	}
	return slow
}

func (st *stream) problem(now core.Time) Problem {
	p := Problem{Stream: st.id, Name: st.Stream.Name}
	if since := st.upload.dueSince; since != 0 && st.Stream.Role != core.RoleFenced {
		if p.UploadDelayMs = milliseconds(now - since); st.NextUpload() >= st.Stable {
			p.OpenTransaction = new(st.Stable)
		}
	}
	if t := &st.throttle; t.slowedSince != 0 && t.slowedLast-t.slowedSince >= reportedThrottle {
		p.ThrottledMs = milliseconds(now - t.slowedSince)
	}
	for i := range st.jobs {
		if j := &st.jobs[i]; j.failures >= reportedFailures && p.Error == "" {
			p.Error = j.err.Error()
		}
	}
	return p
}

func milliseconds(d core.Time) int64 { return int64(d / core.Millisecond) }
