package federation

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/service/auth"
)

// Kind is the transfer.Spec.Kind of federation links.
const Kind = "federation"

// Register makes the supervisor run the links that the front end's parameters and policies define.
func Register(f *amqp091.Front, supervisor *transfer.Supervisor, log *slog.Logger) {
	p := &planner{front: f, supervisor: supervisor, log: log}
	supervisor.Register(Kind, p.specs)
}

// StatusName returns RabbitMQ's name for the state of a link.
func StatusName(state transfer.State) string {
	switch state {
	case transfer.Failed:
		return "error"
	case transfer.Stopped:
		return "shutdown"
	}
	return string(state)
}

// planner derives links from the topology.
type planner struct {
	front      *amqp091.Front
	supervisor *transfer.Supervisor
	log        *slog.Logger
}

// source is a selected upstream after validation.
type source struct {
	*upstream
	upstreamName string
	authors      []transfer.Author // of its parameters
	uriAuthor    transfer.Author   // supplied the URI; local connections log in as this user
	version      string            // changes with its parameters
	stopped      string            // why its links must not run, or ""
}

func (p *planner) specs() []transfer.Spec {
	view := p.front.View()
	var specs []transfer.Spec
	for _, host := range view.Hosts() {
		selections := map[[2]string][]source{} // by the policy's key and value
		seen := map[string]bool{}              // a set may list an upstream twice
		for _, object := range view.Federated(host.Name) {
			selector := [2]string{object.Key, object.Value}
			if _, ok := selections[selector]; !ok {
				selections[selector] = p.sources(host.Name, object.Key, object.Value)
			}
			for _, from := range selections[selector] {
				if object.Queue != nil && from.queue == "" && strings.HasPrefix(object.Name, "amq.") {
					continue // the server generated the name, so no upstream can have such a queue
				}
				if spec := p.spec(host.Name, object, from, selections[selector]); !seen[spec.Name] {
					seen[spec.Name] = true
					specs = append(specs, spec)
				}
			}
		}
	}
	return specs
}

// sources returns the upstreams that a policy's federation key selects.
func (p *planner) sources(vhost, key, value string) (all []source) {
	for _, m := range selectUpstreams(p.front.View(), vhost, key, value) {
		u, err := parseUpstream(m.definition)
		for i := range u.uris {
			if !u.uris[i].HasVHost {
				u.uris[i].VHost = vhost
			}
		}
		s := source{upstream: u, upstreamName: m.name}
		for _, parameter := range m.parameters {
			consent := p.supervisor.Consent(parameter)
			s.authors = append(s.authors, consent.Author)
			s.version += " " + consent.Version
			if !consent.Given {
				s.stopped = notStarted(parameter)
			}
		}
		s.uriAuthor = s.authors[m.uriFrom]
		switch {
		case err != nil:
			s.stopped = fmt.Sprintf("upstream %q is invalid: %v", m.name, err)
		case len(u.uris) == 0:
			s.stopped = fmt.Sprintf("upstream %q has no uri", m.name)
		}
		all = append(all, s)
	}
	return all
}

// notStarted explains how to start a parameter that lacks consent.
func notStarted(p topology.Parameter) string {
	subcommand := "federation start"
	if p.Component == SetComponent {
		subcommand += " --upstream-set"
	}
	if command := auth.SuggestCommand(subcommand, p.Name, "--vhost", p.VHost); command != "" {
		return transfer.NoConsent + "; to start it: " + command
	}
	return transfer.NoConsent
}

func (p *planner) spec(vhost string, object topology.Federated, from source, all []source) transfer.Spec {
	l := link{planner: p, source: from, vhost: vhost, local: object.Name}
	var spec transfer.Spec
	if object.Queue == nil {
		spec = exchangeSpec(l, all)
	} else {
		spec = queueSpec(l, object.Queue)
	}
	spec.Kind, spec.VHost, spec.Stopped = Kind, vhost, from.stopped
	spec.Author, spec.ReconnectDelay = from.uriAuthor, from.reconnectDelay
	spec.Version += from.version
	spec.Info["upstream"], spec.Info["uri"] = from.upstreamName, "" // rabbitmqadmin requires a uri, even if the upstream is invalid
	if len(from.uris) > 0 {
		spec.Info["uri"] = from.uris[0].String()
	}
	run := spec.Run
	spec.Run = func(ctx context.Context, r *transfer.Run) error { // logs and events name a link only by its ID
		return fmt.Errorf("link from %q to %s %q: %w", from.upstreamName, spec.Info["type"], object.Name, run(ctx, r))
	}
	return spec
}
