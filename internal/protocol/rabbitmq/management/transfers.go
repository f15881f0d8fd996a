package management

import (
	"bytes"
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/federation"
	"trine/internal/protocol/rabbitmq/shovel"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
)

// parameterChecks validate the value of a parameter, by component. Imports do not use them: one unsupported shovel
// must not prevent a migration or a node's start, so it is stored and listed as stopped.
var parameterChecks = map[string]func(name string, value any) error{
	federation.UpstreamComponent: federation.CheckUpstream,
	federation.SetComponent:      federation.CheckUpstreamSet,
}

// checkParameter returns why a parameter is invalid, or "".
func checkParameter(component, name string, value any) string {
	if why := checkAddresses(component, name, value); why != "" {
		return why
	}
	if check := parameterChecks[component]; check != nil {
		if err := check(name, value); err != nil {
			return err.Error()
		}
	}
	return ""
}

// transfers returns the status of the cluster's transfers of one kind that the caller may see. If vhost is empty, it
// includes all virtual hosts.
func (s *server) transfers(c *call, kind, vhost string) []transfer.Status {
	if s.o.Transfers == nil {
		return nil
	}
	var reported []transfer.Status
	for _, p := range s.gather(c, "transfers") {
		reported = append(reported, p.Transfers...)
	}
	return slices.DeleteFunc(s.o.Transfers.Merge(kind, reported), func(t transfer.Status) bool {
		return vhost != "" && t.VHost != vhost || !s.sees(c, t.VHost)
	})
}

// restartTransfer restarts the transfer whose virtual host and name are the third and fourth part of the path.
func (s *server) restartTransfer(c *call, kind string) error {
	if err := s.entered(c, c.arg(2)); err != nil {
		return err
	}
	if s.o.Transfers == nil {
		return errNone
	}
	ctx, cancel := context.WithTimeout(c.Context(), answerMax)
	defer cancel()
	if err := s.o.Transfers.Restart(ctx, kind, c.arg(2), c.arg(3)); err != nil {
		return unsure(err)
	}
	return nil
}

// ownTransfers returns the transfers that this node runs.
func (s *server) ownTransfers() (all []transfer.Status) {
	if s.o.Transfers == nil {
		return nil
	}
	for _, kind := range s.o.Transfers.Kinds() {
		all = append(all, s.o.Transfers.Local(kind)...)
	}
	return all
}

func (s *server) author(c *call) transfer.Author {
	return transfer.AuthorOf(s.f.Gate(), c.Principal, c.is(administrators))
}

// storeParameter stores a parameter of a virtual host. If it defines transfers, they run on behalf of author.
// If author is nil, they run only if that value had consent before.
func storeParameter(tx *front.Tx, p topology.Parameter, author *transfer.Author) {
	tx.Overwrite(core.Change{Key: topology.ParameterKey(p.VHost, p.Component, p.Name), Value: p.Value})
	if author != nil && slices.Contains(transfer.Components, p.Component) {
		tx.Overwrite(transfer.GiveConsent(p, *author))
	}
}

// importParameter stores a parameter from definitions. Tools import the same definitions repeatedly, so an import
// through the API does not start a parameter that it leaves unchanged.
func (s *server) importParameter(c *call, p topology.Parameter) {
	stored, _ := c.tx.Get(topology.ParameterKey(p.VHost, p.Component, p.Name))
	var author *transfer.Author
	switch {
	case c.atStartup && s.o.Autostart:
		author = &transfer.Author{Unrestricted: true}
	case !c.atStartup && !bytes.Equal(stored.Value, p.Value):
		author = new(s.author(c))
	}
	storeParameter(c.tx, p, author)
}

// startParameter lets the transfers of a stored parameter run on behalf of the caller.
func (s *server) startParameter(c *call) (any, error) {
	if err := s.entered(c, c.arg(2)); err != nil {
		return nil, err
	}
	p := topology.Parameter{VHost: c.arg(2), Component: c.arg(1), Name: c.arg(3)}
	stored, exists := s.f.Core().Cluster().Get(topology.ParameterKey(p.VHost, p.Component, p.Name))
	if !exists || !slices.Contains(transfer.Components, p.Component) {
		return nil, errNone
	}
	p.Value = stored.Value
	if err := s.checkTransfer(c, p.Component, p.Name, p.Decode()); err != nil {
		return nil, err
	}
	record := audit.Change("parameter.start", p.Name, audit.ParameterDetails(p.Component, p.Decode())...).In(p.VHost)
	audited := audit.EffectsOf(c.Context()).Begin(record)
	err := s.update(c, front.Applying(transfer.GiveConsent(p, s.author(c)))) // it applies only to this value
	audited(err)
	return nil, err
}

// checkTransfer validates a parameter that the caller sets or starts.
func (s *server) checkTransfer(c *call, component, name string, value any) error {
	if why := checkParameter(component, name, value); why != "" {
		return bad("Validation failed\n\n" + why + "\n")
	}
	if component == shovel.Kind {
		if err := s.checkShovel(c, name, value); err != nil {
			return bad("Validation failed\n\n" + err.Error() + "\n")
		}
	}
	return nil
}

// withoutCredentials removes the credentials from every URI in a decoded parameter value.
func withoutCredentials(value any, isURI bool) any {
	switch v := value.(type) {
	case string:
		if isURI {
			return client.Redact(v)
		}
	case []any:
		for i := range v {
			v[i] = withoutCredentials(v[i], isURI)
		}
	case object:
		for key := range v {
			v[key] = withoutCredentials(v[key], key == "uri" || key == "src-uri" || key == "dest-uri")
		}
	}
	return value
}
