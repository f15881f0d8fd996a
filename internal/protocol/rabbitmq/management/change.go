package management

import (
	"net/http"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/httpjson"
)

// handler returns a value to encode as JSON, an emptyResponse, a *download, or nil for 204 No Content.
type handler func(*call) (any, error)

// noQuery is the query of a route that has no parameters besides dry_run and confirm.
type noQuery struct{}

// putQuery is the query of a route that stores an object.
type putQuery struct {
	Mode operations.Mode `query:"mode" enum:"create,alter"`
}

// change returns the handler of an administrative change. plan must not change anything. It is called once this node's
// metadata is up to date, and its operation is then described or applied.
func change[Q any](s *Server, plan func(*call, Q) (*operations.Op, error)) handler {
	return func(c *call) (any, error) {
		var query Q
		var planning httpjson.Planning
		if err := httpjson.DecodeQuery(c.URL.RawQuery, &query, &planning); err != nil {
			return nil, apijson.Bad(httpjson.Message(err))
		}
		c.session = &operations.Session{Service: s.ops, Caller: c.Principal, Client: c.info(), Administrator: c.is(administrators),
			SkipCounts: planning == httpjson.Planning{}}
		op, err := plan(c, query)
		if err != nil {
			return nil, err
		}
		if planning.Confirm != "" { // unlike the errors of the steps, this one needs a conversion
			if err := op.Plan().Check(planning.Confirm); err != nil {
				return nil, apijson.NewError(httpjson.Status(err), core.KindOf(err).String(), httpjson.Message(err))
			}
		}
		if planning.DryRun {
			return op.Plan(), nil
		}
		if err := op.Apply(c.Context()); err != nil {
			return nil, err
		}
		if c.success != nil {
			return c.success(op.Result), nil
		}
		return nil, nil
	}
}

// put is like change, and responds with the status 201 if the object is new.
func put[Q any](s *Server, plan func(*call, Q) (*operations.Op, error)) handler {
	return change(s, func(c *call, query Q) (*operations.Op, error) {
		c.success = func(created bool) any {
			if created {
				return emptyResponse{status: http.StatusCreated}
			}
			return nil
		}
		return plan(c, query)
	})
}

// respondWith sets the response to a change that succeeds.
func (c *call) respondWith(status int, location string) {
	c.success = func(bool) any { return emptyResponse{status, location} }
}

// unplanned returns the handler of a route that publishes or takes messages, and so has no dry run.
func unplanned(handle handler) handler {
	return func(c *call) (any, error) {
		if q := c.URL.Query(); q.Has("dry_run") || q.Has("confirm") {
			return nil, apijson.Bad("this endpoint supports neither dry_run nor confirm")
		}
		return handle(c)
	}
}

// fields reads a body that must have the keys, except in the mode Alter.
func (c *call) fields(mode operations.Mode, keys ...string) (object, error) {
	if mode == operations.Alter {
		keys = nil
	}
	return c.body(keys...)
}

// keep sets a field of a request to its current value if the body omits it.
func keep[T any](body object, key string, field *T, current T) {
	if body[key] == nil {
		*field = current
	}
}
