package protocol

import (
	"net"

	"github.com/spf13/pflag"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
)

// Off is the address of a listener that is not wanted.
const Off = "off"

// Protocol is all that the program knows of a protocol that clients speak.
type Protocol struct {
	*interop.Idiom

	// Settings returns the settings of a node that is told nothing. at returns the address of a port on the
	// node's own host; there it is, unless another node of the same machine has it.
	Settings func(at func(port int) string) Settings

	// TopicForms lets the console manage the protocol's topics. It may be nil.
	TopicForms *TopicForms

	// GroupsEndpoint and BrokersEndpoint let the console configure the protocol's consumer groups and brokers. They are
	// paths below /api/, and may be empty.
	GroupsEndpoint, BrokersEndpoint string

	// BrokerMode returns a broker's replication mode, the policy of its queues, and whether the mode follows the
	// cluster's default number of replicas. It is nil for a protocol whose replication is not configured per broker.
	BrokerMode func(c front.Cluster, broker string) (mode string, policy core.Policy, isDefault bool)

	// TagHeader is the header in which the console searches for a message's tag. It is empty for a protocol without tags.
	TagHeader string
}

var registered []Protocol

// Register adds protocols to the program, which serves them in the order of registration. Call it during
// initialization, before any command or configuration is built.
func Register(ps ...Protocol) {
	for _, p := range ps {
		interop.Register(p.Idiom)
	}
	registered = append(registered, ps...)
}

// All returns the registered protocols.
func All() []Protocol { return registered }

// Settings are those of one protocol on one node: a pointer to a struct. Its fields with a tag `toml:"key"` are
// keys in the configuration file, below the protocol's name, and variables of the environment. They are strings,
// whole numbers, truth values, lists of strings, or Borrowed.
type Settings interface {
	// Flags has f change the settings. Each key has a flag, whose help explains it.
	Flags(f *pflag.FlagSet)
	// Check refuses what cannot work, before anything is touched.
	Check(n *Node) error
	// Listeners returns all that there may be, those that are off too.
	Listeners(n *Node) []Listener
	// Off turns all listeners off: a witness serves no clients.
	Off()
	// Serve opens the listeners that are wanted. The front end may be needed without any, for what the node
	// leads.
	Serve(h *Host) error
}

// What settings may do besides.
type (
	// WithFiles reads the files that the settings name, without any other effect.
	WithFiles interface{ CheckFiles() error }
	// Return provides the time for which the preferred leader of one of the protocol's streams must have been in sync
	// until it leads again; below 0: it does not by itself.
	Return interface {
		Return() func(stream string) core.Time
	}
	// Placement is for a protocol that fills in Definition.At by itself. Automatic repair leaves the replicas that At
	// lists alone, unless Replaceable reports true. It runs on the event loop, and reads the metadata with document.
	Placement interface {
		Replaceable(s *core.Stream, node core.NodeID, document func(key string) (core.Document, bool)) bool
	}
	// LoopbackUsers are users who may log in from this machine only, under every protocol.
	LoopbackUsers interface{ LoopbackUsers() []string }
)

// Listener is where clients of a protocol connect.
type Listener struct {
	Flag  string  // by which the address is set
	At    *string // host:port, or Off
	Title string  // for operators who look for an address; "": it is another way to the same

	Key  string // by which other nodes find the address in core.NodeInfo.Addresses; "": they are not told
	Told string // what clients are told in place of the address; "": see Node.Told

	Secured  bool // TLS alone is spoken there
	Either   bool // TLS with those who begin with it, where there is a certificate
	Optional bool // the node can do without it: nobody asked for it

	// OnRequest is the standard port of a listener that is usually off, otherwise 0. trine dev enables those without TLS.
	OnRequest int
}

// Node is what of a node's configuration matters to protocols.
type Node struct {
	Data      string // directory
	Advertise string // the host that clients are told; "": as they called, or as listened on
	Replicas  int    // what the node's settings and peers imply, or 0; the cluster's stored setting may differ

	ID           core.NodeID
	LoadBalancer string // the host that all nodes share; "" if there is none

	// Published has the addresses at which a container engine offers listen ports. They override Advertise.
	Published map[string]string

	// NewDefaults is false if a release before 0.7.0 created the data directory. Listeners that were added since then
	// must stay off on such a node unless they are configured.
	NewDefaults bool
}

// Told returns what clients and other nodes are told of an address: the advertised host, else the one listened on;
// no host where it listens on every address.
func (n *Node) Told(at string) string {
	host, port, err := net.SplitHostPort(at)
	if err != nil {
		return at
	}
	if published := n.Published[port]; published != "" {
		return published
	}
	if n.Advertise != "" {
		host = n.Advertise
	} else if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = ""
	} else if host == "localhost" {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
