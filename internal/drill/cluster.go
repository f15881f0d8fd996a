package drill

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"trine/internal/admin/health"
	"trine/internal/service/tier/s3/s3test"
)

// Cluster is what a drill breaks: nodes numbered from 1.
type Cluster interface {
	Address(node int, service string) string                     // host:port of one of the services below
	Signal(node int, s syscall.Signal)                           // to its process
	End(node int, s syscall.Signal)                              // signals, and waits for the process to end
	Gone(node int) bool                                          // its process does not run
	Start(node int) error                                        // again, after End
	Program(node int) string                                     // that it runs
	Use(node int, program string)                                // from its next start on
	Link(node int, s State) error                                // all its connections to the others
	Hold(node int, d time.Duration)                              // delays what it sends to the others
	Block(from, to int, blocked bool)                            // drops what one node sends to another
	SetDisk(node int, state string) error                        // see vfs.ControlledFS
	Bucket() *s3test.Server                                      // nil unless its topics are tiered
	Grow() error                                                 // starts the nodes that have not run yet
	Status(ctx context.Context, node int) (health.Report, error) // Trine only
	Streams(ctx context.Context, node int) ([]Stream, error)     // Trine only
	Place(ctx context.Context, part string, nodes []int) error   // Trine only: moves a stream's replicas
	CatalogLeader(ctx context.Context) (int, error)
	Find(ctx context.Context, part string) (Stream, error)          // the stream with part in its name
	Lead(ctx context.Context, part string, node int) error          // moves its leadership
	Alter(ctx context.Context, node int, s string, ch Change) error // as trine stream alter does
	Healthy(ctx context.Context, wants []Want) error                // all nodes serve, and see what is wanted
	Policy(ctx context.Context, name, pattern string, definition map[string]any) error
	Topic(ctx context.Context, name, mode string, groups []int) error // RocketMQ's, in these nodes' broker groups
	Crashed() []int                                                   // nodes whose process ended unasked since the last call
	Close()
}

// Stream is what a drill knows of one stream.
type Stream struct {
	Name     string
	Mode     string // in trine stream's words
	Leader   int    // 0: none
	Nodes    []int
	InSync   int
	Changing bool
}

// Want is what every node shall see of the streams with Part in their names.
type Want struct {
	Part   string
	Copies int    // in sync, at least
	Leader int    // 0: any
	Mode   string // "": any
}

// Change is another mode for a live stream; zero fields stay as they are.
type Change struct {
	Mode      string `json:"mode"`
	Copies    int    `json:"copies,omitempty"`
	MinInSync int    `json:"min_in_sync,omitempty"`
}

// The services of a node.
const (
	AMQP         = "amqp"
	RabbitStream = "stream"
	MQTT         = "mqtt"
	Kafka        = "kafka"
	NameServer   = "nameserver"
	Broker       = "broker"
	HTTP         = "http"
)

// addresses returns the addresses of a service on the given nodes.
func addresses(c Cluster, service string, on []int) (all []string) {
	for _, n := range on {
		all = append(all, c.Address(n, service))
	}
	return all
}

// nodes is the default size of a cluster, and the default replication factor.
const nodes = 3

// serving waits until a new cluster serves; one that does not is ended.
func serving(ctx context.Context, c Cluster, within time.Duration) (Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if err := c.Healthy(ctx, nil); err != nil {
		c.Close()
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	return c, nil
}
