package sites

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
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
	ID          core.StreamID    `json:"id"`
	Description string           `json:"description"`
	Protocol    interop.Protocol `json:"protocol"`
	VHost       string           `json:"vhost,omitempty"`
	Name        string           `json:"name"` // of the queue or topic
	Partition   string           `json:"partition,omitempty"`
	Term        int64            `json:"term"` // that the promotion began; it identifies the incident
	At          core.Stamp       `json:"at"`   // of the rejoin

	From core.Offset `json:"from"`
	End  core.Offset `json:"end"` // exclusive
	// Count omits the acknowledged messages of a queue. In a topic, it includes transaction markers and aborted messages.
	Count int64 `json:"count"`
}

func (d *Driver) routeLost() {
	d.mux.Handle("GET "+Path+"lost", d.forAdministrators(func(r *http.Request) (any, error) {
		err := front.Agreed(r.Context(), d.cluster)
		return d.lost(), err
	}))
	d.mux.HandleFunc("GET "+Path+"lost/messages/{id}", d.serveExport)
	d.mux.Handle("DELETE "+Path+"lost/messages/{id}", d.forAdministrators(d.discardMessages))
	d.mux.Handle("DELETE "+Path+"lost/changes/{term}", d.forAdministrators(d.discardChanges))
}

func (d *Driver) lost() *Lost {
	lost := &Lost{Messages: []LostMessages{}, Changes: []LostChanges{}}
	if l := d.link.Load(); l != nil {
		s := &l.state
		lost.Incomplete = s.Phase == standby.Fenced || s.Phase == standby.Joining && s.PeerTerm > s.Term
		lost.Promoted = s.Phase == standby.Primary && s.Term > 1 && s.Switched == 0
	}
	losses, changes := standby.Losses(d.o.Core.Documents)
	for _, l := range losses {
		if l.State || l.Messages == 0 { // the link discards these itself
			continue
		}
		o, _ := d.lostObject(&l)
		lost.Messages = append(lost.Messages, LostMessages{ID: l.Stream, Description: describeObject(o), Protocol: o.Protocol,
			VHost: o.VHost, Name: o.Name, Partition: o.Part, Term: l.Term, At: l.At, From: l.From, End: l.End, Count: l.Messages})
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

// lostObject returns what a stream was to its users before it was set aside, and the stream if it still exists.
func (d *Driver) lostObject(l *standby.Loss) (interop.Object, *core.Stream) {
	var former core.Stream
	stored := d.o.Core.Streams().Lookup(l.StoredAs)
	if stored != nil {
		former = *stored
	}
	former.Name = l.Name
	return sharing.ObjectOf(&former), stored
}

// warnings returns a reminder of what has been set aside, if anything.
func (l *Lost) warnings() []string {
	var messages int64
	changes := 0
	for _, m := range l.Messages {
		messages += m.Count
	}
	for _, c := range l.Changes {
		changes += c.Count
	}
	if messages == 0 && changes == 0 {
		return nil
	}
	return []string{fmt.Sprintf("This cluster has set aside data that was lost in a promotion (messages: %d, changes of "+
		"definitions: %d). To list it, run trine link lost.", messages, changes)}
}

// findLoss returns the loss that a request's path names.
func (d *Driver) findLoss(r *http.Request) (*standby.Loss, error) {
	if err := front.Agreed(r.Context(), d.cluster); err != nil {
		return nil, err
	}
	losses, _ := standby.Losses(d.o.Core.Documents)
	for _, l := range losses {
		if fmt.Sprint(l.Stream) == r.PathValue("id") {
			return &l, nil
		}
	}
	return nil, &core.Error{Op: "find lost messages", Name: r.PathValue("id"), Kind: core.NotExist}
}

func (d *Driver) discardMessages(r *http.Request) (any, error) {
	l, err := d.findLoss(r)
	if err != nil {
		return nil, err
	}
	if err := d.put(r.Context(), l.Discard()...); err != nil {
		return nil, err
	}
	d.o.Log.Info("discarded lost messages", "stream", l.Name, "from", l.From, "end", l.End)
	return nil, nil
}

func (d *Driver) discardChanges(r *http.Request) (any, error) {
	if err := front.Agreed(r.Context(), d.cluster); err != nil {
		return nil, err
	}
	_, changes := standby.Losses(d.o.Core.Documents)
	for _, c := range changes {
		if strconv.FormatInt(c.Term, 10) == r.PathValue("term") {
			return nil, d.put(r.Context(), core.Change{Key: c.Key()})
		}
	}
	return nil, &core.Error{Op: "find lost changes", Name: r.PathValue("term"), Kind: core.NotExist}
}
