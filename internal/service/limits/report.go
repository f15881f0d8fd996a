package limits

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"trine/internal/service/auth"
	"trine/internal/service/monitor"
	"trine/internal/util/english"
)

// Limit is one limit of a tenant, with its use.
type Limit struct {
	Kind  string `json:"kind" enum:"user,vhost,topics"`
	Name  string `json:"name"`
	Limit string `json:"limit"`
	Max   int64  `json:"max"`
	Used  int64  `json:"used" doc:"for a user's connections, the higher of RabbitMQ's protocols and the others"`
}

// List returns all limits, sorted by tenant.
func (l *Limiter) List() []Limit {
	all, cluster := []Limit{}, l.core.Cluster()
	rabbit := map[string]map[string]int64{"hosts": {}, "users": {}, "channels": {}}
	for _, d := range cluster.List(vhostUsagePrefix) {
		var part map[string]map[string]int64
		_ = json.Unmarshal(d.Value, &part) // RabbitMQ's front end ignores an invalid one too
		for name, total := range rabbit {
			add(total, part[name])
		}
	}
	local := l.LocalUsage()
	l.mu.Lock()
	remote := l.remote
	l.mu.Unlock()
	for _, t := range append(readTenants(cluster, VHost), readTenants(cluster, Topics)...) {
		for name, limit := range t.limits {
			one := Limit{t.kind, t.name, name, limit, rabbit["hosts"][t.name]}
			switch name {
			case MaxBytes:
				one.Used = local.Bytes[t.String()] + remote.Bytes[t.String()]
			case MaxPublishRate:
				one.Used = max(local.Rates[t.String()], remote.Rates[t.String()])
			case MaxPartitions, maxQueues:
				one.Used = int64(len(t.streams(l.core.Streams())))
			}
			all = append(all, one)
		}
	}
	for _, a := range l.limitedAccounts() {
		for name, limit := range a.Limits {
			used := rabbit["channels"][a.Name]
			if name == auth.ConnectionsMax {
				used = max(rabbit["users"][a.Name], local.Connections[a.Name]+remote.Connections[a.Name])
			}
			all = append(all, Limit{User, a.Name, name, int64(limit), used})
		}
	}
	slices.SortFunc(all, func(a, b Limit) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Limit, b.Limit))
	})
	return slices.DeleteFunc(all, func(one Limit) bool { return one.Max < 0 })
}

// warningsMax keeps the status readable if many tenants are at their limits.
const warningsMax = 10

// Warnings names the tenants that have reached a limit, beginning with those whose messages are refused. It omits limits
// of 0, which are prohibitions.
func (l *Limiter) Warnings() []monitor.Warning {
	if l == nil {
		return nil
	}
	return warningsFor(l.List())
}

func warningsFor(all []Limit) (warnings []monitor.Warning) {
	warn := func(format string, args ...any) {
		warnings = append(warnings, monitor.Warning{Kind: "limit_reached", Text: fmt.Sprintf(format+"; see trine limit list", args...)})
	}
	var bytes, others []Limit
	for _, one := range all {
		switch {
		case one.Max == 0 || one.Used < one.Max:
		case one.Limit == MaxBytes:
			bytes = append(bytes, one)
		default:
			others = append(others, one)
		}
	}
	reached := append(bytes, others...)
	for _, one := range reached[:min(len(reached), warningsMax)] {
		use := fmt.Sprintf("%d of %d", one.Used, one.Max)
		switch one.Limit {
		case MaxBytes:
			use = english.Bytes(one.Used) + " of " + english.Bytes(one.Max)
		case MaxPublishRate:
			use = english.Bytes(one.Max) + " per second"
		}
		warn("%s of %s is reached (%s), so more is refused or delayed", one.Limit, describe(one.Kind, one.Name), use)
	}
	if len(reached) > warningsMax {
		warn("%d limits are reached in total", len(reached))
	}
	return warnings
}
