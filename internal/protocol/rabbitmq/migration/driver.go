package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/schema"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/links"
)

// Driver is the links.Driver of the kind links.RabbitMQ.
type Driver struct {
	Front      *amqp091.Front
	Operations *operations.Service
	Transfers  *transfer.Supervisor
	Links      *links.Manager
	Budget     *socket.Budget
	Log        *slog.Logger
}

// config is the stored configuration of a link.
type config struct {
	From       []string       `json:"from"`
	Management string         `json:"management,omitempty"` // empty for the default port on the hosts in From
	VHost      string         `json:"vhost"`
	User       string         `json:"user"`
	Password   string         `json:"password"`
	Mechanism  string         `json:"mechanism,omitempty"`
	Security   links.Security `json:"security"`
}

func configOf(link links.Link) (c config) {
	_ = json.Unmarshal(link.Config, &c) // newSource refuses an empty configuration
	return c
}

func newConfig(spec links.Spec) (config, error) {
	c := config{From: spec.From, Management: spec.Management, VHost: cmp.Or(spec.VHost, "/"), User: spec.User,
		Password: spec.Password, Mechanism: strings.ToUpper(spec.Mechanism), Security: spec.Security()}
	switch {
	case len(spec.Topics) > 0:
		return c, links.Errorf(core.Invalid, "a link from RabbitMQ has no topics; use --queue")
	case len(spec.Advertise) > 0 || spec.AdvertiseCA != "" || spec.ServeReads:
		return c, links.Errorf(core.Invalid, "--advertise, --advertise-ca and --serve-reads apply only to standby links")
	case len(c.VHost) > wire.ShortMax:
		return c, links.Errorf(core.Invalid, "the name of the virtual host exceeds %d bytes", wire.ShortMax)
	case c.Mechanism != "" && c.Mechanism != "PLAIN" && c.Mechanism != "AMQPLAIN" && c.Mechanism != "EXTERNAL":
		return c, links.Errorf(core.Invalid, "unknown mechanism %q (use PLAIN, AMQPLAIN or EXTERNAL)", spec.Mechanism)
	}
	return c, nil
}

// Create implements links.Driver. It creates the virtual host together with the link, and leaves the rest of the
// import to the runner.
func (d *Driver) Create(ctx context.Context, name string, spec links.Spec, by auth.Principal) (json.RawMessage, []core.Change, error) {
	c, err := newConfig(spec)
	if err != nil {
		return nil, nil, err
	}
	host, err := d.probe(ctx, name, c)
	if err != nil {
		return nil, nil, err
	}
	changes, err := schema.CreateVHostChanges(ctx, d.Operations, c.VHost, host, by)
	if err != nil {
		return nil, nil, links.Errorf(core.Invalid, "failed to import virtual host %q: %v", c.VHost, err)
	}
	encoded, err := json.Marshal(c)
	return encoded, append(changes, deleteState(name)...), err
}

// Update implements links.Driver. It keeps the settings that spec omits, but sends the stored password only to the
// stored addresses.
func (d *Driver) Update(ctx context.Context, link links.Link, spec links.Spec) (json.RawMessage, error) {
	c, err := newConfig(spec)
	if err != nil {
		return nil, err
	}
	old := configOf(link)
	if len(c.From) == 0 {
		c.From = old.From
	}
	c.VHost, c.Management = old.VHost, cmp.Or(c.Management, old.Management)
	if c.Password == "" && (!slices.Equal(c.From, old.From) || c.Management != old.Management) {
		return nil, links.Errorf(core.Invalid, "to change the addresses of link %q, specify --from-user and its password again", link.Name)
	}
	c.User, c.Password = cmp.Or(c.User, old.User), cmp.Or(c.Password, old.Password)
	c.Mechanism = cmp.Or(c.Mechanism, old.Mechanism)
	s, before := &c.Security, old.Security
	s.CA, s.CertFile, s.KeyFile = cmp.Or(s.CA, before.CA), cmp.Or(s.CertFile, before.CertFile), cmp.Or(s.KeyFile, before.KeyFile)
	s.AllowPlaintext = s.AllowPlaintext || before.AllowPlaintext && len(spec.From) == 0
	if _, err := d.probe(ctx, link.Name, c); err != nil {
		return nil, err
	}
	return json.Marshal(c)
}

// probe logs in to both of the source's interfaces, and returns the definition of the virtual host.
func (d *Driver) probe(ctx context.Context, name string, c config) (object, error) {
	s, err := d.newSource(name, c)
	if err != nil {
		return nil, err
	}
	defer s.http.CloseIdleConnections()
	conn, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	conn.Close()
	if _, err := s.definitions(ctx); err != nil {
		return nil, err
	}
	var host object
	err = s.get(ctx, "vhosts/"+s.vhost+"?columns=description,tags,default_queue_type", &host)
	return host, err
}

// Describe implements links.Describer.
func (d *Driver) Describe(link links.Link) links.Status {
	st := d.loadState(link.Name)
	return links.Status{Phase: st.Phase, Paused: st.Paused, Peer: configOf(link).From}
}
