package operations

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/federation"
	"trine/internal/protocol/rabbitmq/shovel"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/service/operation"
)

// Components are the parts of RabbitMQ that have parameters.
var Components = []string{"shovel", "federation-upstream", "federation-upstream-set", "federation", "operator_policy", "policy", LimitsComponent}

// Parameter is a request to store a runtime parameter, such as a shovel. A global one has no virtual host and component.
type Parameter struct {
	VHost, Component, Name string
	Value                  any
}

// Subject implements Entry.
func (p Parameter) Subject() operation.Change {
	kind := p.Component
	if !slices.Contains(transfer.Components, kind) {
		kind = cmp.Or(kind, "global") + " parameter"
	}
	return operation.Change{Kind: kind, VHost: p.VHost, Name: p.Name}
}

func (p Parameter) global() bool { return p.VHost == "" && p.Component == "" }

// Key returns the key of the document that stores p.
func (p Parameter) Key() string {
	if p.global() {
		return topology.GlobalKey(p.Name)
	}
	return topology.ParameterKey(p.VHost, p.Component, p.Name)
}

// Stored returns the parameter as the cluster stores it.
func (p Parameter) Stored() topology.Parameter {
	return topology.Parameter{VHost: p.VHost, Component: p.Component, Name: p.Name, Value: encode(p.Value)}
}

// EncodeParameter returns a parameter as RabbitMQ shows it.
func EncodeParameter(p *topology.Parameter) object {
	o := object{"name": p.Name, "value": p.Value}
	if p.Component != "" {
		o["vhost"], o["component"] = p.VHost, p.Component
	}
	return o
}

// ClusterTags is the global parameter that always exists. Its default is an empty list.
const ClusterTags = "cluster_tags"

// GlobalParameters returns the global parameters as RabbitMQ shows them, sorted by name.
func (s *Service) GlobalParameters() []object {
	all := []object{}
	for _, p := range s.Front.View().GlobalParameters() {
		all = append(all, EncodeParameter(&p))
	}
	i, found := slices.BinarySearchFunc(all, ClusterTags, func(o object, name string) int { return cmp.Compare(apijson.Text(o, "name"), name) })
	if !found {
		all = slices.Insert(all, i, object{"name": ClusterTags, "value": []any{}})
	}
	return all
}

func validationFailed(why any) error {
	return apijson.Bad(fmt.Sprintf("Validation failed\n\n%v\n", why))
}

// CheckImport returns an error if an import rejects the parameter. One unsupported shovel must not prevent a migration or a
// node's start, so an import checks little, and the shovel is listed as stopped.
func (p Parameter) CheckImport() error {
	if why := checkAddresses(p.Component, p.Name, p.Value); why != "" {
		return apijson.Bad("Validation failed\n\n" + why + " (" + p.VHost + "/" + p.Component + "/" + p.Name + ")")
	}
	return nil
}

// checkParameter validates a parameter that the caller sets or starts.
func (s *Session) checkParameter(p Parameter, starts bool) (err error) {
	if why := checkAddresses(p.Component, p.Name, p.Value); why != "" {
		return validationFailed(why)
	}
	switch p.Component {
	case "":
		return checkMQTTParameter(p.Name, p.Value)
	case "policy", "operator_policy":
		err = errors.New("policies may not be set using this method")
	case federation.UpstreamComponent:
		err = federation.CheckUpstream(p.Name, p.Value)
	case federation.SetComponent:
		err = federation.CheckUpstreamSet(p.Name, p.Value)
	case shovel.Kind:
		// Earlier releases stored a shovel for AMQP 1.0 too, and tools depend on that. It is listed as stopped.
		if err = s.checkShovel(p); errors.Is(err, shovel.ErrAMQP10) && !starts {
			err = nil
		}
	default:
		if !slices.Contains(Components, p.Component) {
			err = errors.New("component " + p.Component + " not found")
		}
	}
	if err != nil {
		return validationFailed(err)
	}
	return nil
}

// checkShovel validates a shovel, including the caller's access to its local ends.
func (s *Session) checkShovel(p Parameter) error {
	d, err := shovel.Parse(p.Name, p.Value)
	if err != nil {
		return err
	}
	author := s.author()
	for _, u := range slices.Concat(d.Source.URIs, d.Dest.URIs) {
		_, exists := s.vhost(u.VHost)
		switch {
		case !u.Local() || u.HasLogin():
		case author.OAuth && !author.Unrestricted:
			return transfer.ErrTokenAuthor
		case !exists || !author.Unrestricted && s.Origin == Request && !s.Front.Gate().MayEnter(s.Caller, u.VHost):
			return fmt.Errorf("user %q may not connect to vhost %q", s.Caller.User, u.VHost)
		}
	}
	return d.CheckVersion(s.Cluster().Version())
}

func (s *Session) author() transfer.Author {
	return transfer.AuthorOf(s.Front.Gate(), s.Caller, s.Administrator)
}

