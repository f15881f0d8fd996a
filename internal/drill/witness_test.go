//go:build full

package drill

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// pair is two nodes and a witness, in which nothing has more than two copies.
type pair struct{ *local }

func (p pair) Healthy(ctx context.Context, wants []Want) error {
	wants = slices.Clone(wants)
	for i := range wants {
		wants[i].Copies, wants[i].Leader = min(wants[i].Copies, 2), 0
	}
	return p.local.Healthy(ctx, wants)
}

// whole waits until nothing is wrong: all nodes are there, and all copies have everything.
func (p pair) whole(ctx context.Context) error {
	for {
		var h struct {
			Verdict string
			Reasons []struct{ Because string }
		}
		err := p.call(ctx, 1, "GET", "/api/trine/v1/health", nil, nil, &h)
		if err == nil && h.Verdict == "ok" {
			return nil
		}
		if sleep(ctx, 100*time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("it is %s: %v, %v", h.Verdict, h.Reasons, err)
		}
	}
}

// memory gives the most that a node's process has used, in KiB.
func (p pair) memory(t *testing.T, node int) int {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.procs[node].PID()))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(b), "VmHWM:")
	most, err := strconv.Atoi(strings.Fields(rest)[0])
	if err != nil {
		t.Fatal(err)
	}
	return most
}

// TestTwoNodesAndAWitnessGoOnWithoutAnyOne kills each of them in turn under load of all protocols, the next
// once the last has caught up: what was acknowledged is there, and the other two go on.
func TestTwoNodesAndAWitnessGoOnWithoutAnyOne(t *testing.T) {
	program := broker(t)
	alone(t)
	l, err := newLocal(fmt.Sprintf("127.%d.%d.0", 100+os.Getpid()/250%100, 1+os.Getpid()%250),
		setup{topology: Topology{Witness: true}})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.launch(program, t.TempDir(), 1, "--kafka-replicas", "2"); err != nil {
		t.Fatal(err)
	}
	c := pair{l}
	if _, err := serving(t.Context(), c, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	modes := map[string]workload{
		"kafka-majority": &kafkaLoad{acks: "all", idempotent: true, majority: true, minimum: 1},
		"amqp-quorum":    &amqpLoad{kind: "quorum"}, "amqp-mirrored": &amqpLoad{kind: "classic", mirrored: true},
		"rocket-dledger": &rocketLoad{mode: "dledger"}}
	plans := map[string]*plan{}
	for name, w := range modes {
		id := fmt.Sprintf("%s-%d", name, os.Getpid())
		p := &plan{id: id, leader: 1, target: 1, at: []int{2, 1}, groups: []int{1, 2}, rate: 150,
			replicas: 2, cluster: c, ledger: NewLedger(id), rocket: apacheRocket{}}
		plans[name] = p
		ready, cancel := context.WithTimeout(t.Context(), readyMax)
		if err := w.prepare(ready, p); err != nil {
			t.Fatalf("prepare %s: %v", name, err)
		}
		cancel()
		defer w.close()
	}
	loading, stop := context.WithCancel(t.Context())
	within, give := context.WithCancel(t.Context())
	defer give()
	var wait sync.WaitGroup
	for name, w := range modes {
		plans[name].ledger.start = time.Now()
		wait.Go(func() { w.load(loading, within) }) // ends after stop
	}
	sleep(loading, warmUp)
	most := 0 // KiB of memory that the witness used
	for _, target := range []int{1, 2, 3} {
		most = max(most, c.memory(t, 3))
		c.End(target, syscall.SIGKILL)
		dead := time.Now()
		sleep(loading, awayFor)
		for name, p := range plans {
			for since := p.ledger.Now(); p.ledger.LastAck() < since; sleep(loading, 10*time.Millisecond) {
				if time.Since(dead) > answerMax {
					t.Fatalf("%s: nothing is acknowledged without node %d: %v", name, target, p.ledger.Evidence().Errors)
				}
			}
		}
		t.Logf("without node %d all go on after %v", target, time.Since(dead).Round(time.Millisecond))
		if err := c.Start(target); err != nil {
			t.Fatal(err)
		}
		healthy, cancel := context.WithTimeout(t.Context(), healthyMax)
		if err := c.whole(healthy); err != nil {
			t.Fatalf("after node %d came back: %v", target, err)
		}
		cancel()
	}
	sleep(loading, tailFor)
	stop()
	late := time.AfterFunc(outcomeMax, give)
	wait.Wait()
	late.Stop()
	drained, cancel := context.WithTimeout(t.Context(), drainMax)
	defer cancel()
	for name, w := range modes {
		if err := w.drain(drained); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		m, e := modeNamed(name), plans[name].ledger.Evidence()
		v := CheckLog(e)
		if m.Queue {
			v = CheckQueue(e, nil)
		}
		if t.Logf("%s: %d acknowledged, %d lost", name, v.Acked, v.Lost); v.Lost > 0 || v.Acked == 0 {
			t.Errorf("%s: %d lost of %d, %v", name, v.Lost, v.Acked, e.Errors)
		}
	}
	if most = max(most, c.memory(t, 3)); most > 64<<10 {
		t.Errorf("the witness used %d KiB of memory", most)
	} else {
		t.Logf("the witness used %d KiB of memory", most)
	}
}
