package limits

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/service/definitions"
	"trine/internal/service/httpjson"
	"trine/internal/service/impact"
	"trine/internal/service/operation"
)

// Changes sets the limits that it names. A nil value removes one.
type Changes struct {
	Limits map[string]*int64 `json:"limits" required:"true" doc:"max-bytes, max-partitions and max-publish-rate; null removes a limit"`
}

type topicsQuery struct {
	Topics string `query:"topics" required:"true" doc:"a prefix followed by *, such as shop-*"`
}

// List is the response to GET /limits.
type List struct {
	Items []Limit `json:"items"`
}

// Routes returns the endpoints for limits. Those of users and virtual hosts are changed through RabbitMQ's API.
func (l *Limiter) Routes() []httpjson.Route {
	return []httpjson.Route{
		httpjson.Read(httpjson.Spec{Pattern: "GET limits", Access: httpjson.Administrator, Summary: "List the limits of tenants, with their use"},
			func(*httpjson.Request, httpjson.None) (List, error) { return List{l.List()}, nil }),
		httpjson.Change(httpjson.Spec{Pattern: "PATCH limits", Access: httpjson.Administrator, Summary: "Change the limits of the topics with a prefix"},
			func(r *httpjson.Request, q topicsQuery, c Changes) (*operation.Op[httpjson.None], error) {
				_ = front.Refresh(r.Context(), l.core.Cluster()) // without a majority, the change itself fails
				items, err := l.planTopics(q.Topics, c.Limits)
				return &operation.Op[httpjson.None]{Steps: impact.Steps(r.Context(), l.core, items...)}, err
			}),
	}
}

var topicPattern = regexp.MustCompile(`^[\w.%|-]{0,249}\*$`)

// OfTopics lists the limits that topics can have.
var OfTopics = []string{MaxBytes, MaxPartitions, MaxPublishRate}

// CheckValue returns an error if one of OfTopics cannot be set to a value, for topics or a virtual host.
func CheckValue(c front.Cluster, limit string, value int64) error {
	switch {
	case limit == MaxPublishRate && value == 0:
		return core.Fail("set limit", core.Invalid, "%s must be at least 1; to refuse all messages, set %s=0", limit, MaxBytes)
	case c.Version() < core.SafeDefaultsVersion: // older nodes would not enforce it
		return core.NeedsVersion("set "+limit, core.SafeDefaultsVersion)
	}
	return nil
}

// planTopics returns the change of the limits for a pattern, unless there is none.
func (l *Limiter) planTopics(pattern string, changes map[string]*int64) ([]*impact.Item, error) {
	const op = "limit topics"
	if !topicPattern.MatchString(pattern) {
		return nil, core.Fail(op, core.Invalid, "invalid pattern %q; specify a prefix followed by *, such as shop-*", pattern)
	}
	for name, value := range changes {
		switch {
		case !slices.Contains(OfTopics, name):
			return nil, core.Fail(op, core.Invalid, "unknown limit %q (use %s)", name, strings.Join(OfTopics, ", "))
		case value == nil:
		case *value < 0:
			return nil, core.Fail(op, core.Invalid, "%s must not be negative", name)
		default:
			if err := CheckValue(l.core.Cluster(), name, *value); err != nil {
				return nil, err
			}
		}
	}
	prefix := strings.TrimSuffix(pattern, "*")
	edit := func(d core.Document, _ bool) (before, after map[string]int64) {
		after = map[string]int64{}
		_ = json.Unmarshal(d.Value, &before) // an invalid document limits nothing
		maps.Copy(after, before)
		for name, value := range changes {
			if delete(after, name); value != nil {
				after[name] = *value
			}
		}
		return before, after
	}
	before, after := edit(l.core.Cluster().Get(topicsPrefix + prefix))
	if maps.Equal(before, after) {
		return nil, nil
	}
	item := &impact.Item{Change: operation.Change{Action: operation.Update, Kind: "limits of topics", Name: pattern},
		Record: audit.Change("quota.alter", pattern)}
	item.SetAll(texts(before), texts(after))
	for _, f := range item.Fields {
		item.Record.Details[f.Name] = f.To
	}
	item.Plan = func(tx *front.Tx) error {
		_, after := edit(tx.Get(topicsPrefix + prefix))
		if len(after) == 0 {
			tx.Delete(topicsPrefix + prefix)
			tx.Delete(partitionsPrefix + prefix)
			return nil
		}
		value, err := json.Marshal(after)
		tx.Put(topicsPrefix+prefix, value)
		return err
	}
	return []*impact.Item{item}, item.Preview(l.core.Cluster())
}

func texts(limits map[string]int64) map[string]string {
	all := map[string]string{}
	for name, n := range limits {
		all[name] = strconv.FormatInt(n, 10)
	}
	return all
}

const section = "topic_limits"

// entry has all limits for one pattern in a file of definitions.
type entry struct {
	Topics string           `json:"topics" required:"true"`
	Limits map[string]int64 `json:"limits" required:"true"`
}

// Sections implements definitions.Provider.
func (*Limiter) Sections() []string { return []string{section} }

// Export implements definitions.Provider.
func (l *Limiter) Export(context.Context, definitions.Request) (map[string]any, error) {
	var entries []entry
	sections := map[string]any{}
	for _, t := range readTenants(l.core.Cluster(), Topics) {
		entries = append(entries, entry{t.name, t.limits})
		sections[section] = entries
	}
	return sections, nil
}

// Plan implements definitions.Provider.
func (l *Limiter) Plan(ctx context.Context, r definitions.Request) (operation.Steps, error) {
	var all []*impact.Item
	replace := func(e *entry) error {
		changes := map[string]*int64{MaxBytes: nil, MaxPartitions: nil, MaxPublishRate: nil}
		for name, value := range e.Limits {
			changes[name] = &value
		}
		items, err := l.planTopics(e.Topics, changes)
		all = append(all, items...)
		return err
	}
	listed, err := definitions.EachNamed(r, section, func(e *entry) string { return e.Topics }, replace)
	for _, t := range readTenants(l.core.Cluster(), Topics) {
		if err == nil && r.Prunes(section) && !listed[t.name] {
			err = replace(&entry{Topics: t.name})
		}
	}
	return impact.Steps(ctx, l.core, all...), err
}
