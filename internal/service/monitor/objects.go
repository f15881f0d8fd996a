package monitor

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/bulk"
	"trine/internal/util/background"
	"trine/internal/util/uptime"
)

// shape is what the catalog has of an object.
type shape struct {
	Object  // without numbers and promise
	streams []*core.Stream
}

// objects are all queues and topics, and of what they were made.
type objects struct {
	shapes  []shape
	list    []*Object
	changes uint64 // of streams
	of      *figures
	readers map[objectKey]readership // nil: they are not known
	seen    string                   // the nodes
	at      time.Time                // when the replicas' progress was asked for
}

// promisesKeptFor is how long the promises in the list may ignore the progress of replicas.
const promisesKeptFor = time.Second

// Objects gives all queues and topics, the broker's own among them, by protocol, virtual host and name.
// They are shared: change a copy.
func (s *Survey) Objects(ctx context.Context) ([]*Object, error) {
	of, _, err := s.figures.Get(ctx)
	if err != nil {
		return nil, err
	}
	nodes := s.core.Cluster().Nodes()
	seen := sight(nodes)
	s.mu.Lock()
	o := &s.objects
	s.follow()
	old, readers, current, known := o.of != of, o.readers, o.list, o.shapes
	now := uptime.Now()
	stale := old || o.seen != seen || now.Sub(o.at) > promisesKeptFor
	s.mu.Unlock()
	if !stale {
		return current, nil
	}
	if old {
		readers = s.readers(ctx, known, of)
	}
	leader := s.Leaders(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow()
	if o.of != of || o.seen != seen || now.Sub(o.at) > promisesKeptFor {
		o.at = uptime.Now()
		o.list, o.of, o.readers, o.seen = list(o.shapes, of, readers, nodes, leader), of, readers, seen
	}
	return o.list, nil
}

// follow brings the shapes in line with the catalog. Lock held.
func (s *Survey) follow() {
	if o, now := &s.objects, s.changes.Load(); o.shapes == nil || o.changes != now {
		o.shapes, o.changes, o.of = shapes(s.core.Streams().List("")), now, nil
	}
}

// Parts gives an object's streams, in the order of their numbers.
func (s *Survey) Parts(of *Object) []*core.Stream {
	s.mu.Lock()
	streams := s.partsLocked(of)
	s.mu.Unlock()
	if streams == nil {
		_, streams = s.lookupShared(of)
	}
	return streams
}

// Locate returns a queue or topic from this node's metadata, or nil. Unlike Get, it does not query other nodes.
func (s *Survey) Locate(p sharing.Protocol, vhost, name string) *bulk.Target {
	s.mu.Lock()
	defer s.mu.Unlock()
	streams := s.partsLocked(&Object{Protocol: p, VHost: vhost, Name: name})
	if len(streams) == 0 {
		return nil
	}
	o := sharing.ObjectOf(streams[0])
	return &bulk.Target{Protocol: p, Kind: o.Kind, VHost: vhost, Name: name, Partitions: len(streams), Streams: streams,
		Internal: o.Internal}
}

// Target returns an object as Survey.Messages takes it.
func (s *Survey) Target(o *Object) *bulk.Target {
	streams := s.Parts(o)
	return &bulk.Target{Protocol: o.Protocol, Kind: o.Kind, VHost: o.VHost, Name: o.Name, Partitions: len(streams), Streams: streams}
}

func (s *Survey) partsLocked(of *Object) []*core.Stream {
	s.follow()
	i, found := slices.BinarySearchFunc(s.objects.shapes, of, func(a shape, b *Object) int { return byName(&a.Object, b) })
	if !found {
		return nil
	}
	return s.objects.shapes[i].streams
}

// sight is all by which promises are judged.
func sight(nodes []core.NodeInfo) string {
	b := make([]byte, 0, 16*len(nodes))
	for i := range nodes {
		n := &nodes[i]
		b = binary.BigEndian.AppendUint64(b, uint64(n.Disk))
		for _, is := range [...]bool{n.Reachable(), n.Voter, n.Witness, n.Self && n.Doubted, n.Cramped, n.Health.Isolated} {
			b = strconv.AppendBool(b, is)
		}
		b = fmt.Append(b, n.Health.Disk, n.Health.Unreachable)
	}
	return string(b)
}

// shapes joins streams to objects.
func shapes(all []*core.Stream) []shape {
	found := make([]shape, 0, len(all))
	topics := map[sharing.Object]int{}
	for _, st := range background.All(all) {
		is := sharing.ObjectOf(st)
		if is.Kind != "queue" && is.Kind != "stream" && is.Kind != "topic" {
			continue
		}
		if is.Kind == "topic" {
			is.Part = ""
			if i, known := topics[is]; known {
				found[i].streams = append(found[i].streams, st)
				continue
			}
			topics[is] = len(found)
		}
		found = append(found, shape{Object{Protocol: is.Protocol, Kind: is.Kind, VHost: is.VHost, Name: is.Name,
			Internal: is.Internal, Type: typeOf(is.Kind, st), Promise: Promise{Text: wording(st)}}, []*core.Stream{st}})
	}
	for i := range found {
		o := &found[i]
		if o.Partitions = len(o.streams); o.Partitions == 1 {
			o.Stream = o.streams[0].Name
		} else {
			slices.SortFunc(o.streams, byNumber)
			o.Promise.Text = wording(o.streams...)
		}
	}
	slices.SortFunc(found, func(a, b shape) int { return byName(&a.Object, &b.Object) })
	return found
}

func byName(a, b *Object) int {
	return cmp.Or(strings.Compare(string(a.Protocol), string(b.Protocol)), strings.Compare(a.VHost, b.VHost),
		strings.Compare(a.Name, b.Name))
}

// byNumber orders the streams of a topic: what stands before their numbers comes first.
func byNumber(a, b *core.Stream) int {
	before, x := cutNumber(a.Name)
	other, y := cutNumber(b.Name)
	return cmp.Or(strings.Compare(before, other), cmp.Compare(x, y))
}

func cutNumber(name string) (before string, number int) {
	at := strings.LastIndexByte(name, '/') + 1
	number, _ = strconv.Atoi(name[at:]) // else it is of no topic
	return name[:at], number
}

// counted is an object with its numbers, to which its pointers point.
type counted struct {
	Object
	waiting, unacked, stored, bytes, backlog int64
	in, out, change                          float64
	consumers, groups                        int
}

// list gives the objects with what their leaders say and what they promise.
func list(shapes []shape, of *figures, readers map[objectKey]readership, nodes []core.NodeInfo,
	leader func(*core.Stream) *core.Survey) []*Object {
	seen, distant := forecast.NewPromiseCache(forecast.NewSurveyedOutlook(nodes, leader)), NewDistant(nodes, nil)
	all, found := make([]counted, len(shapes)), make([]*Object, len(shapes))
	var pacer background.Pacer
	for i := range shapes {
		from, o := &shapes[i], &all[i]
		o.Object, found[i] = from.Object, &o.Object
		whole, skipped := true, 0
		for _, st := range from.streams {
			pacer.Step()
			p := promiseOf(st, seen, distant, leader(st))
			o.Promise.add(p)
			f := of.of[st.ID]
			if p.State == down && p.UnreachableLeader == 0 && (f == nil || !p.ReadOnly) {
				skipped++ // it has no traffic, and its size is unknown
			} else if whole = whole && f != nil && p.UnreachableLeader == 0; whole {
				o.add(f)
				if of.given != nil && f.Rates != nil {
					plus(&o.Out, &o.out, of.given[st.ID])
				}
			}
		}
		o.Promise.finish(len(from.streams))
		o.Partial = skipped > 0
		o.in, o.out, o.change = round(o.in), round(o.out), round(o.change)
		if !whole || skipped == len(from.streams) { // a sum without an available partition would be wrong
			known := from.Object
			known.Promise = o.Promise
			o.Object = known
		}
		if o.Backlog = o.Waiting; readers != nil && o.Kind != "queue" {
			o.setReaders(readers[o.key()])
		}
	}
	return found
}

// add adds what the leader of one of its streams says.
func (o *counted) add(f *figure) {
	if f.Rates != nil {
		plus(&o.In, &o.in, f.Rates[0])
		plus(&o.Change, &o.change, f.Rates[2])
	}
	if o.Kind != "queue" {
		plus(&o.Stored, &o.stored, f.Gap.Count(f.Start, f.Committed))
		plus(&o.Bytes, &o.bytes, f.Bytes)
		if f.Tier != nil {
			o.Tier = cmp.Or(o.Tier, &TierSizes{})
			o.Tier.Add(f.Tier.TierSizes)
		}
		return
	}
	if f.Queue {
		plus(&o.Waiting, &o.waiting, f.Ready)
		plus(&o.Unacked, &o.unacked, f.Lent)
		plus(&o.Bytes, &o.bytes, f.Waiting)
		plus(&o.Consumers, &o.consumers, f.Consumers)
		if o.low, o.since = f.Low, f.Since; f.Rates != nil {
			o.settled = f.Rates[1]
		}
	}
}

// plus adds to a number, which is known from then on.
func plus[N int | int64 | float64](known **N, at *N, n N) {
	*known = at
	*at += n
}

// typeOf names a kind of queue as RabbitMQ's users do.
func typeOf(kind string, s *core.Stream) string {
	switch mode := s.Policy.Mode(); {
	case kind == "stream":
		return "stream queue"
	case kind != "queue":
		return kind
	case mode == "majority" && s.Queue != nil && !s.Queue.TrackReturns && s.Queue.DeliveryLimit < 0:
		return "classic queue" // its replication does not give it the features of a quorum queue
	case mode == "majority":
		return "quorum queue"
	case mode != "single":
		return "mirrored queue"
	}
	return "classic queue"
}

// The states of a Promise.
const (
	ok      = "ok"
	single  = "single"  // by its mode it does not survive the failure of some node
	atRisk  = "at_risk" // it could, and does not now
	down    = "down"
	unknown = "unknown" // it seems to survive, but its leader did not report on its replicas
)

func promiseOf(s *core.Stream, seen *forecast.PromiseCache, distant *Distant, leader *core.Survey) Promise {
	if atBest, ok := distant.Leads(s); ok && atBest == forecast.ReadOnly {
		return Promise{State: down, ReadOnly: true, UnreachableLeader: s.Leader}
	} else if ok {
		return Promise{State: unknown, UnreachableLeader: s.Leader}
	}
	is := seen.Promise(s, leader)
	p := Promise{State: ok, Survives: is.Survives, LosesNothing: is.Loses == forecast.LosesNothing,
		WaitsFor: is.WaitsFor}
	switch {
	case is.Now == forecast.ReadOnly && seen.OutOfSpace(s): // operators need its figures to make room
		p.State = atRisk
	case is.Now != forecast.Serving:
		p.State, p.ReadOnly = down, is.Now == forecast.ReadOnly
	case is.Survives == 0 && is.Short == 0 && is.Full == 0:
		p.State = single
	case is.Survives == 0:
		p.State = atRisk
	case is.Unknown || is.Loses == forecast.LosesUnknown:
		p.State, p.Survives = unknown, 0
	}
	return p
}

func worse(a, b *Promise) bool {
	return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.Survives, a.Survives)) > 0
}

