package admin

import (
	"context"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// Shared is what clients of one protocol are shown of another's. Names have their protocol
// before them: kafka/orders.
type Shared struct {
	Name string `json:"name"` // as its owner calls it
	With string `json:"with"` // as the others do
	Logs int    `json:"logs"`
}

// Share is a request to share a topic with other protocols.
type Share struct {
	With []string `json:"with" required:"true" doc:"each a protocol, or PROTOCOL/NAME for another name there"`
}

type sharedQuery struct {
	Name string `query:"name" doc:"the topic as PROTOCOL/NAME"`
}

type unshareQuery struct {
	sharedQuery
	With []sharing.Protocol `query:"with" enum:"amqp,kafka,rocketmq" protocols:"true" doc:"the default is all protocols"`
}

// split returns the owner of the topic and its name there.
func (q sharedQuery) split() (sharing.Protocol, string, error) {
	owner, name, ok := strings.Cut(q.Name, "/")
	if !ok {
		return "", "", &core.Error{Op: "share", Name: q.Name, Kind: core.Invalid,
			Detail: "the name must start with its protocol: amqp/, kafka/ or rocketmq/"}
	}
	return sharing.Protocol(owner), name, nil
}

func (a *Admin) shared(_ *httpjson.Request, q sharedQuery) ([]Shared, error) {
	all := []Shared{}
	for _, v := range a.side.Load().shared.All() {
		if of := string(v.Owner) + "/" + v.Of; q.Name == "" || q.Name == of {
			all = append(all, Shared{Name: of, With: string(v.With) + "/" + v.Name, Logs: len(v.Logs)})
		}
	}
	return all, nil
}

func (a *Admin) planShare(r *httpjson.Request, q sharedQuery, ask Share) (*operation.Op[[]Shared], error) {
	c := a.side.Load()
	owner, name, err := q.split()
	if err != nil {
		return nil, err
	}
	var with []sharing.Wish
	for _, w := range ask.With {
		p, as, _ := strings.Cut(w, "/")
		with = append(with, sharing.Wish{With: sharing.Protocol(p), Name: as})
	}
	var changes []operation.Change
	_, err = front.Preview(c.Cluster(), func(tx *front.Tx) error {
		added, err := c.shared.PlanShare(tx, owner, name, with)
		for _, w := range added {
			changes = append(changes, operation.Change{Action: operation.Create, Kind: "share", Name: string(w.With) + "/" + w.Name,
				Text:   fmt.Sprintf("Share %q with %s as %q", q.Name, w.With, w.Name),
				Widens: []string{fmt.Sprintf("%s clients that may use the name %q can use the messages of %q", w.With, w.Name, q.Name)}})
		}
		return err
	})
	return a.changeShared(r, q, func(done func(error)) { c.shared.Share(owner, name, with, done) }, changes), err
}

func (a *Admin) planUnshare(r *httpjson.Request, q unshareQuery, _ httpjson.None) (*operation.Op[[]Shared], error) {
	c := a.side.Load()
	owner, name, err := q.split()
	if err != nil {
		return nil, err
	}
	views, err := front.Await(r.Context(), func(done func([]*sharing.View, error)) { c.shared.PlanUnshare(owner, name, q.With, done) })
	var changes []operation.Change
	for _, v := range views {
		text := fmt.Sprintf("Stop sharing %q with %s", q.Name, v.With)
		if v.With.HasVHosts() {
			text += ", and delete its bindings there"
		}
		changes = append(changes, operation.Change{Action: operation.Delete, Kind: "share", Name: string(v.With) + "/" + v.Name, Text: text})
	}
	return a.changeShared(r, q.sharedQuery, func(done func(error)) { c.shared.Unshare(owner, name, q.With, done) }, changes), err
}

// changeShared returns an operation whose result lists the shares that the topic has afterward.
func (a *Admin) changeShared(r *httpjson.Request, q sharedQuery, change func(done func(error)), changes []operation.Change) *operation.Op[[]Shared] {
	return operation.Single(func(ctx context.Context) ([]Shared, error) {
		if err := front.AwaitDone(ctx, change); err != nil {
			return nil, err
		}
		return a.shared(r, q)
	}, changes...)
}
