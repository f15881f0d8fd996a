package setup

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol"
	"trine/internal/protocol/kafka"
	"trine/internal/protocol/kafka/httpapi"
	"trine/internal/protocol/kafka/migration"
)

// The names that the listeners of --kafka and --kafka-tls have, and the end of those of others with TLS.
const (
	plaintext = "PLAINTEXT"
	ssl       = "SSL"
)

// kafkaDoor is a listener for Kafka's clients.
type kafkaDoor struct {
	name string // as a broker of Kafka calls it
	key  string // in core.NodeInfo.Addresses
	at   string // where it listens
	told string // the address that its clients are told, which may have no host: as they called
}

func (d *kafkaDoor) secured() bool { return strings.HasSuffix(d.name, ssl) }

// Check refuses what cannot work.
func (c *Settings) Check(n *protocol.Node) error {
	if c.Copies < 0 || c.Copies > 7 {
		return fmt.Errorf("invalid --kafka-replicas %d: must be from 1 to 7", c.Copies)
	}
	if c.MinCopies < 0 || c.MinCopies > 7 {
		return fmt.Errorf("invalid --kafka-min-replicas %d: must be from 1 to 7, or 0 for the cluster's default", c.MinCopies)
	}
	if factor := max(cmp.Or(c.Copies, n.Replicas, 1), c.MinCopies); c.MinInSync < 0 || c.MinInSync > factor {
		return fmt.Errorf("invalid --kafka-min-in-sync %d: must be from 1 to the replication factor (--kafka-replicas is %d)", c.MinInSync, factor)
	}
	if _, err := c.rules(); err != nil {
		return err
	}
	if c.LoginMaxMs < 0 {
		return fmt.Errorf("invalid --kafka-login-max-ms %d: must not be negative", c.LoginMaxMs)
	}
	_, err := c.doors(n)
	return err
}

// Listeners are those with flags of their own, and those of --kafka-listeners.
func (c *Settings) Listeners(n *protocol.Node) []protocol.Listener {
	all := []protocol.Listener{{Flag: "kafka", At: &c.Listen, Title: "Kafka"},
		{Flag: "kafka-tls", At: &c.ListenTLS, Title: "Kafka over TLS", Key: kafka.NameTLS, Secured: true}}
	doors, _ := c.doors(n) // checked before anything listens
	for i := range doors {
		d := &doors[i]
		switch d.key {
		case kafka.Name:
			all[0].Key, all[0].Told = d.key, d.told
		case kafka.NameTLS:
			all[1].Key, all[1].Told = d.key, d.told
		default:
			all = append(all, protocol.Listener{Flag: "kafka-listeners", At: &d.at, Key: d.key, Told: d.told, Secured: d.secured()})
		}
	}
	return all
}

// Off turns all listeners off.
func (c *Settings) Off() {
	c.Listen, c.ListenTLS, c.More, c.Told = protocol.Off, protocol.Off, nil, nil
}

// doors returns all listeners for Kafka's clients.
func (c *Settings) doors(n *protocol.Node) (all []kafkaDoor, err error) {
	for _, d := range []kafkaDoor{{name: plaintext, key: kafka.Name, at: c.Listen},
		{name: ssl, key: kafka.NameTLS, at: c.ListenTLS}} {
		if d.at != protocol.Off {
			all = append(all, d)
		}
	}
	for _, one := range c.More {
		name, at, err := namedAddress("kafka-listeners", one)
		if err != nil {
			return nil, err
		}
		all = append(all, kafkaDoor{name: name, key: kafka.Name + "/" + name, at: at})
	}
	told, names := map[string]string{}, make([]string, len(all))
	for _, one := range c.Told {
		name, at, err := namedAddress("kafka-advertised-listeners", one)
		if err != nil {
			return nil, err
		}
		told[name] = at
	}
	for i := range all {
		d := &all[i]
		names[i] = d.name
		if d.told = told[d.name]; d.told == "" {
			if d.told, err = defaultAdvertised(n, d); err != nil {
				return nil, err
			}
		}
		if host, zero := strings.CutSuffix(d.told, ":0"); zero { // as in Kafka, it stands for the listener's port
			d.told = host + d.at[max(strings.LastIndexByte(d.at, ':'), 0):]
		}
		delete(told, d.name)
		for _, before := range names[:i] {
			if before == d.name {
				return nil, fmt.Errorf("--kafka-listeners: duplicate listener name %s", d.name)
			}
		}
	}
	for name := range told {
		return nil, fmt.Errorf("--kafka-advertised-listeners: unknown listener %s (configured listeners: %s)", name, strings.Join(names, ", "))
	}
	return all, nil
}

