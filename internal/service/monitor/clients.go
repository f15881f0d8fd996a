package monitor

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/util/uptime"
)

// Connected is the Source of the clients of all protocols: their sockets know them.
type Connected struct {
	Node core.NodeID
	List func() []socket.Client

	mu     sync.Mutex
	at     time.Time // of what follows
	before map[uint64]traffic
}

// traffic is what a connection had received and sent at some time, and how much a second before; known: there was one.
type traffic struct {
	in, out         uint64
	inRate, outRate float64
	known           bool
}

// tracedFor is how long bytes are counted until they say how many come a second: all nodes ask at any time.
const tracedFor = time.Second

// Protocol names none: they are of all.
func (c *Connected) Protocol() sharing.Protocol { return "" }

// Groups are the front ends' to tell.
func (c *Connected) Groups(context.Context) ([]Group, error) { return nil, nil }

// Clients gives those that are connected to this node, with what they send and take.
func (c *Connected) Clients(context.Context) ([]Client, error) {
	all := []Client{}
	here := c.List()
	rates := c.trace(here, uptime.Now())
	for i := range here {
		x := &here[i]
		one := Client{Protocol: sharing.Protocol(x.Protocol), ID: strconv.FormatUint(x.ID, 10), Name: x.Name, Address: x.Address,
			User: x.User, OAuth: x.OAuth, AuthBackend: x.AuthBackend,
			Software: x.Software, Node: c.Node, TLS: x.TLS, Since: int64(x.Since), Blocked: x.Paused, State: "running",
			Group: x.Group, VHost: x.VHost, Server: x.Server, Reads: x.Reads, Variant: x.Variant}
		if x.Unacked >= 0 {
			one.Unacked = new(int64(x.Unacked))
		}
		if t := rates[x.ID]; t.known {
			one.In, one.Out = &t.inRate, &t.outRate
		}
		all = append(all, one)
	}
	return all, nil
}

// trace compares what connections have received and sent with what that was.
func (c *Connected) trace(here []socket.Client, now time.Time) map[uint64]traffic {
	c.mu.Lock()
	defer c.mu.Unlock()
	past := now.Sub(c.at)
	if past < tracedFor {
		return c.before
	}
	is := make(map[uint64]traffic, len(here))
	for i := range here {
		x := &here[i]
		t := traffic{in: x.Received, out: x.Sent}
		if was, known := c.before[x.ID]; known && past < changeMax {
			t.inRate, t.outRate = round(float64(t.in-was.in)/past.Seconds()), round(float64(t.out-was.out)/past.Seconds())
			t.known = true
		}
		is[x.ID] = t
	}
	c.at, c.before = now, is
	return is
}

// FullProtocol returns the protocol with its variant, such as "amqp/1.0". A variant with its own name and version,
// such as "MQTT 5.0", becomes "mqtt/5.0".
func (c *Client) FullProtocol() string {
	if c.Variant == "" {
		return string(c.Protocol)
	}
	if name, version, ok := strings.Cut(c.Variant, " "); ok {
		return strings.ToLower(name) + "/" + version
	}
	return string(c.Protocol) + "/" + c.Variant
}

// Backend returns where the client's user comes from, as auth.Principal.AuditBackend does.
func (c *Client) Backend() string { return auth.BackendOf(c.AuthBackend, c.OAuth) }

// QualifiedUser returns the user's name, with a prefix such as "ldap:" if an external backend provides its rights.
func (c *Client) QualifiedUser() string {
	if c.AuthBackend == "" {
		return c.User
	}
	return c.AuthBackend + ":" + c.User
}

// HasUser reports whether a name that an operator has specified selects the client's user.
func (c *Client) HasUser(name string) bool { return auth.NameMatches(name, c.Backend(), c.User) }

var clientTexts = map[string]func(*Client) string{"name": func(c *Client) string { return c.Name + c.Address },
	"user": (*Client).QualifiedUser, "protocol": (*Client).FullProtocol,
	"software": func(c *Client) string { return c.Software }, "group": func(c *Client) string { return c.Group }}

