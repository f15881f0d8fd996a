//go:build full

package mqttfaults

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"trine/internal/drill"
	"trine/internal/drill/mqttclient"
)

const (
	// fanOut is the number of publishers whose messages also go to two wildcard subscribers and a shared subscription.
	fanOut = 4
	// backlogMax is the number of unacknowledged messages at which a publisher pauses.
	backlogMax = 30
)

// traffic is a ring of persistent sessions, each of which publishes to the next. They use MQTT 3.1.1 and 5.0, and QoS 1
// and 2.
type traffic struct {
	ledger     *drill.Ledger
	publishers []*client
	clients    []*client
	audiences  []*audience
	stop       func()

	mu   sync.Mutex
	sent []int64 // the last sequence number of each publisher
}

// audience is a subscriber, or the members of a shared subscription. It must receive all messages of its publishers.
type audience struct {
	name       string
	publishers []int
	qos        byte
	shared     bool
	latest     map[int]int64 // the highest sequence number received from each publisher; guarded by traffic.mu
}

func qosOf(publisher int) byte { return byte(1 + publisher%2) }

func topicOf(publisher int) string {
	if publisher < fanOut {
		return fmt.Sprint("traffic/wide/", publisher)
	}
	return fmt.Sprint("traffic/narrow/", publisher)
}

// startTraffic connects the sessions. Each then publishes one message in every interval.
func (c *cluster) startTraffic(sessions int, interval time.Duration) *traffic {
	c.t.Helper()
	tr := &traffic{ledger: drill.NewLedger("traffic"), sent: make([]int64, sessions)}
	for i := range sessions {
		cl, source := c.newClient("ring", i), (i+1)%sessions
		cl.V311 = i/2%2 == 1
		tr.publishers = append(tr.publishers, cl)
		tr.subscribe(cl, topicOf(source), qosOf(source), &audience{name: cl.ID, publishers: []int{source}, qos: qosOf(source)})
	}
	var wide []int
	for i := range fanOut {
		wide = append(wide, i)
	}
	for qos := byte(1); qos <= 2; qos++ {
		cl := c.newClient("wildcard", int(qos))
		tr.subscribe(cl, "traffic/wide/+", qos, &audience{name: cl.ID, publishers: wide, qos: qos})
	}
	group := &audience{name: "shared subscription", publishers: wide, qos: 1, shared: true} // the broker grants no more
	for i := range 2 * size {
		tr.subscribe(c.newClient("member", i), "$share/group/traffic/wide/#", qosOf(i), group)
	}
	c.start(tr.clients...)

	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() { tr.publish(ctx, interval) })
	tr.stop = func() { cancel(); running.Wait() }
	c.t.Cleanup(tr.stop)
	return tr
}

func (tr *traffic) subscribe(cl *client, filter string, qos byte, a *audience) {
	if a.latest == nil {
		a.latest, tr.audiences = map[int]int64{}, append(tr.audiences, a)
	}
	tr.clients = append(tr.clients, cl)
	cl.filter, cl.qos = filter, qos
	cl.Receive = func(m mqttclient.Message) {
		if _, valid := tr.ledger.Read(m.Payload, a.name, -1, m.Duplicate); !valid {
			cl.cluster.t.Errorf("%s has received the unknown message %q on %s", cl.ID, m.Payload, m.Topic)
			return
		}
		fields := strings.Fields(string(m.Payload)) // which the ledger has validated
		publisher, _ := strconv.Atoi(fields[1])
		seq, _ := strconv.ParseInt(fields[2], 10, 64)
		if m.Topic != topicOf(publisher) || !slices.Contains(a.publishers, publisher) || m.QoS != min(a.qos, qosOf(publisher)) {
			cl.cluster.t.Errorf("%s has received %q on %s with QoS %d", cl.ID, m.Payload, m.Topic, m.QoS)
		}
		tr.mu.Lock()
		defer tr.mu.Unlock()
		a.latest[publisher] = max(a.latest[publisher], seq)
	}
}

