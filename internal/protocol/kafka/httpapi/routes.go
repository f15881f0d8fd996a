package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// Path is the path of all routes.
const Path = httpjson.Prefix + "topics"

// Disabled replaces the routes on a node without Kafka listeners.
var Disabled = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
	httpjson.WriteProblem(w, http.StatusNotFound, core.Unavailable,
		errors.New("the Kafka protocol is disabled on this node; send the request to another node"))
})

type protocolQuery struct {
	Protocol string `query:"protocol" enum:"kafka" doc:"RocketMQ's topics are at /rocketmq/topics"`
}

type topicQuery struct {
	protocolQuery
	Name string `query:"name" required:"true" doc:"the topic's name"`
}

type (
	none = httpjson.None
	op   = operation.Op[none]
)

type handlers struct {
	*Operations
	gate *auth.Gate
}

// Routes returns the endpoints for Kafka's topics. They need the same permissions as Kafka's requests.
func Routes(o *Operations, gate *auth.Gate) []httpjson.Route {
	h := handlers{o, gate}
	spec := func(method, summary string, status int) httpjson.Spec {
		return httpjson.Spec{Pattern: method + " topics", Access: httpjson.Permissions, Summary: summary, Status: status, Timeout: 30 * time.Second}
	}
	return []httpjson.Route{
		httpjson.Read(spec("GET", "Get a Kafka topic's settings", 0), h.describe),
		httpjson.Change(spec("POST", "Create a Kafka topic", http.StatusCreated), h.create),
		httpjson.Change(spec("PATCH", "Change a Kafka topic's settings, partitions or replication factor", 0), h.alter),
		httpjson.Change(spec("DELETE", "Delete a Kafka topic and its messages", 0), h.delete),
		httpjson.Read(httpjson.Spec{Pattern: "GET kafka/quotas", Access: httpjson.Administrator, Summary: "List Kafka's quotas"}, h.listQuotas),
		httpjson.Change(httpjson.Spec{Pattern: "PATCH kafka/quotas", Access: httpjson.Administrator, Summary: "Change a user's Kafka quotas"},
			h.alterQuota),
	}
}

func onTopic(op auth.Op, name string) auth.Need {
	return auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: name}, Op: op}
}

func onCluster(op auth.Op) auth.Need {
	return auth.Need{Resource: auth.Resource{Type: auth.Cluster}, Op: op}
}

// allowEither requires a permission for the topic or for the cluster.
func (h handlers) allowEither(r *httpjson.Request, op auth.Op, name string) error {
	if h.gate.Check(r.Caller, onCluster(op)) == nil {
		return nil
	}
	return r.Allow(onTopic(op, name))
}

func (h handlers) describe(r *httpjson.Request, q topicQuery) (*Description, error) {
	_ = front.Refresh(r.Context(), h.Node.Cluster()) // without a majority, the last known metadata is used
	if err := h.gate.Check(r.Caller, onTopic(auth.DescribeConfigs, q.Name)); err != nil {
		// The new error is not recorded as an event, because the console sends this for everyone who views a topic.
		return nil, core.Fail("read settings", core.KindOf(err), "%s", httpjson.Message(err))
	}
	return h.Describe(q.Name)
}

func (h handlers) create(r *httpjson.Request, _ protocolQuery, t NewTopic) (*operation.Op[*Created], error) {
	if err := h.allowEither(r, auth.Create, t.Name); err != nil {
		return nil, err
	}
	o, err := h.Create(r.Context(), t)
	if err == nil {
		h.charge(r, &o.Steps, o.Result.Partitions)
	}
	return o, err
}

func (h handlers) alter(r *httpjson.Request, q topicQuery, change TopicChange) (*op, error) {
	if cmp.Or(change.Name, q.Name) != q.Name {
		return nil, &core.Error{Op: "change topic", Name: q.Name, Kind: core.Invalid, Detail: "a topic cannot be renamed"}
	}
	var needs []auth.Need
	if change.Partitions != nil {
		needs = append(needs, onTopic(auth.Alter, q.Name))
	}
	if change.Copies != nil { // as for a reassignment
		needs = append(needs, onCluster(auth.Alter))
	}
	if len(change.Settings) > 0 || needs == nil {
		needs = append(needs, onTopic(auth.AlterConfigs, q.Name))
	}
	if err := r.Allow(needs...); err != nil {
		return nil, err
	}
	o, err := h.Alter(r.Context(), q.Name, change.Properties)
	if err == nil && change.Partitions != nil {
		h.charge(r, &o.Steps, *change.Partitions-h.partitions(q.Name))
	}
	return o, err
}

func (h handlers) delete(r *httpjson.Request, q topicQuery, _ none) (*op, error) {
	if _, err := h.find(q.Name); err != nil && h.gate.Check(r.Caller, onTopic(auth.Describe, q.Name)) == nil {
		return nil, err
	}
	if err := h.allowEither(r, auth.Delete, q.Name); err != nil {
		return nil, err
	}
	o, err := h.Delete(r.Context(), q.Name)
	if err == nil {
		h.charge(r, &o.Steps, h.partitions(q.Name))
	}
	return o, err
}

func (h handlers) partitions(topic string) int {
	if t := h.Topics.Get(topic); t != nil {
		return len(t.Partitions)
	}
	return 0
}

// charge adds a first step that counts created or deleted partitions against the caller's controller_mutation_rate.
func (h handlers) charge(r *httpjson.Request, steps *operation.Steps, partitions int) {
	var charged operation.Steps
	charged.Add(func(context.Context) error {
		refused, wait := h.Quotas.Mutate(h.Node.Now().Mono, cmp.Or(r.Caller.QualifiedName(), "ANONYMOUS"), "trine", max(partitions, 0), true)
		if refused && partitions > 0 {
			return core.Fail("change partitions", core.Unavailable, "the quota controller_mutation_rate is exceeded; retry in %d s", wait/core.Second+1)
		}
		return nil
	})
	charged.Include(*steps)
	*steps = charged
}