var clientNumbers = map[string]func(*Client) (float64, bool){
	"node":    func(c *Client) (float64, bool) { return float64(c.Node), true },
	"in":      func(c *Client) (float64, bool) { return number(c.In) },
	"out":     func(c *Client) (float64, bool) { return number(c.Out) },
	"unacked": func(c *Client) (float64, bool) { return number(c.Unacked) },
	"since":   func(c *Client) (float64, bool) { return float64(c.Since), c.Since > 0 },
}

// ClientFilter selects and sorts connections.
type ClientFilter struct {
	Protocol   string      `query:"protocol" doc:"amqp, kafka, rocketmq, mqtt or stomp, optionally with a variant as in amqp/1.0"`
	User       string      `query:"user"`
	Group      string      `query:"group"`
	Node       core.NodeID `query:"node" minimum:"1"`
	Name       string      `query:"name" empty:"ok" doc:"a part of the client's name, address or user"`
	Connection string      `query:"connection" doc:"NODE/ID of a connection; with merge, it selects the client that has it"`
	Merge      bool        `query:"merge" doc:"list the connections of one Kafka or RocketMQ client as one item"`
	Fresh      bool        `query:"fresh" doc:"bypass a cache, whose list can be 5 seconds old"`
	Sort       string      `query:"sort" doc:"a field, with the prefix - for descending order"`
	Paging
}

// FindClients returns a page of the matching clients that the viewer may see. The name in the filter can also identify a
// connection as RabbitMQ does: CLIENT -> SERVER.
func FindClients(all []Client, v *Viewer, q ClientFilter) (*Page[*Client], error) {
	if p, _, _ := strings.Cut(q.Protocol, "/"); p != "" && p != "mqtt" && p != "stomp" && !slices.Contains(interop.Names(), p) {
		return nil, httpjson.InvalidParameter("protocol", q.Protocol, "is not amqp, kafka, rocketmq, mqtt or stomp")
	}
	var visible, found []*Client
	name := strings.ToLower(q.Name)
	for i := range all {
		c := &all[i]
		if !v.SeesClient(c) {
			continue
		}
		visible = append(visible, c)
		if p := q.Protocol; p != "" && !strings.HasPrefix(c.FullProtocol()+"/", p+"/") ||
			q.User != "" && !c.HasUser(q.User) ||
			differs(q.Group, c.Group) || differs(q.Node, c.Node) ||
			!strings.Contains(strings.ToLower(strings.Join([]string{c.Name, c.Address + " -> " + c.Server, c.QualifiedUser()}, "\n")), name) {
			continue
		}
		found = append(found, c)
	}
	total := len(visible)
	if q.Merge {
		found, total = MergeConnections(found), len(MergeConnections(visible))
	}
	if q.Connection != "" {
		found = slices.DeleteFunc(found, func(c *Client) bool { return !c.hasConnection(q.Connection) })
	}
	if err := sortBy(found, cmp.Or(q.Sort, "name"), clientTexts, clientNumbers); err != nil {
		return nil, err
	}
	return Cut(q.Paging, found, total), nil
}

// hasConnection reports whether a connection, written as NODE/ID, belongs to the client.
func (c *Client) hasConnection(name string) bool {
	is := func(x Connection) bool { return strconv.Itoa(int(x.Node))+"/"+x.ID == name }
	return is(Connection{Node: c.Node, ID: c.ID}) || slices.ContainsFunc(c.Connections, is)
}

// assign fills in who reads a group's partitions where only the connections tell.
func (s *Survey) assign(ctx context.Context, groups []Group) {
	type part struct {
		group, topic, broker string
		partition            int
	}
	clients, err := s.Clients(ctx)
	if err != nil {
		return
	}
	by := map[part]string{}
	for i := range clients.Items {
		for _, r := range clients.Items[i].Reads {
			if r.Broker != "" {
				by[part{r.Group, r.Name, r.Broker, r.Partition}] = clients.Items[i].Name
			}
		}
	}
	for i := range groups {
		g := &groups[i]
		for k := range g.Partitions {
			p := &g.Partitions[k]
			name := by[part{g.Name, p.Topic, p.Broker, p.Partition}]
			if p.Broker == "" || p.Member != "" || name == "" {
				continue
			}
			p.Member = name
			for m := range g.Members {
				if g.Members[m].ID == name {
					g.Members[m].Partitions++
				}
			}
		}
	}
}
