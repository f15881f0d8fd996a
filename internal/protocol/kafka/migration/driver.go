package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/operator"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
	"trine/internal/service/links"
	"trine/internal/util/ctxtime"
)

// Options are the dependencies of a Driver.
type Options struct {
	Core      front.Core
	Topics    *topics.Manager
	Groups    *operator.Monitor
	Links     *links.Manager
	ClusterID func() string
	Log       *slog.Logger
}

// protocolName identifies Kafka in the selection of a link.
const protocolName = "kafka"

// Driver implements links.Driver and kafka.Migration on one node.
type Driver struct {
	Options
	store  *store
	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	mu         sync.Mutex
	forwarders map[string]*forwarder // by link
	inFlight   map[string]int        // forwarded batches by topic
	announcing map[string]bool       // by the group's key: see announce
}

// New returns a driver, and registers it with the front end and the link manager.
func New(o Options) *Driver {
	d := &Driver{Options: o, store: newStore(), inFlight: map[string]int{}, announcing: map[string]bool{}}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	o.Core.Cluster().Watch(statePrefix, d.store.apply)
	o.Links.Watch(links.Kafka, d.setLinks)
	o.Links.Register(links.Kafka, d)
	return d
}

// Close closes the connections over which this node forwards writes.
func (d *Driver) Close() {
	d.cancel()
	d.setLinks(nil)
}

// setLinks replaces the forwarders of the links that have changed.
func (d *Driver) setLinks(all []links.Link) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.forwarders
	d.forwarders = map[string]*forwarder{}
	for _, link := range all {
		if f := old[link.Name]; f != nil && f.revision == link.Revision {
			d.forwarders[link.Name] = f
			delete(old, link.Name)
		} else {
			d.forwarders[link.Name] = newForwarder(d.Links, link)
		}
	}
	for _, f := range old {
		go f.close() // not on the event loop
	}
}

// configOf returns a link's configuration. If that is corrupt, it has no addresses, which is reported on first use.
func configOf(link links.Link) *config {
	c := &config{}
	_ = json.Unmarshal(link.Config, c)
	return c
}

func checkSpec(spec links.Spec) error {
	if len(spec.Queues) > 0 || spec.VHost != "" || spec.Management != "" || len(spec.Advertise) > 0 ||
		spec.AdvertiseCA != "" || spec.ServeReads {
		return links.Errorf(core.Invalid, "a link from Kafka does not use --queue, --vhost, a management URL, "+
			"--advertise or --serve-reads")
	}
	return nil
}

// Create logs in to the source. Its changes keep this cluster's producer IDs apart from those of the source.
func (d *Driver) Create(ctx context.Context, _ string, spec links.Spec, _ auth.Principal) (json.RawMessage, []core.Change, error) {
	if err := checkSpec(spec); err != nil {
		return nil, nil, err
	}
	c := &config{From: spec.From, User: spec.User, Password: spec.Password, Mechanism: spec.Mechanism, Security: spec.Security()}
	if err := d.login(ctx, c); err != nil {
		return nil, nil, err
	}
	return marshal(c), interop.SeparateProducerIDs(d.Core.Cluster().Get), nil
}

// Update replaces the settings that spec contains. The addresses must belong to the same cluster as before.
func (d *Driver) Update(ctx context.Context, link links.Link, spec links.Spec) (json.RawMessage, error) {
	if err := checkSpec(spec); err != nil {
		return nil, err
	}
	c := configOf(link)
	redirected := len(spec.From) > 0 && !slices.Equal(spec.From, c.From) || spec.CA != "" && spec.CA != c.Security.CA
	if redirected && c.Password != "" && spec.Password == "" { // the stored one must not reach another server
		return nil, links.Errorf(core.Invalid, "changing the source's addresses or CA requires --from-user and the password")
	}
	if len(spec.From) > 0 {
		c.From = spec.From
	}
	c.User, c.Password = cmp.Or(spec.User, c.User), cmp.Or(spec.Password, c.Password)
	if spec.Mechanism != "" || c.MechanismDetected {
		c.Mechanism, c.MechanismDetected = spec.Mechanism, false
	}
	s := &c.Security
	s.CA, s.CertFile, s.KeyFile = cmp.Or(spec.CA, s.CA), cmp.Or(spec.CertFile, s.CertFile), cmp.Or(spec.KeyFile, s.KeyFile)
	s.AllowPlaintext = s.AllowPlaintext || spec.AllowPlaintext
	if err := d.login(ctx, c); err != nil {
		return nil, err
	}
	return marshal(c), nil
}

// login checks that the source accepts c, and sets its SASL mechanism and cluster ID.
func (d *Driver) login(ctx context.Context, c *config) error {
	if err := c.detectMechanism(ctx, d.Links); err != nil {
		return err
	}
	s, err := newSource(d.Links, c)
	if err != nil {
		return err
	}
	defer s.Close()
	m, err := s.metadata(ctx, []string{})
	if err != nil {
		return err
	}
	if c.ClusterID = *m.ClusterID; c.ClusterID == d.ClusterID() {
		return links.Errorf(core.Invalid, "the source has the same cluster ID as this cluster (%s)", c.ClusterID)
	}
	return nil
}

// retry calls try until it succeeds. When ctx ends, it returns the last error that was not caused by that.
func retry(ctx context.Context, try func() error) error {
	var last error
	for {
		err := try()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if ctxtime.Sleep(ctx, 100*time.Millisecond) != nil {
			return last
		}
	}
}
