//go:build full

package federation

import (
	"fmt"
	"slices"
	"testing"
)

func TestLinksSurviveKilledNodes(t *testing.T) { failover(t, small.Hosts) }

// failover kills the downstream node that runs a link, for both types of link.
func failover(t *testing.T, upstreamHosts []string) {
	for _, c := range []struct{ applyTo, exchange, queue string }{{"exchanges", "fed", "inbox"}, {"queues", "", "fed"}} {
		t.Run(c.applyTo, func(t *testing.T) {
			up, down := newSite(t, upstreamHosts), newSite(t, large.Hosts)
			prepare(down, c.queue)
			down.federate(c.applyTo, up, nil)
			var node int
			_, err := fmt.Sscanf(down.awaitLinks(1, "running")[0].Node, "trine@node%d", &node)
			check(down.t, err)
			var l ledger
			defer l.consume(down, c.queue)()
			stopPublisher := l.publish(up, c.exchange, "fed")
			l.awaitProgress(down)

			large.Do(t, "kill", node)
			defer restart(t, node)
			down.hosts = slices.Delete(slices.Clone(down.hosts), node-1, node)
			l.awaitProgress(down)
			if moved := down.awaitLinks(1, "running")[0]; moved.Node == fmt.Sprint("trine@node", node) {
				t.Errorf("the link still runs on %s", moved.Node)
			}
			l.awaitProgress(down)
			stopPublisher()
			l.awaitAll(down)
		})
	}
}

func TestExchangeLinkSurvivesKilledUpstreamNode(t *testing.T) { upstreamFailover(t, small.Hosts) }

func upstreamFailover(t *testing.T, downstreamHosts []string) {
	up, down := newSite(t, large.Hosts), newSite(t, downstreamHosts)
	prepare(down, "inbox")
	down.federate("exchanges", up, object{"queue-type": "quorum"})
	down.awaitLinks(1, "running")
	up.awaitMirrored("fed", "#")
	var node int
	eventually(up.t, func() error {
		var connections []struct{ Node string }
		if err := up.api("GET", "vhosts/"+up.vhost+"/connections", nil, &connections); err != nil || len(connections) != 1 {
			return fmt.Errorf("connections: %v, %v", connections, err)
		}
		_, err := fmt.Sscanf(connections[0].Node, "trine@node%d", &node)
		return err
	})
	var l ledger
	defer l.consume(down, "inbox")()
	stopPublisher := l.publish(up, "fed", "k")
	l.awaitProgress(down)
	large.Do(t, "kill", node)
	defer restart(t, node)
	up.hosts = slices.Delete(slices.Clone(up.hosts), node-1, node)
	l.awaitProgress(down)
	l.awaitProgress(down)
	stopPublisher()
	l.awaitAll(down)
}

// prepare declares the exchange "fed" and a quorum queue that receives all of its messages.
func prepare(s *site, queue string) {
	ch := s.channel()
	check(s.t, ch.ExchangeDeclare("fed", "topic", true, false, false, false, nil))
	s.declareQueue(ch, queue, "quorum")
	check(s.t, ch.QueueBind(queue, "#", "fed", false, nil))
}

func restart(t *testing.T, node int) {
	large.Do(t, "start", node)
	large.Until(t, node, large.Whole)
}
