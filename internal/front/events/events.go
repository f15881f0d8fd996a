package events

import (
	"cmp"
	"container/list"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/front/audit"
)

// Event is something that happened on a node, and that an operator may want to see later.
type Event struct {
	At       core.Stamp  `json:"at"`              // the last time
	First    core.Stamp  `json:"first,omitempty"` // the first time, where there were several
	Node     core.NodeID `json:"node"`
	Kind     string      `json:"kind"`
	Protocol string      `json:"protocol,omitempty"`
	Client   string      `json:"client,omitempty"` // host:port of the last one
	User     string      `json:"user,omitempty"`
	Asked    string      `json:"asked,omitempty"` // login, or a request's name
	Text     string      `json:"text"`
	Times    int         `json:"times"`
	Remedy   *Remedy     `json:"remedy,omitempty"`   // set if a permission was missing
	Combined bool        `json:"combined,omitempty"` // it counts different refusals of one host, so it has no user or request
	Cause    string      `json:"cause,omitempty"`    // of a loss; see core.LossCause
	Certain  bool        `json:"certain,omitempty"`  // the loss is not just possible
}

// The kinds of events.
const (
	EventRefused  = "refused"  // a client
	EventNode     = "node"     // died, returned, is drained or removed
	EventElection = "election" // another node leads
	EventLoss     = "loss"     // of acknowledged messages; stored in the metadata instead of Events
	EventVersion  = "version"  // of the cluster, or of a node's program
)

// Bounds of what a node remembers.
const (
	eventsMax    = 1000 // refusals, and as many others
	eventsEach   = 50   // refusals of one host that differ: further ones are counted together
	eventTextMax = 300
	eventNameMax = 100

	minuteMs = 60_000
	spanMs   = 10 * minuteMs // equal refusals within it are one event
)

// Events remembers what happened on a node lately. Safe for any goroutine; nil remembers nothing.
type Events struct {
	Log *slog.Logger // if not nil, receives the first of equal refusals for a missing permission or login

	now   func() core.Stamp
	audit audit.Log

	mu       sync.Mutex
	refused  list.List               // of *refusal, by their last time
	same     map[Event]*list.Element // by what equal ones share
	hosts    map[string]int          // how many of refused are of one host
	others   []Event                 // the oldest first
	minutes  [10]refusedIn
	refusals map[string]uint64 // by protocol, since the node started
}

type refusal struct {
	Event
	key  Event
	host string
}

// refusedIn is how often clients were refused within a minute.
type refusedIn struct {
	minute  int64
	refused int
}

// NewEvents begins with nothing. If now is nil, events use the clock of the audit log.
func NewEvents(now func() core.Stamp) *Events {
	e := &Events{now: now, same: map[Event]*list.Element{}, hosts: map[string]int{}, refusals: map[string]uint64{}}
	if now == nil {
		e.now = e.Audit().Now
	}
	return e
}

// Add remembers an event that is no refusal.
func (e *Events) Add(v Event) {
	if e == nil {
		return
	}
	v.clean()
	e.mu.Lock()
	defer e.mu.Unlock()
	if v.At == 0 {
		v.At = e.now()
	}
	if v.Times == 0 {
		v.Times = 1
	}
	if len(e.others) == eventsMax {
		e.others = append(e.others[:0], e.others[1:]...)
	}
	e.others = append(e.others, v)
}

// Refuse remembers that a client was refused. Equal refusals of one host count as one event, so that
// no client drives out what others did.
func (e *Events) Refuse(v Event) {
	if e == nil {
		return
	}
	v.Kind = EventRefused
	v.clean()
	first := e.add(&v)
	switch {
	case !first || e.Log == nil:
	case strings.HasPrefix(v.Text, LoginRequired):
		e.Log.Info("anonymous client refused", "protocol", v.Protocol, "client", v.Client, "request", v.Asked, "reason", v.Text)
	case v.Remedy != nil:
		e.Log.Info("access denied", "protocol", v.Protocol, "client", v.Client, "user", v.User, "request", v.Asked,
			"reason", v.Text, "remedy", v.Remedy.Command)
	}
}

