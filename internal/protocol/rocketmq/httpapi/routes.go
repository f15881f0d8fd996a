package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/impact"
	"trine/internal/service/operation"
)

// Operations plans the changes of topics, groups and brokers. Its callers check the permissions.
type Operations struct {
	Core  front.Core
	Admin *admin.Service
}

type (
	none = httpjson.None
	op   = operation.Op[none]
)

type protocolQuery struct {
	Protocol string `query:"protocol" enum:"rocketmq"`
}

type nameQuery struct {
	protocolQuery
	Name string `query:"name" required:"true"`
}

// Routes returns the endpoints for RocketMQ. They need the same permissions as mqadmin's requests, in which changing a
// topic or group counts as creating it.
func Routes(o *Operations) []httpjson.Route {
	spec := func(pattern, summary string) httpjson.Spec {
		s := httpjson.Spec{Pattern: pattern, Access: httpjson.Permissions, Summary: summary}
		if strings.HasPrefix(pattern, http.MethodPost) {
			s.Status = http.StatusCreated
		}
		return s
	}
	return []httpjson.Route{
		describe(o, spec("GET rocketmq/topics", "Get a RocketMQ topic's message type, brokers and settings"), auth.Queue, o.DescribeTopic),
		create(spec("POST rocketmq/topics", "Create a RocketMQ topic"), auth.Queue, o.CreateTopic),
		change(o, spec("PATCH rocketmq/topics", "Change a RocketMQ topic"), auth.Queue, auth.Create, o.AlterTopic),
		change(o, spec("DELETE rocketmq/topics", "Delete a RocketMQ topic from all brokers"), auth.Queue, auth.Delete, o.DeleteTopic),
		describe(o, spec("GET rocketmq/groups", "Get a RocketMQ consumer group's settings"), auth.Group, o.DescribeGroup),
		create(spec("POST rocketmq/groups", "Create a RocketMQ consumer group"), auth.Group, o.CreateGroup),
		change(o, spec("PATCH rocketmq/groups", "Change a RocketMQ consumer group's settings"), auth.Group, auth.Create, o.AlterGroup),
		httpjson.Read(spec("GET rocketmq/brokers", "List the RocketMQ brokers with their modes, settings and warnings"),
			func(r *httpjson.Request, _ protocolQuery) (BrokerList, error) {
				if err := o.allow(r, auth.Cluster, "", auth.Describe); err != nil {
					return BrokerList{}, err
				}
				return o.ListBrokers(), nil
			}),
		change(o, spec("PATCH rocketmq/brokers", "Change a RocketMQ broker's mode or settings"), auth.Cluster, auth.Alter, o.AlterBroker),
	}
}

// allow checks a permission. Before a read, it also waits for changes that were made through other nodes, if it can.
func (o *Operations) allow(r *httpjson.Request, of auth.Type, name string, op auth.Op) error {
	needs := []auth.Need{{Resource: auth.Resource{Type: auth.Cluster, Name: o.Admin.ClusterName()}, Op: op}}
	if of != auth.Cluster {
		needs = acl.Needs(of, name, op)
	}
	err := r.Allow(needs...)
	if err == nil && r.Method == http.MethodGet {
		_ = front.Refresh(r.Context(), o.Core.Cluster())
	}
	return err
}

func describe[R any](o *Operations, s httpjson.Spec, of auth.Type, get func(context.Context, string) (*R, error)) httpjson.Route {
	return httpjson.Read(s, func(r *httpjson.Request, q nameQuery) (*R, error) {
		if err := o.allow(r, of, q.Name, auth.Describe); err != nil {
			return nil, err
		}
		return get(r.Context(), q.Name)
	})
}

func create[B interface{ name() string }, R any](s httpjson.Spec, of auth.Type, plan func(context.Context, B) (*operation.Op[R], error)) httpjson.Route {
	return httpjson.Change(s, func(r *httpjson.Request, _ protocolQuery, body B) (*operation.Op[R], error) {
		if err := r.Allow(acl.Needs(of, body.name(), auth.Create)...); err != nil {
			return nil, err
		}
		return plan(r.Context(), body)
	})
}

func change[B any](o *Operations, s httpjson.Spec, of auth.Type, need auth.Op, plan func(context.Context, string, B) (*op, error)) httpjson.Route {
	return httpjson.Change(s, func(r *httpjson.Request, q nameQuery, body B) (*op, error) {
		if err := o.allow(r, of, q.Name, need); err != nil {
			return nil, err
		}
		return plan(r.Context(), q.Name, body)
	})
}

func newItem(action operation.Action, kind, name string) *impact.Item {
	return &impact.Item{Change: operation.Change{Action: action, Kind: kind, Protocol: string(interop.Name), Name: name}}
}

func invalid(format string, args ...any) error {
	return &core.Error{Op: "invalid request", Kind: core.Invalid, Detail: fmt.Sprintf(format, args...)}
}

// unknownSetting returns the error for a name that is not in known.
func unknownSetting(name string, known []string) error {
	return invalid("%v", protocol.UnknownSetting(name, known, "docs/rocketmq/COMPATIBILITY.md"))
}

// setAttribute adds a change to the attributes of a topic or group. A nil value removes the attribute.
func setAttribute(changes map[string]string, name string, value *string) {
	if value == nil {
		changes["-"+name] = ""
		return
	}
	changes["+"+name] = *value
}