// defaultAdvertised returns the address of a listener that --kafka-advertised-listeners omits. A Kafka client must reach
// a specific node, so each node has its own port on a load balancer.
func defaultAdvertised(n *protocol.Node, d *kafkaDoor) (string, error) {
	_, text, _ := net.SplitHostPort(d.at)
	port, err := strconv.Atoi(text)
	if err != nil || n.LoadBalancer == "" {
		return n.Told(d.at), nil
	}
	if port = protocol.NodePort(port, n.ID); port > math.MaxUint16 {
		return "", fmt.Errorf("--load-balancer would give Kafka listener %s of node %d the invalid port %d; "+
			"choose a port with --kafka-advertised-listeners", d.name, n.ID, port)
	}
	return net.JoinHostPort(n.LoadBalancer, strconv.Itoa(port)), nil
}

// namedAddress reads NAME://host:port.
func namedAddress(flag, text string) (name, at string, err error) {
	name, at, ok := strings.Cut(strings.TrimSpace(text), "://")
	if _, port, err := net.SplitHostPort(at); !ok || name == "" || err != nil || port == "" {
		return "", "", fmt.Errorf("invalid --%s %q: expected NAME://host:port", flag, text)
	}
	return strings.ToUpper(name), at, nil
}

// names gives the listeners for Kafka clients as a broker of Kafka names them, and with the
// addresses that clients are told; these are "" where they are told the one that they came to.
func (c *Settings) names(n *protocol.Node) (listeners, advertised string) {
	all, _ := c.doors(n) // checked when the node started
	at, told := make([]string, len(all)), make([]string, len(all))
	as := n.Advertise != "" || n.LoadBalancer != "" || len(c.Told) > 0
	for i, d := range all {
		at[i], told[i] = d.name+"://"+d.at, d.name+"://"+d.told
	}
	if !as {
		return strings.Join(at, ","), ""
	}
	return strings.Join(at, ","), strings.Join(told, ",")
}

// Serve opens Kafka's listeners.
func (c *Settings) Serve(h *protocol.Host) error {
	listeners, advertised := c.names(&h.Node)
	if listeners == "" {
		h.HTTP.Handle(httpapi.Path, httpapi.Disabled)
		return nil
	}
	rules, err := c.rules()
	if err != nil {
		return err
	}
	k := kafka.New(h.Core, kafka.Config{DefaultCopies: c.Copies, MinCopies: c.MinCopies, MinInSync: c.MinInSync,
		Partitions: c.Partitions, AutoCreate: c.AutoCreate, Log: h.Log, Now: h.Clock, Gate: h.Gate,
		Dir: h.Data, Disk: h.Disk, Listeners: listeners, Advertised: advertised, NearestCopy: c.NearestCopy,
		RequestBytesMax: h.RequestMax, LoginMax: core.Time(c.LoginMaxMs) * core.Millisecond, Principals: rules.principals,
		Groups: rules.groups, Transactions: rules.transactions, Balance: rules.balance, Topics: rules.topics, Rates: rules.rates,
		Copying: h.Copying, Traffic: h.Traffic, Limits: h.Limits, Work: h.Work, Roster: h.HTTP.Roster(), Events: h.HTTP.Events(),
		HasBucket: h.Tier.Configured()})
	h.Closing(k.Close)
	links := migration.New(migration.Options{Core: h.Core, Topics: k.Topics(), Groups: k.Monitor(), Links: h.Links, ClusterID: h.ClusterID, Log: h.Log})
	k.SetMigration(links)
	h.Closing(links.Close)
	h.HTTP.Tell(k.Monitor())
	h.Replicas.Add(k.Topics().ReplicaSubject())
	h.HTTP.ServeBulk(h.Protocol, k.Bulk())
	h.HTTP.Expose("/metrics/kafka", k.Monitor().Exporter(h.HTTP.Survey))
	operations := k.Operations()
	h.HTTP.Route(httpapi.Routes(operations, h.Gate)...)
	h.HTTP.Define(httpapi.Definitions{Operations: operations})
	all, err := c.doors(&h.Node)
	if err != nil {
		return err
	}
	for _, d := range all {
		o := socket.Options{Open: func(w socket.Wire) socket.Conn { return k.Server().Open(d.key, w) }, Refers: true, Widen: true}
		if d.secured() {
			o.TLS = h.ClientTLS
		}
		if err := h.Open(d.key, d.at, o); err != nil {
			return err
		}
	}
	return nil
}