// add counts a refusal, and reports whether it became a new event.
func (e *Events) add(v *Event) bool {
	host, port, err := net.SplitHostPort(v.Client)
	if err != nil {
		host = v.Client
	} else if port == "0" { // a connection within the process, such as a shovel's
		v.Client = host
	}
	key := Event{Protocol: v.Protocol, Client: host, User: v.User, Asked: v.Asked, Text: v.Text}
	e.mu.Lock()
	defer e.mu.Unlock()
	v.At, v.Times = e.now(), 1
	e.count(v.At)
	e.refusals[v.Protocol]++
	if e.again(key, v) {
		return false
	}
	if e.hosts[host] >= eventsEach && !e.makeRoom(host, v.At) {
		key = Event{Client: host}
		v.Client, v.Protocol, v.User, v.Asked, v.Remedy, v.Combined = host, "", "", "", nil, true
		v.Text = "additional rejected requests from this host (various users or reasons)"
		if e.again(key, v) {
			return false
		}
	}
	e.same[key] = e.refused.PushBack(&refusal{*v, key, host})
	e.hosts[host]++
	if e.refused.Len() > eventsMax {
		e.drop(e.refused.Front())
	}
	return true
}

// again counts v as one more of those before it; false: there were none lately. Lock held.
func (e *Events) again(key Event, v *Event) bool {
	at := e.same[key]
	if at == nil {
		return false
	}
	r := at.Value.(*refusal)
	first := r.First
	if first == 0 {
		first = r.At
	}
	if v.At-first >= spanMs {
		return false
	}
	r.First, r.At, r.Client, r.Remedy = first, v.At, v.Client, v.Remedy
	r.Times++
	e.refused.MoveToBack(at)
	return true
}

// makeRoom forgets the oldest refusal of a host, unless that is of late. Lock held.
func (e *Events) makeRoom(host string, now core.Stamp) bool {
	for at := e.refused.Front(); at != nil; at = at.Next() {
		r := at.Value.(*refusal)
		if now-r.At < spanMs {
			return false
		}
		if r.host == host {
			e.drop(at)
			return true
		}
	}
	return false
}

func (e *Events) drop(at *list.Element) {
	r := e.refused.Remove(at).(*refusal)
	if e.same[r.key] == at {
		delete(e.same, r.key)
	}
	if e.hosts[r.host]--; e.hosts[r.host] == 0 {
		delete(e.hosts, r.host)
	}
}

// count adds a refusal to those of its minute. Lock held.
func (e *Events) count(now core.Stamp) {
	minute := int64(now) / minuteMs
	m := &e.minutes[minute%int64(len(e.minutes))]
	if m.minute != minute {
		m.minute, m.refused = minute, 0
	}
	m.refused++
}

// Refused counts the refusals of the last ten minutes.
func (e *Events) Refused() (n int) {
	if e == nil {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	minute := int64(e.now()) / minuteMs
	for _, m := range e.minutes {
		if minute-m.minute < int64(len(e.minutes)) {
			n += m.refused
		}
	}
	return n
}

// Refusals counts those since the node started, by protocol.
func (e *Events) Refusals() map[string]uint64 {
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return maps.Clone(e.refusals)
}

// Since gives what happened last after a time, of one kind or, with "", of all; the newest first.
func (e *Events) Since(after core.Stamp, kind string) []Event {
	all := []Event{}
	if e == nil {
		return all
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for at := e.refused.Front(); at != nil; at = at.Next() {
		all = append(all, at.Value.(*refusal).Event)
	}
	all = append(all, e.others...)
	all = slices.DeleteFunc(all, func(v Event) bool { return v.At <= after || kind != "" && v.Kind != kind })
	slices.SortStableFunc(all, func(a, b Event) int { return cmp.Compare(b.At, a.At) })
	return all
}

// clean cuts what strangers chose, and keeps it text.
func (v *Event) clean() {
	for _, one := range []struct {
		s   *string
		max int
	}{{&v.Client, eventNameMax}, {&v.User, eventNameMax}, {&v.Asked, eventNameMax}, {&v.Text, eventTextMax}} {
		*one.s = plainText(*one.s, one.max)
	}
}

// plainText gives at most so many bytes of s, in which nothing but letters, digits, signs and single
// spaces stands.
func plainText(s string, most int) string {
	const cut, unseen = "...", '\uFFFD'
	long := len(s) > most
	if long {
		s = s[:most-len(cut)]
		for len(s) > 0 && !utf8.RuneStart(s[len(s)-1]) {
			s = s[:len(s)-1]
		}
		if len(s) > 0 && s[len(s)-1] >= utf8.RuneSelf {
			s = s[:len(s)-1] // the first byte of what was cut
		}
	}
	s = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unseen
		}
		return r
	}, s)
	if long {
		s += cut
	}
	return strings.Clone(s) // not the request's memory
}
