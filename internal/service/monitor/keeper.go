package monitor

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/english"
)

// Keeper is a Source whose groups operators may change.
type Keeper interface {
	Source
	// Homes gives the nodes where a group is changed: all of them are asked. None: nobody knows yet.
	Homes(group string) []core.NodeID
	// Places gives the partitions of a topic: Topic, Partition, Broker and Stream.
	Places(topic string) []Progress
	// SetOffsets has a group go on from there. Conflict: its members would not notice.
	SetOffsets(ctx context.Context, group string, at []Progress) error
	// DeleteGroup forgets a group. Conflict: it has members.
	DeleteGroup(ctx context.Context, group string) error
}

func (s *Survey) keeper(p sharing.Protocol) (Keeper, error) {
	for _, from := range s.sources {
		if k, is := from.(Keeper); is && from.Protocol() == p {
			return k, nil
		}
	}
	return nil, &core.Error{Op: "find group", Name: string(p), Kind: core.Invalid, Detail: "the protocol must be " + interop.Words(interop.WithTopics(), "or")}
}

// Group gives one group with its members and partitions.
func (s *Survey) Group(ctx context.Context, p sharing.Protocol, name string) (*Group, error) {
	if _, err := s.keeper(p); err != nil {
		return nil, err
	}
	var all List[Group]
	for _, ask := range []func(context.Context) (List[Group], error){s.Groups, s.GroupsNow} {
		var err error
		if all, err = ask(ctx); err != nil {
			return nil, err
		}
		for i := range all.Items {
			if g := &all.Items[i]; g.Protocol == p && g.Name == name {
				return g, nil
			}
		}
	}
	if len(all.Silent) > 0 {
		return nil, &core.Error{Op: "find group", Name: name, Kind: core.Unavailable,
			Detail: fmt.Sprintf("no response from %s, which may host the group's coordinator", english.Nodes(all.Silent))}
	}
	return nil, &core.Error{Op: "find group", Name: name, Kind: core.NotExist}
}

// Reset says from where a group shall go on.
type Reset struct {
	Protocol   sharing.Protocol `json:"protocol"`
	Name       string           `json:"name"`
	Topic      string           `json:"topic"` // "": all that it reads
	To         string           `json:"to"`    // first, last, time or offset
	Time       int64            `json:"time,omitempty"`
	Offset     core.Offset      `json:"offset,omitempty"`
	Partitions []int            `json:"partitions,omitempty"` // none: all
	DryRun     bool             `json:"dry_run,omitempty"`
}

// Moved is what a Reset does, or would do.
type Moved struct {
	Partitions []Move `json:"partitions"`
	Applied    bool   `json:"applied"`
	Refused    string `json:"refused,omitempty"` // why it would be
}

// Move is what a Reset does to one partition.
type Move struct {
	Topic     string       `json:"topic"`
	Partition int          `json:"partition"`
	Broker    string       `json:"broker,omitempty"`
	From      *core.Offset `json:"from,omitempty"` // nil: it has read nothing yet
	To        core.Offset  `json:"to"`
	Again     int64        `json:"again,omitempty"`   // messages that come once more
	Skipped   int64        `json:"skipped,omitempty"` // that it never gets
}

// Reset works out from where a group goes on and, unless that is all that is asked, has it do so.
func (s *Survey) Reset(ctx context.Context, r *Reset) (*Moved, error) {
	k, err := s.keeper(r.Protocol)
	if err != nil {
		return nil, err
	}
	s.groups.Forget()
	g, err := s.Group(ctx, r.Protocol, r.Name)
	if err != nil {
		return nil, err
	}
	places, err := r.places(g, k)
	if err != nil {
		return nil, err
	}
	m := &Moved{Partitions: []Move{}}
	for i := range places {
		p := &places[i]
		to, start, err := s.target(ctx, r, p.Stream)
		if err != nil {
			return nil, fmt.Errorf("%s, partition %d: %w", p.Topic, p.Partition, err)
		}
		one := Move{Topic: p.Topic, Partition: p.Partition, Broker: p.Broker, From: p.Offset, To: to}
		if p.Offset != nil {
			forward := start.Gap.Count(max(*p.Offset, start.Offset), to)
			one.Again, one.Skipped = max(0, -forward), max(0, forward)
		}
		p.Offset = &to
		m.Partitions = append(m.Partitions, one)
	}
	why := connected(g)
	if r.DryRun {
		m.Refused = why
		return m, nil
	}
	if why != "" {
		return nil, &core.Error{Op: "reset group", Name: r.Name, Kind: core.Conflict, Detail: why}
	}
	defer s.groups.Forget()
	for part := range slices.Chunk(places, placesOnce) {
		if err := s.change(ctx, k, r.Name, change{at: part}); err != nil {
			return nil, err
		}
	}
	m.Applied = true
	return m, nil
}

// connected says why a group of Kafka's that has members keeps its offsets: they would go on from where they are.
func connected(g *Group) string {
	switch i := interop.Find(g.Protocol); {
	case i == nil || !i.ResetsIdle || g.MemberCount == 0:
		return ""
	case g.MemberCount == 1:
		return "the group has 1 active member; stop it first"
	}
	return fmt.Sprintf("the group has %d active members; stop them first", g.MemberCount)
}

