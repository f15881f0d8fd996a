package driver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
	"trine/internal/standby"
)

// Lost is what this cluster had accepted as a primary, and the other cluster did not have when it was promoted.
type Lost struct {
	Messages []LostMessages `json:"messages"`
	Changes  []LostChanges  `json:"changes"`

	// Incomplete reports that the cluster is fenced or joining, so that the last promotion's losses are not known yet.
	Incomplete bool `json:"incomplete"`
	// Promoted reports that the cluster became the primary by a promotion, whose losses are in the other cluster.
	Promoted bool `json:"promoted,omitempty"`
}

// LostMessages describes the lost messages of one queue or partition.
type LostMessages struct {
	ID          core.StreamID    `json:"id"` // of the stream, plus a multiple of destinationStep for one of its destinations
	Description string           `json:"description"`
	Protocol    interop.Protocol `json:"protocol"`
	VHost       string           `json:"vhost,omitempty"`
	Name        string           `json:"name"` // of the queue or topic
	Partition   string           `json:"partition,omitempty"`
	Term        int64            `json:"term"` // that the promotion began; it identifies the incident
	At          core.Stamp       `json:"at"`   // of the rejoin

	From core.Offset `json:"from"`
	End  core.Offset `json:"end"` // exclusive
	// Count is the number of confirmed messages. It omits the acknowledged messages of a queue.
	Count int64 `json:"count"`
	// Expired is the part of Count that was deleted before the cluster was fenced, and so cannot be exported. It
	// counts offsets, which can include transaction markers.
	Expired int64 `json:"expired,omitempty"`
	// Open counts the messages of transactions that had no outcome. They are not part of Count.
	Open int64 `json:"open,omitempty"`
	// Estimated reports that the messages have not been read yet, so that Count is only an upper bound.
	Estimated bool `json:"estimated,omitempty"`
}

// destinationStep is the distance between the IDs of a stream's destinations. All IDs stay exact in JavaScript.
const destinationStep = 1 << 42

// lostPart is a stream that was set aside, or one of its destinations.
type lostPart struct {
	LostMessages
	loss        *standby.Loss
	destination int    // the index in loss.Destinations, or -1
	topic       string // see standby.Destination

	former core.Stream  // the stream before it was set aside
	stored *core.Stream // nil if it has just been deleted
}

// LostRoutes returns the endpoints for what a rejoin has set aside.
func (d *Driver) LostRoutes() []httpjson.Route {
	spec := func(pattern, summary string) httpjson.Spec {
		return httpjson.Spec{Pattern: pattern, Access: httpjson.Administrator, Summary: summary}
	}
	export := spec("GET standby/lost/messages/{id}", "Download lost messages as lines of JSON")
	export.Timeout = httpjson.NoTimeout
	return []httpjson.Route{
		httpjson.Read(spec("GET standby/lost", "List the messages and changes that a rejoin has set aside"),
			func(r *httpjson.Request, _ httpjson.None) (*Lost, error) {
				err := front.Agreed(r.Context(), d.cluster)
				return d.lost(), err
			}),
		httpjson.Stream[httpjson.None, httpjson.Binary](export, d.serveExport),
		httpjson.Change(spec("DELETE standby/lost/messages/{id}", "Discard lost messages"), d.planDiscardMessages),
		httpjson.Change(spec("DELETE standby/lost/changes/{term}", "Discard the list of lost changes"), d.planDiscardChanges),
	}
}

func (d *Driver) lost() *Lost {
	lost := &Lost{Messages: []LostMessages{}, Changes: []LostChanges{}}
	if l := d.link.Load(); l != nil {
		s := &l.state
		lost.Incomplete = s.Phase == standby.Fenced || s.Phase == standby.Joining && s.PeerTerm > s.Term
		lost.Promoted = s.Phase == standby.Primary && s.Term > 1 && s.Switched == 0
	}
	losses, changes := standby.Losses(d.o.Core.Documents)
	for i := range losses {
		for _, part := range d.lostParts(&losses[i]) {
			lost.Messages = append(lost.Messages, part.LostMessages)
		}
	}
	slices.SortFunc(lost.Messages, func(a, b LostMessages) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.VHost, b.VHost),
			cmp.Compare(len(a.Partition), len(b.Partition)), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.At, b.At))
	})
	for _, c := range changes {
		if listed := describeChanges(c); listed.Count > 0 {
			lost.Changes = append(lost.Changes, listed)
		}
	}
	return lost
}

