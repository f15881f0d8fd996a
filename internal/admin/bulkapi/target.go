package bulkapi

import (
	"cmp"
	"fmt"
	"net/http"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// Selection names the queue, topic or exchange of a request.
type Selection struct {
	Name        string `query:"name" doc:"a queue or topic"`
	Protocol    string `query:"protocol" enum:"amqp,kafka,rocketmq" protocols:"true" doc:"needed if several protocols have the name"`
	VHost       string `query:"vhost"`
	Exchange    string `query:"exchange" doc:"an exchange to produce to, instead of name"`
	HeaderTypes bool   `query:"header_types" doc:"include header_types in the attributes"`
}

// request is an authenticated request with its selection.
type request struct {
	*http.Request
	Selection
}

func (a *API) open(r *httpjson.Request, q Selection) (*request, *monitor.Viewer) {
	return &request{r.Request, q}, monitor.ViewerOf(a.o.Gate, r.Caller)
}

// target returns the selected queue or topic. The operation only selects the remedy in an error; see authorizedTarget.
func (a *API) target(r *request, v *monitor.Viewer, op auth.Op) (*bulk.Target, error) {
	name, protocols := r.Name, interop.Names()
	if name == "" {
		return nil, core.Fail("find queue or topic", core.Invalid, "the parameter name is required")
	}
	if r.Protocol != "" {
		protocols = []string{r.Protocol}
	}
	found := a.findTargets(v, protocols, r.VHost, name)
	if len(found) == 0 {
		if err := front.Agreed(r.Context(), a.o.Cluster); err != nil {
			return nil, err
		}
		found = a.findTargets(v, protocols, r.VHost, name)
	}
	switch len(found) {
	case 0:
		return nil, a.targetNotFound(r, v, op, protocols)
	case 1:
		return found[0], nil
	}
	protocols = nil
	for _, t := range found {
		protocols = append(protocols, string(t.Protocol))
	}
	return nil, &core.Error{Op: "find queue or topic", Name: name, Kind: core.Conflict,
		Detail: fmt.Sprintf("the name exists in %s; specify the protocol", interop.Words(protocols, "and"))}
}

// findTargets returns the visible queues and topics of a name. It returns shared topics only if there are no others.
func (a *API) findTargets(v *monitor.Viewer, protocols []string, vhost, name string) []*bulk.Target {
	var own, shared []*bulk.Target
	for _, text := range protocols {
		p, host := interop.Protocol(text), vhost
		if p.HasVHosts() {
			host = cmp.Or(vhost, "/")
		} else if vhost != "" {
			continue
		}
		if !v.Sees(p, host, name) {
			continue
		}
		if t := a.o.Survey.Locate(p, host, name); t != nil {
			own = append(own, t)
		} else if t := a.sharedTarget(p, host, name); t != nil {
			shared = append(shared, t)
		}
	}
	if len(own) > 0 {
		return own
	}
	return shared
}

// sharedTarget returns the topic or stream queue of that name that another protocol shares with p, or nil.
func (a *API) sharedTarget(p interop.Protocol, vhost, name string) *bulk.Target {
	view, streams := a.o.Shares.Lookup(p, vhost, name)
	if view == nil {
		return nil
	}
	t := &bulk.Target{Protocol: p, Kind: bulk.Topic, VHost: vhost, Name: name, Partitions: len(streams), Streams: streams}
	if p.HasVHosts() {
		t.Kind = bulk.Stream
	}
	return t
}

// authorizedTarget is target for a caller who must be allowed to perform op.
func (a *API) authorizedTarget(r *request, v *monitor.Viewer, op auth.Op) (*bulk.Target, error) {
	t, err := a.target(r, v, op)
	if err != nil {
		return nil, err
	}
	t.HeaderTypes = r.HeaderTypes
	if t.Internal && op != auth.Read {
		return nil, &core.Error{Op: "produce to", Name: t.Name, Kind: core.Denied, Detail: "internal queues and topics are read-only"}
	}
	if t.Protocol.HasVHosts() && op == auth.Write { // AMQP checks the permission on the exchange instead
		return t, nil
	}
	return t, a.authorize(r, v, monitor.Needs(op, t.Protocol, t.VHost, t.Name)...)
}

// authorizeGroup checks that the caller may read t as a consumer group.
func (a *API) authorizeGroup(r *request, v *monitor.Viewer, t *bulk.Target, group string) error {
	if t.Kind != bulk.Topic || group == "" {
		return core.Fail("consume as group", core.Invalid, "a group name and a Kafka or RocketMQ topic are required")
	}
	if err := a.authorize(r, v, auth.Need{Resource: auth.Resource{Type: auth.Group, Name: group}, Op: auth.Read}); err != nil {
		return err
	}
	p, err := a.protocol(t)
	if checker, ok := p.(bulk.GroupChecker); ok {
		return checker.CheckGroup(group, t.Name)
	}
	return err
}

// TargetQuery is the query of DescribeTarget.
type TargetQuery struct {
	Selection
	Operation auth.Op `query:"operation" enum:"read,write" doc:"the default is read"`
}

// DescribeTarget returns the queue, topic or exchange that the request names, with the size limit of a produce request.
func (a *API) DescribeTarget(call *httpjson.Request, q TargetQuery) (*bulk.Target, error) {
	r, v := a.open(call, q.Selection)
	front.Refresh(r.Context(), a.o.Cluster) // without a quorum, the last known metadata is used
	op := cmp.Or(q.Operation, auth.Read)
	t, err := a.targetOrExchange(r, v, op, a.target)
	if err != nil {
		return nil, err
	}
	t.BytesMax = a.o.RequestMax
	return t, nil
}

// targetOrExchange returns the exchange in the request's parameters, or else the result of find.
func (a *API) targetOrExchange(r *request, v *monitor.Viewer, op auth.Op,
	find func(*request, *monitor.Viewer, auth.Op) (*bulk.Target, error)) (*bulk.Target, error) {
	if r.Exchange == "" {
		return find(r, v, op)
	}
	t := &bulk.Target{Protocol: "amqp", Kind: bulk.Exchange, VHost: cmp.Or(r.VHost, "/"), Name: r.Exchange}
	if !v.Sees(t.Protocol, t.VHost, t.Name) {
		if d := a.visibilityDenial(v, op, t.Protocol, t.VHost, t.Name); d != nil {
			return nil, d
		}
		return nil, &core.Error{Op: "find exchange", Name: t.Name, Kind: core.NotExist}
	}
	return t, nil
}
