package management

import (
	"maps"
	"time"

	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/shovel"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
)

func (s transferAPI) shovelRoutes() []route {
	return []route{
		{"GET", "shovels", observers, false, s.shovels},
		{"GET", "shovels/*", observers, true, s.shovels},
		{"GET", "shovels/vhost/*/*", observers, false, s.shovelParameter},
		{"DELETE", "shovels/vhost/*/*", policymakers, false, change(s.Server, s.deleteShovel)},
		{"DELETE", "shovels/vhost/*/*/restart", observers, false, change(s.Server, s.restartShovel)},
	}
}

func (s transferAPI) shovels(c *call) (any, error) {
	all := []object{}
	for _, t := range s.transfers(c, shovel.Kind, c.arg(1)) {
		all = append(all, shovelObject(t))
	}
	return all, nil
}

// shovelObject returns a shovel's status. rabbitmqadmin cannot decode a list with a state other than starting, running
// or terminated, so the exact state is in trine_state.
func shovelObject(t transfer.Status) object {
	o := object{"name": t.Name, "vhost": t.VHost, "type": "dynamic", "node": topology.NodeName(t.Node),
		"timestamp": t.Since.UTC().Format(time.DateTime), "state": string(t.State), "forwarded": t.Forwarded, "pending": t.Pending}
	maps.Copy(o, t.Info)
	switch {
	case t.State == transfer.Failed:
		o["state"] = "terminated"
	case t.State == transfer.Running && t.Blocked:
		o["state"] = "blocked"
		o["reason"] = "the destination does not accept messages; its queue may be full or unavailable, or its broker may have a resource alarm"
	case t.State == transfer.Running && t.Throttled:
		o["state"] = "flow"
	}
	o["trine_state"] = o["state"]
	switch t.State {
	case transfer.Running:
		o["blocked_status"], o["state"] = o["state"], "running"
	case transfer.Stopped:
		o["state"] = "terminated"
	}
	if t.Reason != "" {
		o["reason"] = t.Reason
	}
	return o
}

// asParameterCall returns a request for /api/shovels/vhost/VHOST/NAME as one for /api/parameters/shovel/VHOST/NAME.
func asParameterCall(c *call) *call {
	same := *c
	same.path = []string{"parameters", shovel.Kind, c.arg(2), c.arg(3)}
	return &same
}

func (s transferAPI) shovelParameter(c *call) (any, error) {
	return parameterAPI(s).parameter(asParameterCall(c))
}

func (s transferAPI) deleteShovel(c *call, q noQuery) (*operations.Op, error) {
	return parameterAPI(s).clearParameter(asParameterCall(c), q)
}

func (s transferAPI) restartShovel(c *call, _ noQuery) (*operations.Op, error) {
	return s.restartTransfer(c, shovel.Kind)
}