// lostParts lists the messages of a stream under the queues and topics to which clients had sent them.
func (d *Driver) lostParts(l *standby.Loss) (parts []lostPart) {
	if l.State || l.Messages == 0 { // the link discards these itself
		return nil
	}
	part := lostPart{loss: l, destination: -1, stored: d.o.Core.Streams().Lookup(l.StoredAs)}
	if part.stored != nil {
		part.former = *part.stored
	}
	part.former.Name = core.OriginalName(l.Name)
	own := sharing.ObjectOf(&part.former)
	destinations := l.Destinations
	if destinations == nil {
		destinations = []standby.Destination{{From: l.First(), End: l.End, Messages: l.Messages, Open: l.Open}}
	}
	for i, to := range destinations {
		o, description, expired := own, describeObject(own), l.Expired
		if to.Topic != "" {
			o, expired = interop.Object{Protocol: own.Protocol, Kind: "topic", Name: to.Topic}, 0
			description = fmt.Sprintf("%s (waiting in %s/%s)", describeObject(o), own.Name, own.Part)
		}
		if expired > 0 {
			to.From = min(to.From, l.From-core.Offset(expired))
		}
		if part.topic = to.Topic; l.Destinations != nil {
			part.destination = i
		}
		part.LostMessages = LostMessages{ID: l.Stream + core.StreamID(part.destination+1)*destinationStep, Description: description,
			Protocol: o.Protocol, VHost: o.VHost, Name: o.Name, Partition: o.Part, Term: l.Term, At: l.At, From: to.From, End: to.End,
			Count: to.Messages - to.Open, Expired: expired, Open: to.Open, Estimated: !l.Counted && !l.Queue}
		if !to.Discarded {
			parts = append(parts, part)
		}
	}
	return parts
}

// warnings returns a reminder of what has been set aside, if anything.
func (l *Lost) warnings() []string {
	var messages int64
	changes := 0
	for _, m := range l.Messages {
		messages += m.Count + m.Open
	}
	for _, c := range l.Changes {
		changes += c.Count
	}
	if messages == 0 && changes == 0 {
		return nil
	}
	return []string{fmt.Sprintf("This cluster has set aside data that was lost in a promotion or on the primary (messages: %d, changes of "+
		"definitions: %d). To list it, run trine link lost.", messages, changes)}
}

// findLostPart returns the messages that a request's path names.
func (d *Driver) findLostPart(r *http.Request) (*lostPart, error) {
	ctx, cancel := context.WithTimeout(r.Context(), serveTimeout)
	defer cancel()
	if err := front.Agreed(ctx, d.cluster); err != nil {
		return nil, err
	}
	losses, _ := standby.Losses(d.o.Core.Documents)
	id, _ := strconv.ParseUint(r.PathValue("id"), 10, 64) // no stream has the ID 0
	for i := range losses {
		if uint64(losses[i].Stream) != id%destinationStep {
			continue
		}
		for _, part := range d.lostParts(&losses[i]) {
			if uint64(part.ID) == id {
				return &part, nil
			}
		}
	}
	return nil, &core.Error{Op: "find lost messages", Name: r.PathValue("id"), Kind: core.NotExist}
}

func (d *Driver) planDiscardMessages(r *httpjson.Request, _, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	part, err := d.findLostPart(r.Request)
	if err != nil {
		return nil, err
	}
	changes := part.loss.Discard()
	if part.destination >= 0 {
		changes = part.loss.DiscardDestination(part.destination, d.cluster.Get)
	}
	op := new(operation.Op[httpjson.None])
	op.Add(func(ctx context.Context) error {
		if err := d.put(ctx, changes...); err != nil {
			return err
		}
		d.o.Log.Info("discarded lost messages", "stream", part.loss.Name, "name", part.Name, "from", part.From, "end", part.End)
		return nil
	}, operation.Change{Action: operation.Delete, Kind: "lost messages", VHost: part.VHost, Name: part.Name,
		Text: "Permanently delete the lost messages of " + part.Description, Messages: part.Count + part.Open})
	return op, nil
}

func (d *Driver) planDiscardChanges(r *httpjson.Request, _, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	_, changes := standby.Losses(d.o.Core.Documents)
	for _, c := range changes {
		if term := strconv.FormatInt(c.Term, 10); term == r.PathValue("term") {
			op := new(operation.Op[httpjson.None])
			op.Add(func(ctx context.Context) error { return d.put(ctx, core.Change{Key: c.Key()}) },
				operation.Change{Action: operation.Delete, Kind: "lost changes", Name: term, Text: "Delete the list of lost changes of term " + term})
			return op, nil
		}
	}
	return nil, &core.Error{Op: "find lost changes", Name: r.PathValue("term"), Kind: core.NotExist}
}
