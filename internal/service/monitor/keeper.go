package monitor

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/operation"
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
	k, err := s.keeper(p)
	if err != nil {
		return nil, err
	}
	var all List[Group]
	for _, ask := range []func(context.Context) (List[Group], error){s.Groups, s.GroupsNow} {
		if all, err = ask(ctx); err != nil {
			return nil, err
		}
		if g := findGroup(all.Items, p, name); g != nil {
			return g, nil
		}
	}
	g, err := s.confirmGroup(ctx, k, name)
	standby := core.KindOf(err) == core.NotWritable // it has no coordinators, so its complete list is conclusive
	switch {
	case g != nil:
		return g, nil
	case err == nil, standby && len(all.Silent) == 0:
		return nil, &core.Error{Op: "find group", Name: name, Kind: core.NotExist}
	case len(all.Silent) > 0:
		return nil, &core.Error{Op: "find group", Name: name, Kind: core.Unavailable,
			Detail: fmt.Sprintf("no response from %s, which may host the group's coordinator", english.Nodes(all.Silent))}
	}
	return nil, &core.Error{Op: "find group", Name: name, Kind: core.Unavailable, Detail: "its coordinator is not available; retry shortly"}
}

// confirmGroup is like coordinatedGroup, but does not prepare the cluster for groups.
func (s *Survey) confirmGroup(ctx context.Context, k Keeper, name string) (*Group, error) {
	if r, ok := k.(Restorer); ok {
		if prepared, err := r.Prepared(ctx); !prepared {
			return nil, err
		}
	}
	return s.coordinatedGroup(ctx, k, name)
}

// Reset is the request to set a consumer group's offsets.
type Reset struct {
	Protocol   sharing.Protocol `json:"protocol" required:"true" enum:"kafka,rocketmq"`
	Name       string           `json:"name" required:"true" doc:"the group's name"`
	Topic      string           `json:"topic,omitempty" doc:"the topic to reset (default: all topics of the group)"`
	To         string           `json:"to" required:"true" enum:"first,last,time,offset" doc:"time and offset need the field of that name"`
	Time       int64            `json:"time,omitempty" minimum:"0" doc:"milliseconds since 1970"`
	Offset     core.Offset      `json:"offset,omitempty" minimum:"0" doc:"the offset in each partition; it is limited to the stored messages"`
	Partitions []int            `json:"partitions,omitempty" minimum:"0" doc:"the partitions of topic to reset (default: all)"`
	DryRun     bool             `json:"dry_run,omitempty" doc:"return the usual response, and change nothing"`
}

// Moved is the result of a Reset.
type Moved struct {
	Partitions []Move   `json:"partitions"`
	Applied    bool     `json:"applied"`
	Refused    string   `json:"refused,omitempty" doc:"with dry_run, why the reset would fail"`
	Warnings   []string `json:"warnings,omitempty"`
}

// Move is what a Reset does to one partition.
type Move struct {
	Topic     string       `json:"topic"`
	Partition int          `json:"partition"`
	Broker    string       `json:"broker,omitempty"`
	From      *core.Offset `json:"from,omitempty" doc:"the previous offset, if the group has one"`
	To        core.Offset  `json:"to"`
	Again     int64        `json:"again,omitempty" doc:"messages that will be delivered again"`
	Skipped   int64        `json:"skipped,omitempty" doc:"messages that will never be delivered"`
}

// PlanReset plans a reset, and calls authorize for each of its topics. With r.DryRun, the operation has only a result.
func (s *Survey) PlanReset(ctx context.Context, r *Reset, authorize func(topic string) error) (*operation.Op[*Moved], error) {
	k, g, err := s.currentGroup(ctx, r.Protocol, r.Name)
	if err != nil {
		return nil, err
	}
	places, err := r.places(g, k, authorize)
	if err != nil {
		return nil, err
	}
	m, err := s.moves(ctx, r, places)
	if err != nil {
		return nil, err
	}
	op := &operation.Op[*Moved]{Result: m}
	if m.Refused = connected(g); r.DryRun {
		return op, nil
	} else if m.Refused != "" {
		return nil, &core.Error{Op: "reset group", Name: r.Name, Kind: core.Conflict, Detail: m.Refused}
	}
	for _, warning := range m.Warnings {
		op.Warn("%s", warning)
	}
	op.Add(func(ctx context.Context) error {
		defer s.groups.Forget()
		for first := 0; first < len(places); first += placesOnce {
			if err := s.change(ctx, k, r.Name, change{at: places[first:min(first+placesOnce, len(places))]}); err != nil {
				return operation.Partial(r.describe(m.Partitions[:first]), err)
			}
		}
		m.Applied = true
		return nil
	}, r.describe(m.Partitions)...)
	return op, nil
}

