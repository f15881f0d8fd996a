package settings

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/admin/health"
	"trine/internal/service/tier/s3/s3test"
	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

const (
	creating  matrix.Phase = iota
	changing               // the column disturbs the cluster
	probing                // all nodes are running again
	preparing              // the last phase in which they are
	outage                 // node 1 is down
	staleNode              // node 1 has returned, but node 2 failed before it could catch up
)

// Node 1 applies policies, because it is the first one. The other nodes have these roles.
const (
	adminNode  = 2 // receives the changes
	clientNode = 3 // receives the probes
)

const (
	patience       = 3 * time.Minute // for all attempts of one step
	attemptTimeout = 90 * time.Second
)

// cluster has three nodes in three zones. Their data directories contain only what has been flushed.
type cluster struct {
	*site.Site
	bucket         *s3test.Server
	stallingBucket sync.Mutex
}

// object is the queue, topic, group or user of one cell.
type object struct {
	*matrix.Cell
	cluster   *cluster
	table     table
	row       row
	name      string
	withValue bool // after the change

	expected bool // what the running probe should observe

	// These fields belong to the current attempt.
	ctx         context.Context
	amqpChannel *amqp.Channel
	kafkaClient *kgo.Client
}

// attemptError is the panic with which check ends an attempt.
type attemptError struct{ error }

// check ends the current attempt if err is not nil. It does not fail the test, because any request can fail while
// nodes restart or leaders move.
func check(err error) {
	if err != nil {
		panic(attemptError{err})
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// attempt runs a step with a copy of the object that has its own connections, and closes them afterward.
func (o object) attempt(timeout time.Duration, step func(*object)) (err error) {
	ctx, cancel := context.WithTimeout(o.Context(), timeout)
	defer cancel()
	defer func() {
		switch failure := recover().(type) {
		case nil:
		case attemptError:
			err = failure.error
		default:
			panic(failure)
		}
	}()
	o.ctx, o.amqpChannel, o.kafkaClient = ctx, nil, nil
	step(&o)
	return nil
}

// retry repeats a step until it succeeds.
func (o *object) retry(what string, step func(*object)) {
	poller := nodes.Poller{Timeout: patience, Interval: 500 * time.Millisecond}
	poller.Await(o, what, func() error { return o.attempt(attemptTimeout, step) })
}

// happens reports whether a condition becomes true. The window is how long that can take on an idle machine. If the
// condition is expected, happens waits longer, so a stall can hide a fault but cannot fail the test.
func (o *object) happens(window time.Duration, condition func() bool) bool {
	interval := min(window/8, time.Second)
	if o.expected {
		window = 2*window + 5*time.Second
	}
	for deadline := time.Now().Add(window); !condition(); time.Sleep(interval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// await waits for a precondition of a probe.
func (o *object) await(what string, condition func() bool) {
	for !condition() {
		if o.ctx.Err() != nil {
			check(fmt.Errorf("timed out waiting for %s", what))
		}
		time.Sleep(250 * time.Millisecond)
	}
}

var lastID atomic.Int64

// unique returns a text that is valid as a name, and is not part of any other name or message.
func unique() string { return fmt.Sprintf("unique%07d", lastID.Add(1)) }

// sibling returns an object that does not exist yet, and that the same policies match.
func (o object) sibling() *object {
	o.name += "-" + unique()
	return &o
}

func (o *object) text(value any) string {
	return strings.ReplaceAll(fmt.Sprint(value), "$name", o.name)
}

func (o *object) host(node int) string { return o.cluster.Hosts[node-1] }

func (o *object) write(body string) { check(o.table.kind.write(o, body)) }

func (o *object) stream() string { return o.table.kind.stream(o) }

func (o *object) api(method, path string, body, response any) error {
	return nodes.API(o.host(adminNode), method, "guest:guest", path, body, response)
}

func notFound(err error) bool { return err != nil && strings.Contains(err.Error(), "404 Not Found") }

// remove deletes a resource of the HTTP API if it exists.
func (o *object) remove(path string) {
	err := o.api("DELETE", path, nil, nil)
	if !notFound(err) {
		check(err)
	}
}

func (o *object) streamPath() string { return "trine/v1/streams?name=" + url.QueryEscape(o.stream()) }

func (o *object) describe() health.Stream {
	var found []health.Stream
	check(o.api("GET", o.streamPath(), nil, &found))
	return found[0]
}
