//go:build full

package drill

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"trine/internal/admin/health"
	"trine/internal/core"
)

// steadyFor is how long the leaders must stay. It spans many heartbeats, leases and rounds of the balancer.
const steadyFor = 12 * time.Second

// Most other process tests raise the failure timeout, so they would not notice if load alone caused failovers.
func TestSteadyLoadMovesNoLeaderWithTheDefaultTimeout(t *testing.T) {
	program := broker(t)
	alone(t)
	o := &Options{Program: program, Faults: []string{"none"}, Rate: 1400, Runs: 1, Modes: []string{"kafka-insync",
		"kafka-majority", "amqp-quorum", "amqp10-quorum", "stream-dedup", "mqtt-qos1", "rocket-dledger"}}
	if err := o.check(); err != nil || len(o.fleets()) != 1 {
		t.Fatalf("the modes do not fit into one cluster: %v", err)
	}
	address := fmt.Sprintf("127.%d.%d.0", 100+os.Getpid()/250%100, 1+os.Getpid()%250)
	started, err := startLocal(t.Context(), program, t.TempDir(), address, setup{mqtt: true, stomp: true})
	if err != nil {
		t.Fatal(err)
	}
	c := started.(*local)
	defer c.Close()
	s := series{o: o, c: c, f: o.fleets()[0], fault: "none"}
	err = s.prepare(t.Context(), "steady")
	for _, track := range s.track {
		defer track.w.close()
	}
	if err != nil {
		t.Fatal(err)
	}
	err = s.load(t.Context(), func(ctx context.Context) error {
		ctx, stop := context.WithCancel(ctx)
		stomp := make(chan error, 1)
		go func() { stomp <- loadSTOMP(ctx, c.Address(1, "stomp"), o.Rate/len(o.Modes)) }()
		err := checkLeadersStay(ctx, c)
		stop()
		return errors.Join(err, <-stomp)
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, track := range s.track {
		if r := track.judge(nil, c.Crashed()); r.Acked == 0 || len(r.Broken) > 0 {
			t.Errorf("%s: %d messages were acknowledged; violations: %v", r.Mode, r.Acked, r.Broken)
		}
	}
}

// checkLeadersStay waits until the new cluster has placed its leaders, and then expects them to stay.
func checkLeadersStay(ctx context.Context, c *local) error {
	var before map[string]string
	for deadline, since := time.Now().Add(healthyMax), time.Now(); time.Since(since) < placedAfter; sleep(ctx, statusPollGap) {
		if now, err := leaderships(ctx, c); err != nil || !maps.Equal(now, before) {
			if before, since = now, time.Now(); since.After(deadline) {
				return errors.Join(fmt.Errorf("the leaders still change after %v", healthyMax), err)
			}
		}
	}
	for end := time.Now().Add(steadyFor); time.Now().Before(end); sleep(ctx, statusPollGap) {
		now, err := leaderships(ctx, c)
		for name, was := range before {
			if err == nil && now[name] != was {
				err = fmt.Errorf("%s changed from %q to %q", name, was, now[name])
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// placedAfter is how long the leaders of a new cluster must stay until its balancer is known to be done.
const placedAfter = 3 * time.Second

// leaderships describes the leader of each stream, and the state of each node. An epoch also shows a leadership that
// has moved and returned between two calls. It fails if a preferred replica does not lead.
func leaderships(ctx context.Context, c *local) (map[string]string, error) {
	var streams []health.Stream
	var members []health.Node
	err := errors.Join(c.call(ctx, 1, "GET", "/api/trine/v1/streams", nil, nil, &streams),
		c.call(ctx, 1, "GET", "/api/trine/v1/nodes", nil, nil, &members))
	all := map[string]string{}
	for _, s := range streams {
		all[s.Name] = fmt.Sprintf("leader %d, epoch %d", s.Leader, s.Epoch)
		if err == nil && s.ID != core.CatalogStream && s.Leader != s.Members[0].Node {
			err = fmt.Errorf("%s is led by node %d instead of its preferred node %d", s.Name, s.Leader, s.Members[0].Node)
		}
	}
	for _, n := range members {
		all[fmt.Sprint("node ", n.Node)] = fmt.Sprintf("alive: %t, metadata leader: %t", n.Alive, n.Leads)
	}
	return all, err
}

// loadSTOMP sends messages through a quorum queue until ctx ends, and waits for each of them to be delivered.
func loadSTOMP(ctx context.Context, address string, rate int) error {
	conn, err := net.DialTimeout("tcp", address, readyMax)
	if err != nil {
		return err
	}
	defer conn.Close()
	in := bufio.NewReader(conn)
	exchange := func(frame, want string) {
		if err != nil {
			return
		}
		_ = conn.SetDeadline(time.Now().Add(readyMax))
		if _, err = conn.Write([]byte(frame + "\x00")); err != nil {
			return
		}
		var response string
		if response, err = in.ReadString(0); err == nil && !strings.HasPrefix(strings.TrimLeft(response, "\n"), want) {
			err = fmt.Errorf("STOMP: got %q, want %s", response, want)
		}
	}
	exchange("CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n", "CONNECTED")
	exchange("SUBSCRIBE\nid:1\ndestination:/queue/steady-stomp\nx-queue-type:quorum\nreceipt:1\n\n", "RECEIPT")
	paced(ctx, rate, func() { exchange("SEND\ndestination:/amq/queue/steady-stomp\n\nbody", "MESSAGE") })
	return err
}
