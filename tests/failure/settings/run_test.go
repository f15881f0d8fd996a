//go:build full

package settings

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

const (
	// failureTimeout is shorter than in other tests, because a run waits for it several times.
	failureTimeout = 6 * time.Second

	// creatorsMax keeps the requests that create objects from timing out on a busy machine.
	creatorsMax = 32
)

// run is the part of a column that shares one cluster.
type run struct {
	*testing.T
	cluster
	name    string
	column  column
	objects []*object

	creators           chan struct{}
	schedule           *matrix.Schedule
	created, confirmed atomic.Int32 // the numbers of objects and of their confirmed changes
}

// runs distributes the cells of a column over clusters.
func (col column) runs() (runs []*run) {
	add := func(o *object) {
		name := "objects"
		if o.row.batch > 0 {
			name = fmt.Sprintf("brokers-%d-%s", o.row.batch, o.direction())
		}
		i := slices.IndexFunc(runs, func(r *run) bool { return r.name == name })
		if i < 0 {
			i, runs = len(runs), append(runs, &run{name: name, column: col, creators: make(chan struct{}, creatorsMax)})
		}
		o.name, o.cluster = unique(), &runs[i].cluster
		runs[i].objects = append(runs[i].objects, o)
	}
	for _, table := range tables() {
		for _, row := range table.rows {
			add(&object{table: table, row: row, withValue: true})
			add(&object{table: table, row: row})
		}
	}
	return runs
}

func (r *run) Name() string { return r.name }

func (r *run) Test(t *testing.T) {
	r.T, r.bucket = t, site.StartBucket(t)
	r.Site = site.Start(t, site.Options{Nodes: 3, Zones: true, DefaultTimeout: true, Bucket: r.bucket, Enable: []string{"mqtt"},
		Flags: []string{"--unsafe-volatile-writes", "--kafka-settings", kafkaGroupLimits}})
	r.SetFailureTimeout(t, failureTimeout)
	if r.column.prepare != nil {
		r.column.prepare(r)
	}
	r.createUpstream(t)

	var cells sync.WaitGroup
	defer cells.Wait()
	r.schedule = matrix.NewSchedule(probing, "before the change", "during the change", "after the change",
		"before the outage", "while node 1 is down", "while node 1 is out of date and node 2 is down")
	defer r.schedule.Close()
	r.schedule.ExplainBy(func() string { return r.Hosts[clientNode-1] })
	for _, o := range r.objects {
		o.Cell = r.schedule.NewCell(nil)
		o.Patience = patience
		cells.Go(func() { o.Test(t, o.table.name+"/"+o.row.setting+"/"+o.direction(), func() { r.testCell(o) }) })
	}
	start := time.Now()
	finish := func(phase string) {
		r.schedule.AwaitRows()
		t.Logf("%s finished after %v", phase, time.Since(start).Round(time.Second))
	}
	finish("creating")
	r.awaitReplicas()
	finish("replication")
	r.column.change(r)
	r.Restart(t)
	finish("changing")
	r.schedule.BeginNext()
	finish("probing")
	r.awaitReplicas()
	r.schedule.BeginNext()
	finish("preparing")
	r.KillNode(1)
	r.schedule.BeginNext()
	finish("the outage")
	r.KillNode(2)
	nodes.Check(t, r.Nodes[0].Start())
	r.schedule.BeginNext()
}

// awaitReplicas waits until all replicas are in sync, and no mode is changing.
func (r *run) awaitReplicas() {
	nodes.Poller{Timeout: patience, Interval: time.Second}.Await(r, "all replicas", func() error {
		status, err := r.Status(clientNode)
		if err != nil {
			return err
		}
		return r.Whole(status)
	})
}

func (r *run) create(o *object, withValue bool) {
	r.creators <- struct{}{}
	defer func() { <-r.creators }()
	o.retry("the creation", func(o *object) { o.table.create(o, o.row.settings(withValue)) })
}

func (r *run) testCell(o *object) {
	probe, initially := o.row.probe, o.withValue == r.column.unchanged
	r.create(o, initially)
	stop := o.keepAlive()
	defer stop()
	if !probe.slow && !r.column.unchanged {
		o.expectEffect(initially) // also fills any cache of the setting
	}
	if o.table.kind != nil {
		// The change should find an object that is in use. Some values reject this message.
		_ = o.attempt(10*time.Second, func(o *object) { o.write(unique()) })
	}
	r.created.Add(1)

	o.Enter(changing)
	if !r.column.unchanged {
		o.retry("the change", func(o *object) { o.table.change(o, o.row.settings(o.withValue)) })
	}
	r.confirmed.Add(1)

	if probe.prepare != nil {
		o.Enter(probe.phase - 1)
		o.retry("the preparation", probe.prepare)
	}
	o.Enter(max(probe.phase, probing))
	stop()
	o.expectEffect(o.withValue)
}

// keepAlive runs the probe's function of that name in the background.
func (o *object) keepAlive() (stop func()) {
	ctx, cancel := context.WithCancel(o.Context())
	go func(o object) {
		for o.row.probe.keepAlive != nil && ctx.Err() == nil {
			_ = o.attempt(queueExpiry/2, o.row.probe.keepAlive) // fails while nodes are down
			time.Sleep(time.Second)
		}
	}(*o)
	return cancel
}

func (o *object) expectEffect(want bool) {
	probe := o.row.probe
	o.expected = want != probe.inverse
	o.Await(fmt.Sprintf("effect of %s=%v on %s", o.row.setting, o.row.value, o.name), func() any {
		var observed bool
		err := o.attempt(attemptTimeout, func(o *object) { observed = probe.observe(o) })
		if err != nil || observed != o.expected {
			time.Sleep(time.Second) // some probes are too expensive to repeat at once
		}
		if err != nil {
			return err
		}
		return observed != probe.inverse
	}, fmt.Sprint(want))
}

func (o *object) direction() string {
	if o.withValue {
		return "set"
	}
	return "removed"
}
