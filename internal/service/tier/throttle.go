package tier

import (
	"math"

	"trine/internal/core"
)

// The disks cannot release records that are not uploaded. This backlog therefore has a ceiling, above which the leader
// accepts writes at half the rate of the uploads. Producers are not slowed if that cannot help: while the bucket fails,
// or while an open transaction blocks the uploads.

const (
	// assumedUploadTime is the duration of an upload until one has been measured.
	assumedUploadTime = 10 * core.Second
	// backlogAgeMin is the least local retention time from which a ceiling is derived.
	backlogAgeMin = 10 * core.Second

	// The longest delays of an acknowledgment are below the default timeouts of the clients: 3 s for RocketMQ, and at
	// least 10 s for the others.
	delayMax      = 8 * core.Second
	shortDelayMax = 2 * core.Second

	// reportedThrottle is how long producers must be slowed to count as a problem, and how long a pause ends it.
	reportedThrottle = 5 * core.Second
)

type throttleState struct {
	ceiling      int64     // of the backlog, in bytes; 0: there is none
	waitingSince core.Time // since when a full object has been waiting for its upload, or 0

	// The recent uploads of a backlog had these sizes and durations, including their waits. Older ones count less.
	bytes, duration float64

	sent          core.WriteLimit
	sentCommitted core.Offset

	slowedSince, slowedLast core.Time // 0 unless acknowledgments were delayed recently
}

// uploaded records a successful upload.
func (t *throttleState) uploaded(bytes int64, now core.Time) {
	if t.waitingSince != 0 {
		t.bytes, t.duration = t.bytes/2+float64(bytes), t.duration/2+float64(max(now-t.waitingSince, 1))
	}
	t.waitingSince, t.ceiling = 0, max(t.ceiling-bytes/2, 0)
}

// backlogMax returns the largest backlog that fits the local retention, or 0 if any does.
func (t *throttleState) backlogMax(settings core.Tiering, objectBytes int64, now core.Time) int64 {
	const unlimited = math.MaxInt64 / 4
	most := float64(unlimited)
	if settings.LocalBytes > 0 {
		most = min(most, float64(settings.LocalBytes))
	}
	switch age := max(float64(settings.LocalMs)*float64(core.Millisecond), float64(backlogAgeMin)); {
	case settings.LocalMs == 0:
	case t.duration > 0: // what can be uploaded before its local retention ends
		most = min(most, t.bytes/t.duration*age)
	case t.waitingSince != 0 && float64(now-t.waitingSince) > age:
		most = 0
	}
	if most >= unlimited {
		return 0
	}
	return max(int64(most), 2*max(objectBytes, objectBytesMin)) // one object fills while another is uploaded
}

// rate returns the bytes per second that producers may write above the ceiling. That is half an object in the expected
// time of an upload. Afterward the rate falls so quickly that even an endless upload admits only another half.
func (t *throttleState) rate(objectBytes int64, now, pollInterval core.Time) int64 {
	expected := float64(assumedUploadTime)
	if t.duration > 0 {
		expected = max(float64(objectBytes)/t.bytes*t.duration, float64(pollInterval))
	}
	rate := float64(objectBytes) / 2 / expected * float64(core.Second)
	if late := float64(now-t.waitingSince) / expected; t.waitingSince != 0 && late > 1 {
		rate /= late * late
	}
	return int64(rate)
}

// writeLimit updates a stream's ceiling, and returns the limit that follows from it.
func (k *keeper) writeLimit(st *stream) core.WriteLimit {
	t, now, settings := &st.throttle, k.now(), k.settings(st)
	backlog, objectBytes := st.PendingBytes, k.objectBytes(&st.Stream.Keep)
	working := settings.Upload && st.Stream.Role == core.RoleOwn && k.bucket.err == nil && st.jobs[uploadJob].failures < reportedFailures
	blocked := st.NextUpload() >= st.Stable && st.Stable < st.Committed
	if !working || blocked || backlog < objectBytes {
		t.waitingSince = 0
	} else if t.waitingSince == 0 {
		t.waitingSince = now
	}
	most := t.backlogMax(settings, objectBytes, now)
	switch {
	case !working || most == 0 || blocked && backlog >= most:
		t.ceiling = 0
		return core.WriteLimit{Stream: st.id}
	case t.ceiling == 0 && backlog > most+objectBytes:
		// An outage, a transaction or the time before tiering has left this backlog. The ceiling begins above it, and
		// falls by half of each upload.
		t.ceiling = backlog + objectBytes
	default:
		t.ceiling = max(most, min(t.ceiling, backlog+objectBytes))
	}
	l := core.WriteLimit{Stream: st.id, Burst: t.ceiling - backlog, Rate: t.rate(objectBytes, now, core.Time(k.opt.PollInterval)),
		DelayMax: delayMax}
	if k.opt.ShortTimeouts != nil && k.opt.ShortTimeouts(st.Stream) {
		l.DelayMax = shortDelayMax
	}
	return l
}

// limitWrites sends a stream's current limit to the core. Call it whenever the stream has new figures.
func (k *keeper) limitWrites(st *stream) {
	t, l := &st.throttle, k.writeLimit(st)
	if l.DelayMax == 0 || k.now()-t.slowedLast > reportedThrottle {
		t.slowedSince = 0
	}
	unchanged := l == t.sent || l.DelayMax == 0 && t.sent.DelayMax == 0
	if st.gone || unchanged && (l.DelayMax == 0 || st.Committed == t.sentCommitted && l.Burst > 0) {
		return
	}
	t.sent, t.sentCommitted = l, st.Committed
	k.node.LimitWrites(l, func(delayed bool) {
		if !delayed {
			return
		}
		k.after(0, func() {
			if t.slowedLast = k.now(); t.slowedSince == 0 {
				t.slowedSince = t.slowedLast
			}
		})
	})
}
