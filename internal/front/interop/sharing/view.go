package sharing

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
)

const (
	prefix  = "share/"
	version = 1
)

// View is another protocol's log or logs as one protocol shows them. It is immutable: a
// change makes another one.
type View struct {
	Version int      `json:"version"`
	Owner   Protocol `json:"owner"`
	Of      string   `json:"of"`            // its name there
	One     bool     `json:"one,omitempty"` // it had one log when it was shared
	Logs    []Log    `json:"logs"`

	// First is set in a copied view. It is the ID of the first log in the cluster where the view was created.
	First core.StreamID `json:"first,omitempty"`

	With     Protocol      `json:"-"` // who shows it
	Name     string        `json:"-"` // under which name
	Revision core.Revision `json:"-"` // of its document
}

// Log is one log of a View.
type Log struct {
	Name   string        `json:"name"`
	ID     core.StreamID `json:"id"`
	Number uint32        `json:"number,omitempty"` // where the protocol that shows it has such: see idiom.Idiom

	Stream *core.Stream `json:"-"` // nil: it is gone
}

// Key is where the document of a view stands.
func Key(with Protocol, name string) string { return prefix + string(with) + "/" + name }

// TopicID returns the UUID of a view, for protocols that identify topics by one. first is the view's first log.
func TopicID(name string, first core.StreamID) (id [16]byte) {
	sum := sha256.Sum256([]byte(name + "\x00" + strconv.FormatUint(uint64(first), 10)))
	copy(id[:], sum[:])
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id
}

// Untaken gives the change that fails where a name is a view's: it belongs to those that make
// something of that name.
func Untaken(with Protocol, name string) core.Change {
	return core.Change{Key: Key(with, name), Expect: core.NoRevision}
}

// String says whose it is, for those who may not change it.
func (v *View) String() string { return fmt.Sprintf("%s's %q", v.Owner, v.Of) }

// Refusal is what they are told.
func (v *View) Refusal() string {
	return fmt.Sprintf("'%s' is %s, shared with %s; modify or delete it through %s", v.Name, v, v.With, v.Owner)
}

// Queue gives the name of AMQP's stream queue of a log where there are several.
func (v *View) Queue(i int) string { return v.Name + "-" + strconv.Itoa(i) }

// shows reports whether clients find log i under name. AMQP clients find each log in a stream queue of its own.
func (v *View) shows(i int, name string) bool {
	if !v.With.HasVHosts() {
		return name == v.Name
	}
	return v.One && i == 0 && name == v.Name || len(v.Logs) > 1 && name == v.Queue(i)
}

func (v *View) key() string { return Key(v.With, v.Name) }

// continues says whether a view is another with logs added, if anything.
func (v *View) continues(old *View) bool {
	return v.Owner == old.Owner && v.Of == old.Of && v.One == old.One && len(v.Logs) >= len(old.Logs) &&
		slices.EqualFunc(v.Logs[:len(old.Logs)], old.Logs, func(a, b Log) bool { return a.ID == b.ID && a.Number == b.Number })
}

func (v *View) there() bool {
	return slices.ContainsFunc(v.Logs, func(l Log) bool { return l.Stream != nil })
}

// read reads a document, and finds the streams that it names.
func read(c front.Core, d core.Document) (*View, error) {
	with, name, _ := strings.Cut(strings.TrimPrefix(d.Key, prefix), "/")
	v := &View{}
	if err := json.Unmarshal(d.Value, v); err != nil || v.Version != version || len(v.Logs) == 0 {
		return nil, &core.Error{Op: "read shared topic metadata", Name: d.Key, Kind: core.Invalid, Err: err,
			Detail: fmt.Sprintf("entry has %d partitions and version %d (this node supports version %d)", len(v.Logs), v.Version, version)}
	}
	v.With, v.Name, v.Revision = Protocol(with), name, d.Revision
	for i := range v.Logs {
		l := &v.Logs[i]
		if s := c.Streams().Lookup(l.Name); s != nil && s.ID == l.ID {
			l.Stream = s
		}
	}
	return v, nil
}

// put gives the changes that make a view's document what its owner's logs are by now; none
// where it is. With its last log the document goes: what is made anew under the owner's name
// was shared with nobody.
func (v *View) put(c front.Core) ([]core.Change, error) {
	old := v.Revision > 0
	left := func(l Log) bool { // by now: others may have their names already
		s := c.Streams().Lookup(l.Name)
		return s != nil && s.ID == l.ID
	}
	if old && !slices.ContainsFunc(v.Logs, left) {
		return []core.Change{{Key: v.key(), Expect: v.Revision}}, nil
	}
	next := *v
	next.Logs = slices.Clone(v.Logs)
	has := make(map[core.StreamID]bool, len(v.Logs))
	for i := range v.Logs {
		has[v.Logs[i].ID] = true
	}
	for _, s := range logs(v.Owner, c, v.Of) {
		if !has[s.ID] {
			next.Logs = append(next.Logs, Log{Name: s.Name, ID: s.ID, Stream: s})
		}
	}
	if old && len(next.Logs) == len(v.Logs) {
		return nil, nil
	}
	var cs []core.Change
	if i := interop.Find(v.With); i != nil && i.Numbers != "" {
		cs = next.number(c, i.Numbers)
	}
	if slices.ContainsFunc(next.Logs, func(l Log) bool { return l.Number > NumberMax }) {
		return nil, NumbersExhausted("share topic", v.Of)
	}
	b, err := json.Marshal(&next)
	core.Assert(err == nil, "failed to encode shared topic metadata: %v", err)
	return append(cs, core.Change{Key: v.key(), Value: b, Expect: v.Revision}), nil
}

// NumberMax is the highest Log.Number that fits into a message ID.
const NumberMax = 1<<24 - 1

// NumbersExhausted returns the error for a topic whose queues would need numbers above NumberMax.
func NumbersExhausted(op, topic string) error {
	return &core.Error{Op: op, Name: topic, Kind: core.Full, Detail: fmt.Sprintf("the cluster has used all %d queue numbers, "+
		"which are part of message IDs and are never reused; use an existing topic or a new cluster", NumberMax)}
}

// number gives the logs numbers that have none, and the change by which no others get them. key is where the next
// number stands that no log has yet.
func (v *View) number(c front.Core, key string) []core.Change {
	first, expect := uint64(1), core.NoRevision
	if d, ok := c.Cluster().Get(key); ok {
		first, _ = strconv.ParseUint(string(d.Value), 10, 32)
		expect = d.Revision
	}
	next := first
	for i := range v.Logs {
		if l := &v.Logs[i]; l.Number == 0 {
			l.Number = uint32(next)
			next++
		}
	}
	if next == first {
		return nil
	}
	return []core.Change{{Key: key, Value: strconv.AppendUint(nil, next, 10), Expect: expect}}
}