func (p *Promise) rank() int {
	rank := 2 * slices.Index([]string{ok, single, unknown, atRisk, down}, p.State)
	if p.ReadOnly {
		rank--
	}
	return rank
}

// lacksVoters reports whether a Raft group may commit without a majority of its replicas, because some do not vote yet.
func lacksVoters(s *core.Stream) bool {
	return s.Policy.Raft() && s.InSyncCount()/2 < min(len(s.Members), s.Policy.Copies)/2
}

// wording describes when the streams of a queue or topic acknowledge a write. One that has not reached the safety of a
// majority mode takes precedence.
func wording(streams ...*core.Stream) string {
	weaker := func(s *core.Stream) bool { return lacksVoters(s) || !s.Policy.Raft() }
	s := streams[max(0, slices.IndexFunc(streams, weaker))]
	p := s.Policy
	if s.Witness.Disk != 0 && len(s.Members) > p.Copies { // see core.Layout.Replicas
		p.Copies++
	}
	text := modeWording(p)
	if lacksVoters(s) {
		text = fmt.Sprintf("%d replicas, only %d voting until the others catch up", p.Copies, s.InSyncCount())
	}
	if n := len(s.Members); n > 0 && n < p.Copies {
		text = fmt.Sprintf("%d of %s", n, text)
	}
	if p.MinZones > 1 {
		text = fmt.Sprintf("%s, in at least %d zones", text, p.MinZones)
	}
	if slices.ContainsFunc(streams, flushesInBackground) {
		text += ", flushed in the background"
	}
	return text
}

// flushesInBackground reports whether a partition has the default flush turned off. Transient queues never flush.
func flushesInBackground(s *core.Stream) bool {
	return s.Queue == nil && s.Policy.Flush == core.FlushLazy
}

func modeWording(p core.Policy) string {
	if p.Copies == 1 {
		return "1 replica"
	}
	n := fmt.Sprintf("%d replicas", p.Copies)
	switch p.Mode() {
	case "majority":
		return n + ", flushed by a majority"
	case "insync":
		return fmt.Sprintf("%s, at least %d in sync", n, p.MinInSync)
	case "primary":
		return n + ", acknowledged by the leader only"
	case "pair":
		return n + ", no automatic failover"
	}
	return n + ", acknowledged by all in-sync replicas"
}
