package auditlog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/front/audit"
	"trine/internal/service/auth"
)

// Query selects records. Empty fields match every record.
type Query struct {
	Since, Until time.Time // both inclusive
	User         string    // NAME for the users of all backends, or BACKEND:NAME
	Protocol     string
	Operation    string // separated by commas; each is an operation such as queue.delete, or a kind such as queue
	Outcome      audit.Outcome
	Text         string // occurs in any field, regardless of case
	All          bool   // includes routine records; so do User, Protocol and Text
	Max          int    // the number of records that are wanted
}

// includes reports whether the query searches a class.
func (q *Query) includes(c class) bool {
	return c != routine || q.All || q.User != "" || q.Protocol != "" || q.Text != ""
}

// formerOperation returns the operation that releases before 0.9.0 recorded for the same request. Searches for that
// name keep finding it.
func formerOperation(r *audit.Record) string {
	switch op, native := r.Operation, r.Protocol == "rocketmq"; {
	case op == "topic.purge":
		return "queue.purge"
	case op == "node.undrain":
		return "node.drain"
	case op == "parameter.delete" && r.Details["component"] == "shovel":
		return "shovel.delete"
	case native && (op == "topic.alter" || op == "topic.create" && r.Details["automatic"] == ""):
		return "topic.set"
	case native && op == "group.create":
		return "group.alter"
	}
	return r.Operation
}

func (q *Query) matchesOperation(operation string) bool {
	kind, _, _ := strings.Cut(operation, ".")
	for wanted := range strings.SplitSeq(q.Operation, ",") {
		if wanted == "" || wanted == operation || wanted == kind {
			return true
		}
	}
	return false
}

func (q *Query) matches(r *audit.Record) bool {
	if !q.includes(classOf(r)) { // earlier releases stored routine records with the changes
		return false
	}
	if r.Time.Before(q.Since) || !q.Until.IsZero() && r.Time.After(q.Until) ||
		q.User != "" && !q.matchesUser(r) || q.Protocol != "" && q.Protocol != r.Protocol ||
		q.Outcome != "" && q.Outcome != r.Outcome || !q.matchesOperation(r.Operation) && !q.matchesOperation(formerOperation(r)) {
		return false
	}
	if q.Text == "" {
		return true
	}
	texts := []string{r.QualifiedUser(), r.Address, r.Protocol, r.Operation, formerOperation(r), r.Object.Name, r.Object.VHost,
		string(r.Outcome), r.Reason}
	for key, value := range r.Details {
		texts = append(texts, key+"="+value)
	}
	return strings.Contains(strings.ToLower(strings.Join(texts, "\n")), strings.ToLower(q.Text))
}

// matchesUser ignores case for directory users, and for failed logins, which may have been meant for the directory.
func (q *Query) matchesUser(r *audit.Record) bool {
	if r.Operation == audit.Login {
		return strings.EqualFold(q.User, r.User)
	}
	return auth.NameMatches(q.User, r.Backend, r.User)
}

// search collects the matches in one sink.
type search struct {
	Query
	found []audit.Record
	yield func(*audit.Record) bool // if not nil, it receives the matches instead of found, until it returns false
	seen  idSet                    // a write that was repeated can store a record twice
	done  bool                     // older records are not needed
}

// idSet is a set of record IDs. They end with consecutive numbers, so it needs little more than a bit for each.
type idSet map[idBlock]uint64

type idBlock struct {
	run   string
	block uint64
}

// add reports whether id is new.
func (set *idSet) add(id string) bool {
	if *set == nil {
		*set = idSet{}
	}
	run, number, _ := strings.Cut(id, "-")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		run, n = id, 0
	}
	key, bit := idBlock{run, n / 64}, uint64(1)<<(n%64)
	isNew := (*set)[key]&bit == 0
	(*set)[key] |= bit
	return isNew
}

// consider adds a record if it matches. It returns the record, or nil for a damaged line.
func (s *search) consider(line []byte) *audit.Record {
	r := new(audit.Record)
	if json.Unmarshal(line, r) != nil || r.ID == "" {
		return nil
	}
	switch {
	case s.done || !s.matches(r) || !s.seen.add(r.ID):
	case s.yield != nil:
		s.done = !s.yield(r)
	default:
		s.found = append(s.found, *r)
	}
	return r
}

// full reports whether no further records are needed.
func (s *search) full() bool { return s.done || len(s.found) > s.Max }

// Result is the result of a search.
type Result struct {
	Items      []audit.Record `json:"items"`                // newest first
	More       bool           `json:"more,omitempty"`       // older records also match
	Incomplete bool           `json:"incomplete,omitempty"` // the time ran out before the oldest record was reached
}

// Merge adds another result, and keeps the newest records up to a limit.
func (r *Result) Merge(other Result, limit int) {
	r.Items = append(r.Items, other.Items...)
	slices.SortStableFunc(r.Items, func(a, b audit.Record) int { return b.Time.Compare(a.Time) })
	r.More, r.Incomplete = r.More || other.More || len(r.Items) > limit, r.Incomplete || other.Incomplete
	r.Items = r.Items[:min(len(r.Items), limit)]
}

// HasFile reports whether this node writes files.
func (s *Store) HasFile() bool { return s != nil && s.o.File != "" }

// HasStream reports whether this node writes to the cluster's streams.
func (s *Store) HasStream() bool { return s != nil && s.o.Core != nil }

// SearchFiles searches this node's files until ctx ends.
func (s *Store) SearchFiles(ctx context.Context, q Query) (Result, error) {
	return s.search(ctx, "file", q)
}

// SearchStreams searches the records of all nodes until ctx ends.
func (s *Store) SearchStreams(ctx context.Context, q Query) (Result, error) {
	return s.search(ctx, "stream", q)
}

// search scans the classes concurrently, so that many denials cannot use up the time for the changes.
func (s *Store) search(ctx context.Context, kind string, q Query) (result Result, failure error) {
	type part struct {
		found []audit.Record
		err   error
	}
	var parts []chan part
	for _, out := range s.outputs {
		if out.kind == kind && q.includes(out.class) {
			done := make(chan part, 1)
			parts = append(parts, done)
			go func() {
				one := &search{Query: q}
				err := out.scan(ctx, one)
				done <- part{one.found, err}
			}()
		}
	}
	for _, done := range parts {
		p := <-done
		timedOut := errors.Is(p.err, context.DeadlineExceeded)
		result.Merge(Result{Items: p.found, Incomplete: timedOut}, q.Max)
		if !timedOut {
			failure = cmp.Or(failure, p.err)
		}
	}
	return result, failure
}