// SetParameters stores parameters. The transfers that they define run on behalf of the caller. Tools import the same
// definitions repeatedly, so definitions do not start a transfer that they leave unchanged.
func SetParameters(s *Session, mode Mode, parameters ...Parameter) (*Op, error) {
	return transact(s, parameters, settingBatch, func(t *txn, p Parameter) error {
		if !p.global() && !t.hasVHost(p.VHost) {
			return s.noVHost(p.VHost)
		}
		next := p.Stored()
		old, exists := t.read(p.Key(), mode != Replace || s.Origin != Request && !p.global())
		changed := !bytes.Equal(old, next.Value)
		c, err := mode.begin(p, exists || p.global() && p.Name == ClusterTags)
		if err == nil && (s.Origin == Request || s.Origin == Apply && changed) {
			err = s.checkParameter(p, false)
		}
		if err != nil {
			return err
		}
		if setAll(&c, "", parameterFields(old), parameterFields(next.Value)); changed && len(c.Fields) == 0 {
			c.Set("credentials", "", "(hidden)")
		}
		isTransfer := slices.Contains(transfer.Components, p.Component)
		if isTransfer && s.Origin == Request && !changed && !transfer.ConsentOf(s.Cluster(), next).Given {
			c.Set("state", "stopped", "started")
		}
		if !t.describe(c) {
			return nil
		}
		t.tx.Overwrite(core.Change{Key: p.Key(), Value: next.Value})
		switch {
		case !isTransfer:
		case s.Origin == Startup && s.Autostart:
			t.tx.Overwrite(transfer.GiveConsent(next, transfer.Author{Unrestricted: true}))
		case s.Origin == Request || changed && (s.Origin == Import || s.Origin == Apply):
			t.tx.Overwrite(transfer.GiveConsent(next, s.author()))
		}
		return nil
	})
}

// parameterFields returns what a plan shows of a parameter's value.
func parameterFields(value []byte) object {
	if value == nil {
		return nil
	}
	decoded := WithoutCredentials((&topology.Parameter{Value: value}).Decode(), false)
	if o, ok := decoded.(object); ok && len(o) > 0 {
		return o
	}
	return object{"value": decoded}
}

// BuffersMessages reports whether the parameter, with the stored value, has a queue that is deleted with it. Shovels and
// federation links collect the messages of an exchange in one.
func (p Parameter) BuffersMessages(stored []byte) bool {
	return p.Component == federation.UpstreamComponent || p.Component == shovel.Kind && decodeDocument(stored)["src-exchange"] != nil
}

// DeleteParameters deletes parameters. It ignores their values.
func DeleteParameters(s *Session, parameters ...Parameter) (*Op, error) {
	return transact(s, parameters, settingBatch, func(t *txn, p Parameter) error {
		value, exists := t.read(p.Key(), true)
		if !exists && p.global() && p.Name == ClusterTags {
			return nil
		} else if !exists {
			return Missing(p)
		}
		c := deletion(p)
		c.Uncounted = p.BuffersMessages(value)
		t.describe(c)
		if p.global() {
			t.tx.Delete(p.Key())
		} else {
			t.tx.Apply(transfer.Remove(p.Stored())...)
		}
		return nil
	})
}

// StartParameter lets the transfers of a stored parameter run on behalf of the caller. It ignores p.Value.
func StartParameter(s *Session, p Parameter) (*Op, error) {
	d, exists := s.Cluster().Get(p.Key())
	if !exists || !slices.Contains(transfer.Components, p.Component) {
		return nil, Missing(p)
	}
	stored := topology.Parameter{VHost: p.VHost, Component: p.Component, Name: p.Name, Value: d.Value}
	p.Value = stored.Decode()
	if err := s.checkParameter(p, true); err != nil {
		return nil, err
	}
	op := new(Op)
	op.Add(func(ctx context.Context) error {
		record := audit.Change("parameter.start", p.Name, audit.ParameterDetails(p.Component, p.Value)...).In(p.VHost)
		audited := audit.EffectsOf(ctx).Begin(record)
		err := s.Update(ctx, front.Applying(transfer.GiveConsent(stored, s.author()))) // it applies only to this value
		audited(err)
		return err
	}, run(p, "Start"))
	return op, nil
}

// RestartTransfer restarts a shovel or a federation link.
func RestartTransfer(s *Session, kind, vhost, name string) (*Op, error) {
	c := operation.Change{Action: operation.Run, Kind: kind, VHost: vhost, Name: name}
	err := error(&core.Error{Kind: core.NotExist})
	if s.Transfers != nil {
		err = s.Transfers.CheckRestart(kind, vhost, name)
	}
	if core.KindOf(err) == core.NotExist {
		return nil, apijson.ErrNotFound.Explain(core.NotExist, "%s not found", c.Object())
	} else if err != nil {
		return nil, invalid(err)
	}
	c.Text = "Restart " + c.Object()
	op := new(Op)
	op.Add(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, Timeout)
		defer cancel()
		return apijson.FromCluster(s.Transfers.Restart(ctx, kind, vhost, name))
	}, c)
	return op, nil
}
