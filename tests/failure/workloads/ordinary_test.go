//go:build full

package workloads

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// TestOrdinaryApplicationsTriggerNoSafeguard checks the rules in docs/internals/SAFEGUARDS.md. The applications mostly
// wait, so all run at once, each on its own nodes.
func TestOrdinaryApplicationsTriggerNoSafeguard(t *testing.T) {
	var running sync.WaitGroup
	used := 0
	for _, app := range applications() {
		hosts := nodes.Hosts(used, cmp.Or(app.nodes, 1))
		used += len(hosts)
		running.Go(func() { t.Run(app.name, func(t *testing.T) { testApplication(t, app, hosts) }) })
	}
	running.Wait()
}

func testApplication(t *testing.T, app application, hosts []string) {
	time.Sleep(app.delay)
	r := newRun(t, workload{nodes: len(hosts), memory: 512 * mib, loops: 1, fault: noFault})
	r.ordinary = true
	clockFile := filepath.Join(t.TempDir(), "clock-offset")
	nodes.Check(t, os.WriteFile(clockFile, nil, 0o600))
	flags := []string{"--unsafe-clock-offset", clockFile}
	if !app.nativeDisk {
		diskFile := filepath.Join(t.TempDir(), "flush-delay")
		nodes.Check(t, os.WriteFile(diskFile, []byte(flushDelay.String()), 0o600))
		flags = append(flags, "--unsafe-disk-faults", diskFile)
	}
	r.prepareNodes(hosts, flags...)
	r.servers.UseDefaultReplicas()
	defer r.report()
	r.servers.Start(t, stepMax)
	for i, spec := range app.flows {
		r.addFlow(fmt.Sprint("flow", i), spec.withDefaults())
	}
	clients, warnings := r.newGroup(), newWarningWatcher(r, app.sleep > 0)
	r.monitorNodes()
	clients.start(warnings.watchStatus)

	r.startConsumers(clients, early)
	for _, f := range r.active {
		f.startPublishers(clients)
	}
	for _, f := range r.active {
		if f.arrival == late {
			r.await("publish "+f.name, stallMax, f.published)
		}
	}
	if app.sleep > 0 {
		r.sleepMachine(clockFile, app.sleep)
	}
	r.startConsumers(clients, late)

	sleep(r.ctx, longTask/4)
	other := r.addFlow("bystander", bystander.withDefaults())
	other.startPublishers(clients)
	r.await("publish "+other.name, stallMax, other.published)
	other.startConsumers(clients, late)

	for _, f := range r.active {
		r.await("finish "+f.name, idlePeriod+stallMax, func() bool { return f.published() && f.consumed() })
	}
	r.awaitNodes("check the status", stallMax, warnings.checkStatus)
	r.awaitNodes("check the log", 0, warnings.checkLog)
	r.awaitNodes("check peak memory", 0, (*node).checkPeak)
}

// sleepMachine sets the clock ahead, as a virtual machine does after a pause, and waits until a TTL has followed it.
func (r *run) sleepMachine(clockFile string, d time.Duration) {
	const queue = "expiring"
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	ch := nodes.Must(openChannel(dial(ctx, r.servers.Address(1, "amqp"))))(r.t)
	nodes.Must(ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-message-ttl": d.Milliseconds() / 2}))(r.t)
	nodes.Publish(r.t, ch, queue, []string{"outdated"})
	r.check(os.WriteFile(clockFile, []byte(d.String()), 0o600))
	r.await("expire a message after the sleep", stallMax, func() bool {
		state, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		r.check(err)
		return state.Messages == 0
	})
	r.check(ch.Close())
}

// isSendTimeout reports whether a RocketMQ write has timed out. That takes only seconds, so it happens on a slow machine.
func (f *flow) isSendTimeout(err error) bool {
	return (f.kind == rocketTopic || f.kind == rocketGRPC) && strings.Contains(err.Error(), "timed out")
}

// disturbed reports something that a client has noticed. It fails the run only for an ordinary application.
func (f *flow) disturbed(format string, args ...any) {
	if f.run.ordinary {
		f.run.abort(fmt.Errorf("%s (%s): %s", f.name, f.kind, fmt.Sprintf(format, args...)))
	}
}