// places gives the partitions that are meant, with how far the group has read them.
func (r *Reset) places(g *Group, k Keeper) ([]Progress, error) {
	bad := func(name, detail string) error {
		return &core.Error{Op: "parse parameter", Name: name, Kind: core.Invalid, Detail: detail}
	}
	switch {
	case !slices.Contains([]string{"first", "last", "time", "offset"}, r.To):
		return nil, bad("to", "must be first, last, time or offset")
	case r.To == "offset" && r.Offset < 0, r.To == "time" && r.Time < 0:
		return nil, bad(r.To, "must not be negative")
	case r.Topic == "" && len(r.Partitions) > 0:
		return nil, bad("topic", "required when partitions are specified")
	}
	topics := []string{r.Topic}
	if r.Topic == "" {
		topics = g.Topics
	}
	var all []Progress
	for _, t := range topics {
		for _, p := range k.Places(t) {
			if len(r.Partitions) > 0 && !slices.Contains(r.Partitions, p.Partition) {
				continue
			}
			for i := range g.Partitions {
				if has := &g.Partitions[i]; has.Topic == p.Topic && has.Partition == p.Partition && has.Broker == p.Broker {
					p.Offset = has.Offset
				}
			}
			all = append(all, p)
		}
	}
	if len(all) == 0 {
		return nil, &core.Error{Op: "reset group", Name: r.Topic, Kind: core.NotExist, Detail: "no such topic or partition"}
	}
	return all, nil
}

// target finds the offset that is meant in a stream, and where that begins.
func (s *Survey) target(ctx context.Context, r *Reset, id core.StreamID) (to core.Offset, start core.Found, err error) {
	start, err = s.findStart(ctx, id)
	if err != nil || r.To == "first" {
		return start.Offset, start, err
	}
	end, err := s.Messages.Find(ctx, core.Find{Stream: id, Kind: core.FindEnd})
	switch {
	case err != nil || r.To == "last":
		return end, start, err
	case r.To == "offset":
		return min(max(r.Offset, start.Offset), end), start, nil
	}
	to, err = s.Messages.Find(ctx, core.Find{Stream: id, Kind: core.FindStamp, Stamp: core.Stamp(r.Time)})
	if to < 0 { // nothing is as young
		to = end
	}
	return to, start, err
}

// ChangePath is where nodes ask each other to change groups that they coordinate.
const ChangePath = "/api/trine/v1/group/change"

// placesOnce is how many partitions one node tells another at once, in a request's path.
const placesOnce = 1000

// Delete forgets a group.
func (s *Survey) Delete(ctx context.Context, p sharing.Protocol, name string) error {
	k, err := s.keeper(p)
	if err != nil {
		return err
	}
	defer s.groups.Forget()
	return s.change(ctx, k, name, change{})
}

// change is what becomes of a group: it goes on from offsets, or is deleted.
type change struct {
	at      []Progress
	restore bool // see Restorer
}

// change has those nodes change a group where that is done.
func (s *Survey) change(ctx context.Context, k Keeper, group string, to change) error {
	homes := k.Homes(group)
	if e, is := k.(Everywhere); is && e.Everywhere() && to.at == nil {
		homes = []core.NodeID{s.core.Self().Node}
	}
	if len(homes) == 0 {
		return &core.Error{Op: "change group", Name: group, Kind: core.Unavailable, Detail: "the group has no coordinator; retry shortly"}
	}
	q := url.Values{"protocol": {string(k.Protocol())}, "name": {group}}
	if to.at != nil {
		b, err := json.Marshal(to.at)
		core.Assert(err == nil, "failed to encode offsets: %v", err)
		q.Set("at", string(b))
	}
	if to.restore {
		q.Set("restore", "1")
	}
	for _, n := range s.core.Cluster().Nodes() {
		if !slices.Contains(homes, n.Node) {
			continue
		}
		var err error
		if n.Self {
			err = changeHere(ctx, k, group, to)
		} else {
			err = s.changeThere(ctx, n, "change group", ChangePath+"?"+q.Encode())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func changeHere(ctx context.Context, k Keeper, group string, to change) error {
	r, restores := k.(Restorer)
	switch {
	case to.at == nil:
		return k.DeleteGroup(ctx, group)
	case to.restore && restores:
		return r.RestoreOffsets(ctx, group, to.at)
	}
	return k.SetOffsets(ctx, group, to.at)
}

// changeThere gives the other node's reason where it refuses.
func (s *Survey) changeThere(ctx context.Context, n core.NodeInfo, op, path string) error {
	b, err := s.nodes.Ask(ctx, n, http.MethodPost, path)
	if err == nil {
		return nil
	}
	var said struct{ Error, Kind string }
	if json.Unmarshal(b, &said) != nil || said.Error == "" {
		return &core.Error{Op: op, Kind: core.Unavailable, Err: err}
	}
	for k := core.OK; k <= core.NotWritable; k++ {
		if k.String() == said.Kind {
			return &core.Error{Op: fmt.Sprintf("on node %d", n.Node), Kind: k, Detail: said.Error}
		}
	}
	return fmt.Errorf("node %d: %s", n.Node, said.Error)
}

// Change does here what another node asks for.
func (s *Survey) Change(ctx context.Context, q url.Values) error {
	k, err := s.keeper(sharing.Protocol(q.Get("protocol")))
	if err != nil {
		return err
	}
	to := change{restore: q.Has("restore")}
	if q.Has("at") {
		if err := json.Unmarshal([]byte(q.Get("at")), &to.at); err != nil {
			return &core.Error{Op: "parse parameter", Name: "at", Kind: core.Invalid, Err: err}
		}
	}
	defer s.groups.Forget()
	return changeHere(ctx, k, q.Get("name"), to)
}

// Forget has the next one ask anew.
func (k *Kept[T]) Forget() {
	k.once.Do(k.begin)
	<-k.turn
	k.at = time.Time{}
	k.turn <- struct{}{}
}
