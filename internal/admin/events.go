package admin

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"time"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// Events are what happened lately, the newest first, as the nodes remember it that answer.
type Events struct {
	Items   []events.Event `json:"items"`
	More    bool           `json:"more,omitempty"`    // older ones were left out: there are more than asked for
	Missing []core.NodeID  `json:"missing,omitempty"` // nodes that did not answer
}

type eventsQuery struct {
	Since core.Stamp `query:"since" doc:"the earliest time"`
	Kind  string     `query:"kind" enum:"refused,node,election,loss,version,transfer,link"`
	Max   *int       `query:"max" minimum:"0" doc:"the most events (default 1,000)"`
	Here  bool       `query:"here" hidden:"true"`
}

func (a *Admin) recent(r *httpjson.Request, q eventsQuery) (*Events, error) {
	c := a.side.Load()
	own := a.events.Since(q.Since, q.Kind)
	for i := range own {
		own[i].Node = cmp.Or(own[i].Node, c.Self().Node)
	}
	all := &Events{Items: own}
	if !q.Here {
		ask := httpjson.EncodeQuery(eventsQuery{Since: q.Since, Kind: q.Kind, Here: true})
		theirs, missing := monitor.Gather[Events](r.Context(), c.Cluster(), c.nodes, "/api/trine/v1/events?"+ask.Encode())
		for _, t := range theirs {
			all.Items = append(all.Items, t.V.Items...)
		}
		all.Items, all.Missing = merged(all.Items), missing
		if q.Kind == "" || q.Kind == events.EventLoss {
			all.Items = append(all.Items, health.LossEvents(c, q.Since)...)
			slices.SortStableFunc(all.Items, func(a, b events.Event) int { return cmp.Compare(b.At, a.At) })
		}
	}
	if most := *cmp.Or(q.Max, new(1000)); len(all.Items) > most {
		all.Items, all.More = all.Items[:most], true
	}
	return all, nil
}

// refusals counts the clients that were refused since a time, on all nodes that answer.
func (a *Admin) refusals(ctx context.Context, c *side, since time.Time) (n int) {
	at := core.Stamp(since.UnixMilli())
	own := a.events.Since(at, events.EventRefused)
	ask := url.Values{"here": {"1"}, "since": {strconv.FormatInt(int64(at), 10)}, "kind": {events.EventRefused}}
	theirs, _ := monitor.Gather[Events](ctx, c.Cluster(), c.nodes, "/api/trine/v1/events?"+ask.Encode())
	for _, t := range theirs {
		own = append(own, t.V.Items...)
	}
	for i := range own {
		n += own[i].Times
	}
	return n
}

// sameMs is within what time several nodes tell of the same.
const sameMs = 5000

// merged sorts events, and leaves of those that several nodes saw the earliest.
func merged(all []events.Event) []events.Event {
	slices.SortStableFunc(all, func(a, b events.Event) int { return cmp.Compare(a.At, b.At) })
	type about struct {
		node       core.NodeID
		kind, text string
	}
	seen := map[about]core.Stamp{}
	all = slices.DeleteFunc(all, func(e events.Event) bool {
		if e.Kind == events.EventRefused {
			return false
		}
		key := about{e.Node, e.Kind, e.Text}
		if at, known := seen[key]; known && e.At-at < sameMs {
			return true
		}
		seen[key] = e.At
		return false
	})
	slices.Reverse(all)
	return all
}
