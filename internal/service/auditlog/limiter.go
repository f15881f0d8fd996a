package auditlog

import (
	"maps"
	"net"
	"slices"
	"time"

	"trine/internal/front/audit"
)

// Limits of the denials that a node stores within one window.
const (
	window         = time.Minute
	maxPerHost     = 20  // individual records
	maxIndividual  = 200 // individual records of all hosts
	maxHostSummary = 100 // combined records that name a host
)

// limiter bounds the rate of denials. It combines those above the limit, so that each is still counted.
type limiter struct {
	individual int
	hosts      map[string]int
	summaries  map[summaryKey]*audit.Record
}

// summaryKey is what the requests in a combined record have in common. Only the host is chosen by clients.
type summaryKey struct {
	host, protocol, operation string
	outcome                   audit.Outcome
}

// admit reports whether a record is stored by itself. Otherwise, it has been added to a combined record.
func (l *limiter) admit(r *audit.Record) bool {
	if l.hosts == nil {
		l.hosts, l.summaries = map[string]int{}, map[summaryKey]*audit.Record{}
	}
	host, _, err := net.SplitHostPort(r.Address)
	if err != nil {
		host = r.Address
	}
	if l.individual < maxIndividual && l.hosts[host] < maxPerHost {
		l.individual++
		l.hosts[host]++
		return true
	}
	key := summaryKey{host, r.Protocol, r.Operation, r.Outcome}
	if l.summaries[key] == nil && len(l.summaries) >= maxHostSummary {
		key.host = ""
	}
	sum := l.summaries[key]
	if sum == nil {
		sum = new(*r)
		sum.Address, sum.Details = key.host, map[string]string{"first": r.Time.Format(time.RFC3339Nano)}
		l.summaries[key] = sum
	}
	sum.Time, sum.Count = r.Time, sum.Count+max(r.Count, 1)
	if sum.User != r.User || sum.Backend != r.Backend {
		sum.User, sum.Backend = "", ""
	}
	keepIfEqual(&sum.Object, r.Object)
	keepIfEqual(&sum.Reason, r.Reason)
	return false
}

// keepIfEqual clears a field in which the combined requests differ.
func keepIfEqual[T comparable](field *T, value T) {
	if *field != value {
		*field = *new(T)
	}
}

// reset begins a new window, and returns the combined records of the previous one, oldest first.
func (l *limiter) reset() []*audit.Record {
	all := slices.SortedFunc(maps.Values(l.summaries), func(a, b *audit.Record) int { return a.Time.Compare(b.Time) })
	*l = limiter{}
	return all
}