// currentGroup is like Group, but bypasses the cache.
func (s *Survey) currentGroup(ctx context.Context, p sharing.Protocol, name string) (Keeper, *Group, error) {
	k, err := s.keeper(p)
	if err != nil {
		return nil, nil, err
	}
	s.groups.Forget()
	g, err := s.Group(ctx, p, name)
	return k, g, err
}

// moves finds the new offsets, and stores them in places.
func (s *Survey) moves(ctx context.Context, r *Reset, places []Progress) (*Moved, error) {
	m, beyondEnd := &Moved{}, 0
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
		if to < r.Offset {
			beyondEnd++
		}
		p.Offset = &to
		m.Partitions = append(m.Partitions, one)
	}
	if beyondEnd > 0 {
		m.Warnings = append(m.Warnings, fmt.Sprintf("offset %d is beyond the end of %s, so the group skips all messages there",
			r.Offset, english.Count(beyondEnd, "partition")))
	}
	return m, nil
}

// describe returns the plan for some moves, which is empty if they change no offset.
func (r *Reset) describe(moves []Move) []operation.Change {
	c := operation.Change{Action: operation.Run, Kind: "group", Protocol: string(r.Protocol), Name: r.Name}
	var again int64
	for _, m := range moves {
		from := ""
		if m.From != nil {
			from = fmt.Sprint(*m.From)
		}
		c.Set(path.Join(m.Topic, m.Broker, strconv.Itoa(m.Partition)), from, fmt.Sprint(m.To))
		c.Skipped, again = c.Skipped+m.Skipped, again+m.Again
	}
	if len(c.Fields) == 0 {
		return nil
	}
	if c.Text = "Reset the offsets of " + c.Object(); again > 0 {
		c.Text += ", which replays " + english.Count(again, "message")
	}
	return []operation.Change{c}
}

// connected returns why a group's offsets cannot be reset, or "". Kafka's consumers would not notice the reset.
func connected(g *Group) string {
	if i := interop.Find(g.Protocol); i == nil || !i.ResetsIdle || g.MemberCount == 0 {
		return ""
	}
	return activeMembers(g)
}

func activeMembers(g *Group) string {
	return fmt.Sprintf("the group has %s; stop %s first", english.Count(g.MemberCount, "active member"), english.Plural(g.MemberCount, "it", "them"))
}

// places returns the selected partitions with the group's current offsets.
func (r *Reset) places(g *Group, k Keeper, authorize func(topic string) error) (all []Progress, _ error) {
	fail := func(kind core.Kind, format string, args ...any) error {
		return &core.Error{Op: "reset group", Name: r.Name, Kind: kind, Detail: fmt.Sprintf(format, args...)}
	}
	topics := g.Topics
	switch {
	case r.Offset != 0 && r.To != "offset", r.Time != 0 && r.To != "time":
		return nil, fail(core.Invalid, "to is %q, so the request must not have another offset or time", r.To)
	case r.Topic != "":
		topics = []string{r.Topic}
	case len(r.Partitions) > 0:
		return nil, fail(core.Invalid, "a topic is required when partitions are specified")
	}
	for _, topic := range topics {
		if err := authorize(topic); err != nil {
			return nil, err
		}
		all = append(all, k.Places(topic)...)
	}
	switch {
	case len(all) == 0 && r.Topic != "":
		return nil, fail(core.NotExist, "topic %q not found", r.Topic)
	case len(all) == 0:
		return nil, fail(core.NotExist, "the group has no offsets; specify a topic")
	}
	for _, n := range r.Partitions {
		if !slices.ContainsFunc(all, func(p Progress) bool { return p.Partition == n }) {
			return nil, fail(core.NotExist, "topic %q has no partition %d", r.Topic, n)
		}
	}
	all = slices.DeleteFunc(all, func(p Progress) bool { return len(r.Partitions) > 0 && !slices.Contains(r.Partitions, p.Partition) })
	for i := range all {
		for _, has := range g.Partitions {
			if p := &all[i]; has.Topic == p.Topic && has.Partition == p.Partition && has.Broker == p.Broker {
				p.Offset = has.Offset
			}
		}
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

// PlanGroupDeletion plans the deletion of a consumer group that has no members.
func (s *Survey) PlanGroupDeletion(ctx context.Context, p sharing.Protocol, name string) (*operation.Op[operation.None], error) {
	k, g, err := s.currentGroup(ctx, p, name)
	if err != nil {
		return nil, err
	}
	if g.MemberCount > 0 {
		return nil, &core.Error{Op: "delete group", Name: name, Kind: core.Conflict, Detail: activeMembers(g)}
	}
	c := operation.Change{Action: operation.Delete, Kind: "group", Protocol: string(p), Name: name}
	c.Text = fmt.Sprintf("Delete %s and its offsets in %s", c.Object(), english.Count(len(g.Topics), "topic"))
	op := new(operation.Op[operation.None])
	op.Add(func(ctx context.Context) error {
		defer s.groups.Forget()
		return s.change(ctx, k, name, change{})
	}, c)
	return op, nil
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
