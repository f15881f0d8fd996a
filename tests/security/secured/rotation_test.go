//go:build full

package secured

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/launch"
	"trine/internal/node/secret"
	"trine/tests/support/nodes"
)

const rotationTimeout = 2 * time.Minute

func TestClusterSecretIsRotatedWithoutAnOutage(t *testing.T) {
	newSecretFile := func() string {
		name := filepath.Join(t.TempDir(), "secret")
		nodes.Check(t, os.WriteFile(name, []byte(secret.New()), 0o600))
		return name
	}
	previous, current := newSecretFile(), newSecretFile()
	s := nodes.NewServers(t, nodes.Hosts(60, 3), func(*launch.Node) []string { return nil })
	var args [][]string
	for _, p := range s.Nodes {
		args = append(args, slices.Clip(p.Args))
		p.Args = append(p.Args, "--secret-file", previous)
	}
	s.Start(t, rotationTimeout)

	published := 0
	// publish returns the length of a quorum queue after a confirmed message, and leaves its connection open.
	publish := func(host string) (int, *amqp.Connection) {
		conn := nodes.Must(amqp.Dial("amqp://" + launch.Address(host, "amqp")))(t)
		ch := nodes.Must(conn.Channel())(t)
		quorum := amqp.Table{"x-queue-type": "quorum"}
		nodes.Must(ch.QueueDeclare("orders", true, false, false, false, quorum))(t)
		nodes.Publish(t, ch, "orders", []string{"order"})
		published++
		return nodes.Must(ch.QueueDeclare("orders", true, false, false, false, quorum))(t).Messages, conn
	}
	_, conn := publish(s.Hosts[0])
	conn.Close()
	s.Until(t, 1, s.Whole)

	for _, flags := range [][]string{{"--secret-file", current, "--previous-secret-file", previous}, {"--secret-file", current}} {
		for _, i := range []int{1, 0, 2} { // the lower node dials, so this order covers both directions
			nodes.Check(t, s.Nodes[i:i+1].Stop(syscall.SIGTERM, rotationTimeout))
			length, conn := publish(s.Hosts[(i+1)%3]) // needs both other nodes
			if length != published {
				t.Fatalf("the queue has %d of %d messages", length, published)
			}
			s.Nodes[i].Args = append(args[i], flags...)
			nodes.Check(t, s.Nodes[i].Start())
			nodes.Check(t, s.Nodes.WaitReady(t.Context(), rotationTimeout))
			s.Until(t, i+1, s.Whole)
			awaitOneConnection(t, s.Hosts)
			conn.Close()
		}
	}

	nodes.Check(t, s.Nodes[:1].Stop(syscall.SIGTERM, rotationTimeout))
	outdated := s.Nodes[0]
	outdated.Args = append(args[0], "--secret-file", previous)
	nodes.Check(t, outdated.Start())
	ctx, cancel := context.WithTimeout(t.Context(), rotationTimeout)
	defer cancel()
	err := outdated.Wait(ctx)
	if ctx.Err() != nil || !strings.Contains(outdated.Output(), secret.ErrOther.Error()) {
		t.Errorf("a node with the previous secret was not refused: %v", err)
	}
}

// awaitOneConnection waits until every node lists the test's client. The nodes query each other for that, on separate
// connections that also depend on the secret.
func awaitOneConnection(t *testing.T, hosts []string) {
	t.Helper()
	for _, host := range hosts {
		nodes.Poller{Timeout: rotationTimeout, Interval: 100 * time.Millisecond}.Eventually(t, func() error {
			var connections []any
			err := nodes.API(host, "GET", "guest:guest", "connections", nil, &connections)
			if err == nil && len(connections) != 1 {
				err = fmt.Errorf("%s lists %d connections, want 1", host, len(connections))
			}
			return err
		})
	}
}
