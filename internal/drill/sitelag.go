package drill

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sort"
	"strings"
	"time"

	"trine/internal/admin/health"
)

// sampleInterval is the resolution of the measured lag, which is therefore an upper bound.
const sampleInterval = 200 * time.Millisecond

// Lag is the time from a message's acknowledgment until the standby has stored it.
type Lag struct {
	Messages int           `json:"messages"`
	Median   time.Duration `json:"p50_ns"`
	P99      time.Duration `json:"p99_ns"`
	Max      time.Duration `json:"max_ns"`

	Samples   int           `json:"samples"`
	StatusP99 time.Duration `json:"status_p99_ns"` // of the lag that the standby reported
	// Understated counts the samples in which a site reported less lag or backlog than the standby's logs showed.
	Understated int `json:"status_understated"`
}

// lagSample is the status of the link, and the ends of the standby's logs immediately afterward.
type lagSample struct {
	asked        time.Duration // before the status was requested
	copiedBefore time.Duration // the later claim of the two sites
	reported     time.Duration // the lag according to the standby
	backlog      int64         // according to the primary; -1 if unknown

	at   time.Duration    // after the ends were read
	ends map[string]int64 // by Send.part
}

// sampleLag samples for a given duration, and then until the standby claims to have the messages of that period.
func (s *Sites) sampleLag(ctx context.Context, l *SiteLoad, duration time.Duration) (samples []lagSample, err error) {
	var streams []health.Stream
	if err := s.standby.call(ctx, 1, "GET", "/api/trine/v1/streams", nil, nil, &streams); err != nil {
		return nil, err
	}
	parts := map[uint64]string{}
	for _, stream := range streams {
		if at := strings.Index(stream.Name, sitePrefix); at >= 0 {
			parts[uint64(stream.ID)] = stream.Name[at:]
		}
	}
	for end := l.now() + duration; l.now() < end+siteStepMax; {
		sample, err := s.sample(ctx, l, parts)
		if err != nil {
			return nil, fmt.Errorf("measure the lag: %w", err)
		}
		if samples = append(samples, sample); sample.copiedBefore > end {
			return samples, nil
		}
		sleep(ctx, sample.asked+sampleInterval-l.now())
	}
	return nil, fmt.Errorf("the standby did not catch up within %v", siteStepMax)
}

func (s *Sites) sample(ctx context.Context, l *SiteLoad, parts map[uint64]string) (lagSample, error) {
	sample := lagSample{asked: l.now(), ends: make(map[string]int64, len(parts))}
	standby, standbyErr := s.standby.linkStatus(ctx)
	primary, primaryErr := s.primary.linkStatus(ctx)
	if err := errors.Join(standbyErr, primaryErr); err != nil {
		return sample, err
	}
	sample.copiedBefore = max(standby.copiedBefore().Sub(l.start), primary.copiedBefore().Sub(l.start))
	sample.reported, sample.backlog = time.Duration(standby.LagMs)*time.Millisecond, primary.Backlog
	for _, n := range firstNodes(s.o.Nodes) {
		var replicas []struct {
			ID    uint64
			Local health.Ends
		}
		if err := s.standby.call(ctx, n, "GET", "/api/trine/v1/streams", url.Values{"brief": {"1"}}, nil, &replicas); err != nil {
			return sample, err
		}
		for _, r := range replicas {
			if part, ours := parts[r.ID]; ours {
				sample.ends[part] = max(sample.ends[part], int64(r.Local.Committed))
			}
		}
	}
	sample.at = l.now()
	return sample, nil
}

// measureLag compares samples with the messages that were acknowledged while they were taken. The backlog is compared
// only with the messages in logs, because it omits those that were consumed from a queue.
func measureLag(samples []lagSample, logs, queues []Send) Lag {
	first, last := samples[0], samples[len(samples)-1]
	var lags, reported []time.Duration
	understated, backlog := make([]bool, len(samples)), make([]int64, len(samples))
	for i, m := range slices.Concat(logs, queues) {
		if m.Outcome != Acked || m.At < first.asked || m.At > last.copiedBefore {
			continue
		}
		found := sort.Search(len(samples), func(i int) bool { return samples[i].ends[m.part] > m.offset })
		lags = append(lags, max(samples[min(found, len(samples)-1)].at-m.At, 0))
		for missing := found - 1; missing >= 0 && samples[missing].at > m.At; missing-- {
			understated[missing] = understated[missing] || m.At < samples[missing].copiedBefore
			if i < len(logs) && m.At < samples[missing].asked {
				backlog[missing]++
			}
		}
	}
	lag := Lag{Messages: len(lags), Samples: len(samples), P99: percentile99(lags)}
	lag.Median, lag.Max = middle(lags)
	for i, sample := range samples {
		reported = append(reported, sample.reported)
		if understated[i] || sample.backlog >= 0 && sample.backlog < backlog[i] {
			lag.Understated++
		}
	}
	lag.StatusP99 = percentile99(reported)
	return lag
}

// confirmedPrefixes returns each publisher's messages up to its first unconfirmed one. Only their offsets are certain.
func confirmedPrefixes(sends []Send) (certain []Send) {
	failed := map[int]bool{}
	for _, m := range sends {
		if failed[m.Producer] = failed[m.Producer] || m.Outcome != Acked; !failed[m.Producer] {
			certain = append(certain, m)
		}
	}
	return certain
}

func percentile99(all []time.Duration) time.Duration {
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[(len(all)*99+99)/100-1]
}
