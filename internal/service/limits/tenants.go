package limits

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/definitions"
	"trine/internal/service/impact"
)

// The kinds of tenants.
const (
	User   = "user"
	VHost  = "vhost"
	Topics = "topics"
)

// The limits that this package enforces, besides auth.ConnectionsMax.
const (
	MaxBytes       = "max-bytes"
	MaxPartitions  = "max-partitions"
	MaxPublishRate = "max-publish-rate" // in bytes per second on each node

	maxQueues = "max-queues"
)

const (
	topicsPrefix     = "limits/topics/"
	partitionsPrefix = "cluster/limits/partitions/"

	// These belong to RabbitMQ's front end.
	vhostLimitsPrefix = "amqp/l/"
	vhostUsagePrefix  = "amqp/n/"
	vhostQueuesPrefix = "amqp/q/"
	vhostDelaysPrefix = "amqp/d/"
)

// tenant is a virtual host or a topic prefix with its limits. A negative value means no limit.
type tenant struct {
	kind, name string // the name of a prefix ends in *
	limits     map[string]int64
}

func (t *tenant) String() string { return describe(t.kind, t.name) }

func describe(kind, name string) string {
	return fmt.Sprintf(map[string]string{User: "user %q", VHost: "virtual host %q", Topics: "topics %q"}[kind], name)
}

// limit returns a limit, and whether it is set.
func (t *tenant) limit(name string) (int64, bool) {
	n, set := t.limits[name]
	return n, set && n >= 0
}

// readTenants returns the tenants of one kind that have limits.
func readTenants(c front.Cluster, kind string) (all []tenant) {
	prefix := map[string]string{VHost: vhostLimitsPrefix, Topics: topicsPrefix}[kind]
	for _, d := range c.List(prefix) {
		t := tenant{kind: kind, name: strings.TrimPrefix(d.Key, prefix)}
		if kind == Topics {
			t.name += "*"
		} else {
			t.name, _ = url.PathUnescape(t.name) // only % and / are escaped
		}
		if json.Unmarshal(d.Value, &t.limits) == nil {
			all = append(all, t)
		}
	}
	return all
}

var escapeVHost = strings.NewReplacer("%", "%25", "/", "%2F").Replace

// streams returns a tenant's queues or partitions.
func (t *tenant) streams(streams front.Streams) (all []*core.Stream) {
	if t.kind == VHost {
		return streams.List(vhostQueuesPrefix + escapeVHost(t.name) + "/")
	}
	for _, idiom := range interop.All() {
		if !idiom.VHosts {
			for _, s := range streams.List(idiom.Logs + strings.TrimSuffix(t.name, "*")) {
				if t.hasPartition(s) {
					all = append(all, s)
				}
			}
		}
	}
	return all
}

// delayStores returns the streams in which the exchanges of a virtual host keep their delayed messages.
func (t *tenant) delayStores(streams front.Streams) []*core.Stream {
	if t.kind != VHost {
		return nil
	}
	return streams.List(vhostDelaysPrefix + escapeVHost(t.name) + "/")
}

// hasPartition reports whether a stream is a partition of one of the tenant's topics. Internal topics belong to no
// tenant, because consumers need them.
func (t *tenant) hasPartition(s *core.Stream) bool {
	o := sharing.ObjectOf(s)
	return o.Kind == "topic" && !o.Internal && strings.HasPrefix(o.Name, strings.TrimSuffix(t.name, "*"))
}

// ReservePartitions returns an error of the kind core.Full if new partitions or RocketMQ queues would exceed a limit.
// example is the stream name of one of them. Call it before adding them to tx, which is nil if the request is only validated.
func ReservePartitions(tx *front.Tx, c front.Core, example string, count int) error {
	for _, t := range readTenants(c.Cluster(), Topics) {
		limit, set := t.limit(MaxPartitions)
		if !set || count == 0 || !t.hasPartition(&core.Stream{Definition: core.Definition{Name: example}}) {
			continue
		}
		key, used, guarded := partitionsPrefix+strings.TrimSuffix(t.name, "*"), 0, false
		if tx != nil {
			tx.Depend(key) // before the count, which must not be older
			used = t.countNew(c.Streams(), tx.Changes())
			guarded = used > 0
		}
		if used += len(t.streams(c.Streams())); int64(used+count) > limit {
			return t.tooManyPartitions(used, count)
		}
		if tx != nil && !guarded {
			tx.Put(key, fmt.Append(nil, used+count, c.Cluster().Now().Wall))
		}
	}
	return nil
}

// CheckDefinitions returns an error of the kind core.Full if the partitions that some items of a file create would exceed
// a limit, together with those of the earlier calls for the same request.
func CheckDefinitions(r definitions.Request, c front.Core, items []*impact.Item) error {
	for _, t := range readTenants(c.Cluster(), Topics) {
		limit, set := t.limit(MaxPartitions)
		if !set {
			continue
		}
		count := r.NewPartitions[t.name]
		for _, item := range items {
			count += t.countNew(c.Streams(), item.Puts)
		}
		if used := len(t.streams(c.Streams())); count > 0 && int64(used+count) > limit {
			return t.tooManyPartitions(used, count)
		}
		if r.NewPartitions != nil {
			r.NewPartitions[t.name] = count
		}
	}
	return nil
}

func (t *tenant) tooManyPartitions(used, count int) error {
	return core.Fail("add partitions", core.Full, "the %s have %d partitions, and %d more would exceed their limit of %d (%s)",
		t, used, count, t.limits[MaxPartitions], MaxPartitions)
}

// countNew returns how many of the tenant's partitions some changes create.
func (t *tenant) countNew(streams front.Streams, changes []core.Change) (count int) {
	for i := range changes {
		if d := changes[i].Define; d != nil && t.hasPartition(&core.Stream{Definition: *d}) && streams.Lookup(d.Name) == nil {
			count++
		}
	}
	return count
}
