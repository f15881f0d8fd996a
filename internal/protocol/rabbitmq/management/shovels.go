package management

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"trine/internal/protocol/rabbitmq/shovel"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
)

var shovelRoutes = []route{
	{"GET", "shovels", observers, false, (*server).shovels},
	{"GET", "shovels/*", observers, true, (*server).shovels},
	{"GET", "shovels/vhost/*/*", observers, false, (*server).shovelParameter},
	{"DELETE", "shovels/vhost/*/*", policymakers, false, (*server).deleteShovel},
	{"DELETE", "shovels/vhost/*/*/restart", observers, false, (*server).restartShovel},
}

func (s *server) shovels(c *call) (any, error) {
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

func (s *server) shovelParameter(c *call) (any, error) { return s.parameter(asParameterCall(c)) }

func (s *server) deleteShovel(c *call) (any, error) { return s.clearParameter(asParameterCall(c)) }

func (s *server) restartShovel(c *call) (any, error) { return nil, s.restartTransfer(c, shovel.Kind) }

// checkShovel validates a shovel that the caller sets or starts, including the caller's access to its local ends.
func (s *server) checkShovel(c *call, name string, value any) error {
	d, err := shovel.Parse(name, value)
	if errors.Is(err, shovel.ErrAMQP10) && c.Method == http.MethodPut {
		return nil // earlier releases stored it too, and tools depend on that; it is listed as stopped
	}
	if err == nil {
		err = d.CheckVersion(s.f.Core().Cluster().Version())
	}
	if err != nil {
		return err
	}
	author := s.author(c)
	for _, u := range slices.Concat(d.Source.URIs, d.Dest.URIs) {
		switch {
		case !u.Local() || u.HasLogin():
		case author.OAuth && !author.Unrestricted:
			return transfer.ErrTokenAuthor
		case !s.f.View().HasHost(u.VHost) || !author.Unrestricted && !s.enters(c, u.VHost):
			return fmt.Errorf("user %q may not connect to vhost %q", c.User, u.VHost)
		}
	}
	return nil
}
