package backup

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/links"
	"trine/internal/standby"
)

// What the front ends' streams and documents are called, and which belong together, stands in their idioms.

// Choice is what of a cluster is wanted: nothing named is everything.
type Choice struct {
	Topics []string // patterns, as path.Match has them; kafka/ or rocketmq/ before one means only theirs
	Queues []string
	Host   string // the virtual host of Queues; "": any

	WholeHost bool // a restore includes everything else that belongs to Host
	LocalOnly bool // a backup omits the records that only tiered storage has
}

// All says that everything is wanted.
func (c *Choice) All() bool { return len(c.Topics)+len(c.Queues) == 0 }

// Check refuses patterns that are none.
func (c *Choice) Check() error {
	for _, p := range slices.Concat(c.Topics, c.Queues) {
		if _, err := path.Match(p, ""); err != nil || p == "" {
			return invalid("select topics and queues", "malformed pattern %q (* matches any characters, ? matches one)", p)
		}
	}
	return nil
}

// words says what was chosen.
func (c *Choice) words() []string {
	if c.All() {
		return nil
	}
	return c.selection().Strings()
}

func (c *Choice) selection() links.Selection {
	return links.Selection{Topics: c.Topics, Queues: c.Queues, VHost: c.Host}
}

// thing is what clients know by a name: a topic or a queue. The zero thing is none of theirs.
type thing struct {
	protocol         sharing.Protocol
	kind, host, name string // kind: topic, queue, or exchange, which is what one keeps
}

func (t thing) String() string {
	kind := t.kind
	if kind == "topic" {
		kind = string(t.protocol) + " topic"
	}
	if t.host != "" && t.host != "/" {
		return kind + " " + t.name + " in virtual host " + t.host
	}
	return kind + " " + t.name
}

// The protocols whose bindings, consumer positions and transactions a restore has to convert.
const (
	amqp     interop.Protocol = "amqp"
	kafka    interop.Protocol = "kafka"
	rocketMQ interop.Protocol = "rocketmq"
)

// Streams whose names begin so.
const (
	consumerOffsets = "kafka/__consumer_offsets/"  // where groups of Kafka's consumers are
	shareStates     = "kafka/__share_group_state/" // where share groups are, by the ids of topics
	rocketOffsets   = "rocket/offsets"             // and those of RocketMQ
	staging         = "restore/"
	drills          = "drill/" // test streams, and what is known of them
)

// thingOf gives the thing that an object belongs to.
func thingOf(o sharing.Object) thing {
	switch {
	case o.Kind == "" || o.Kind == "topic" && o.Part == "":
		return thing{}
	case o.Kind == "stream":
		o.Kind = "queue"
	}
	return thing{o.Protocol, o.Kind, o.VHost, o.Name}
}

// owner gives the thing that a stream is of.
func owner(stream string) thing {
	for _, i := range interop.All() {
		if name, is := strings.CutPrefix(stream, i.Backup.Companions); is && i.Backup.Companions != "" {
			return thing{i.Protocol, "topic", "", name}
		}
	}
	return thingOf(sharing.ObjectOf(&core.Stream{Definition: core.Definition{Name: stream}}))
}

func (t thing) object() sharing.Object {
	return sharing.Object{Protocol: t.protocol, Kind: t.kind, VHost: t.host, Name: t.name}
}

// prefix is what the names of a thing's streams begin with.
func (t thing) prefix() string {
	const none = "\x00" // it has none that can be told from others'
	i := interop.Find(t.protocol)
	switch {
	case i == nil:
		return none
	case i.Place != nil:
		return cmp.Or(i.Place(t.object()), none)
	case i.Single:
		return i.Logs + t.name
	}
	return i.Logs + t.name + "/"
}

// companion returns the name of the stream that a topic may have beside its logs, or "".
func (t thing) companion() string {
	if i := interop.Find(t.protocol); i != nil && i.Backup.Companions != "" {
		return i.Backup.Companions + t.name
	}
	return ""
}

// renamed gives the name of one of its streams if the thing had another.
func (t thing) renamed(stream, name string) string {
	next := t
	next.name = name
	if stream == t.companion() {
		return next.companion()
	}
	return next.prefix() + strings.TrimPrefix(stream, t.prefix())
}

// internal says that no client made a thing.
func (t thing) internal() bool {
	i := interop.Find(t.protocol)
	switch {
	case i == nil || t.kind == "" || t.kind == "exchange":
		return true
	case i.Backup.Internal != nil:
		return i.Backup.Internal(t.object())
	}
	return t.kind == "topic" && i.Own.MatchString(t.name)
}

// takes says whether a thing was chosen.
func (c *Choice) takes(t thing) bool {
	if c.All() {
		return true
	}
	if c.WholeHost {
		return t.protocol == amqp && t.host == c.Host
	}
	if t.kind == "queue" {
		return c.selection().HasQueue(t.host, t.name)
	}
	return t.kind == "topic" && c.selection().HasTopic(string(t.protocol), t.name) && !t.internal()
}

// listed reports whether a name is on the list of any protocol: see idiom.Backup.
func listed(name string, of func(b *interop.Backup) []string) bool {
	return slices.ContainsFunc(interop.All(), func(i *interop.Idiom) bool {
		return slices.ContainsFunc(of(&i.Backup), func(one string) bool {
			return name == one || strings.HasSuffix(one, "/") && strings.HasPrefix(name, one)
		})
	})
}

func local(name string) bool {
	return listed(name, func(b *interop.Backup) []string { return b.Local })
}

// takesStream says whether a stream is wanted. Of topics those with positions are too: see takesPosition.
func (c *Choice) takesStream(name string) bool {
	if strings.HasPrefix(name, audit.StreamPrefix) { // a restore must not replace a cluster's own history
		return false
	}
	// A topic's streams can have the same prefix as local documents.
	return !strings.HasPrefix(name, staging) && !strings.HasPrefix(name, drills) && !strings.HasPrefix(name, standby.LostPrefix) &&
		!(local(name) && owner(name).internal()) &&
		(c.takes(owner(name)) || len(c.Topics) > 0 && positions(name))
}

// settles says that a stream tells what is done with: it is read before the last messages are.
func settles(stream string) bool {
	return listed(stream, func(b *interop.Backup) []string { return b.Settled })
}

// ours are documents of the node itself that mean something only to the cluster that has them.
var ours = []string{"nodes/", "cluster/", "gate/id/", drills}

// takesDocument says whether a document is wanted.
func (c *Choice) takesDocument(key string) bool {
	if local(key) || slices.ContainsFunc(ours, func(p string) bool { return strings.HasPrefix(key, p) }) {
		return false
	}
	if c.All() {
		return true
	}
	if c.WholeHost {
		_, isPermission := grantee(key, c.Host)
		return isPermission || inHost(key, c.Host)
	}
	return c.SelectsDocument(key)
}

// described gives the thing that a document describes: a topic, or a binding of a queue.
func described(key string) (thing, bool) {
	for _, i := range interop.All() {
		if i.Backup.Describes != nil {
			if o, ok := i.Backup.Describes(key); ok {
				return thing{i.Protocol, o.Kind, o.VHost, o.Name}, true
			}
		} else if name, ok := strings.CutPrefix(key, i.Topics); ok && i.Topics != "" {
			return thing{i.Protocol, "topic", "", name}, true
		}
	}
	return thing{}, false
}