// publish spreads the messages of an interval over ten ticks.
func (tr *traffic) publish(ctx context.Context, interval time.Duration) {
	const ticks = 10
	ticker := time.NewTicker(interval / ticks)
	defer ticker.Stop()
	for tick := 0; ctx.Err() == nil; tick++ {
		<-ticker.C
		for i := tick % ticks; i < len(tr.publishers); i += ticks {
			if tr.publishers[i].State().Publishing >= backlogMax {
				continue
			}
			seq, body := tr.ledger.Next(i)
			tr.mu.Lock()
			tr.sent[i] = seq
			tr.mu.Unlock()
			tr.publishers[i].Publish(mqttclient.Message{Topic: topicOf(i), Payload: body, QoS: qosOf(i)},
				func(err error) { tr.ledger.Told(i, seq, err, false) })
		}
	}
}

// progress returns a check that passes when each audience has received a later message from each of its publishers.
func (tr *traffic) progress() func() error {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	mark := slices.Clone(tr.sent)
	return func() error {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		return forAll(tr.audiences, func(a *audience) error {
			for _, p := range a.publishers {
				if a.latest[p] <= mark[p] {
					return fmt.Errorf("%s is at message %d of %d from %s (%+v, last error: %v)", a.name, a.latest[p], tr.sent[p],
						tr.publishers[p].ID, tr.publishers[p].State(), tr.publishers[p].current().err)
				}
			}
			return nil
		})
	}
}

// finishTraffic stops the publishers, and accounts for all messages.
func (c *cluster) finishTraffic(tr *traffic) {
	c.t.Helper()
	settled := func() error { return forAll(tr.clients, (*client).checkSettled) }
	tr.stop()
	c.await("the last acknowledgments", settled)
	c.await("all acknowledged messages", tr.checkDeliveries)
	c.await("the last releases", settled)
}

// checkDeliveries returns an error unless each audience has received every acknowledged message: in the publisher's
// order unless the subscription is shared, and only once with QoS 2.
func (tr *traffic) checkDeliveries() error {
	type flow struct {
		audience  string
		publisher int
	}
	all := tr.ledger.Evidence()
	sends, gots := map[int][]drill.Send{}, map[flow][]drill.Got{}
	for _, s := range all.Sends {
		sends[s.Producer] = append(sends[s.Producer], s)
	}
	for _, g := range all.Gots {
		gots[flow{g.Part, g.Producer}] = append(gots[flow{g.Part, g.Producer}], g)
	}
	return forAll(tr.audiences, func(a *audience) error {
		for _, p := range a.publishers {
			received := gots[flow{a.name, p}]
			v := drill.CheckLog(drill.Evidence{Sends: sends[p], Gots: received})
			qos := min(a.qos, qosOf(p))
			if v.Acked == 0 || v.Lost > 0 || !a.shared && (v.Reordered > 0 || qos == 2 && v.Duplicated > 0) {
				return fmt.Errorf("%s, from %s with QoS %d: %d acknowledged, %d lost, %d duplicated, %d reordered; received %s",
					a.name, tr.publishers[p].ID, qosOf(p), v.Acked, v.Lost, v.Duplicated, v.Reordered, sequenceRanges(received))
			}
		}
		return nil
	})
}

// sequenceRanges returns the runs of consecutive messages, each with the time at which it began.
func sequenceRanges(gots []drill.Got) string {
	var ranges []string
	for first, i := 0, 0; i < len(gots) && len(ranges) < 20; i++ {
		if i+1 == len(gots) || gots[i+1].Seq != gots[i].Seq+1 {
			ranges = append(ranges, fmt.Sprintf("%d-%d (%.2fs)", gots[first].Seq, gots[i].Seq, gots[first].At.Seconds()))
			first = i + 1
		}
	}
	return strings.Join(ranges, ", ")
}

func (tr *traffic) String() string {
	e := tr.ledger.Evidence()
	return fmt.Sprintf("%d messages published, %d deliveries, refusals: %v", len(e.Sends), len(e.Gots), e.Errors)
}
