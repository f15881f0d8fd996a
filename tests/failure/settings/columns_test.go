//go:build full

package settings

import (
	"errors"
	"syscall"
	"time"

	"trine/tests/migration/standby/site"
)

// column is what happens to a cluster while the rows change their settings. A row repeats its change only if it was
// not confirmed.
type column struct {
	name      string
	unchanged bool       // the objects are created with their final settings
	prepare   func(*run) // if set, runs before the objects are created
	change    func(*run) // calls beginChanges; the nodes that it kills are restarted afterward
}

var columns = []column{
	{name: "created", unchanged: true, change: (*run).beginChanges},
	{name: "no-failure", change: (*run).beginChanges},
	{name: "kill-applying-node", prepare: (*run).moveMetadataLeader, change: (*run).killApplyingNode},
	{name: "kill-receiving-node", change: (*run).killReceivingNode},
	{name: "restart-all", change: (*run).killAllAfterChanges},
}

func (r *run) beginChanges() { r.schedule.BeginNext() }

// awaitConfirmed waits until a number of changes are confirmed, or the time has passed.
func (r *run) awaitConfirmed(count int32, limit time.Duration) {
	for deadline := time.Now().Add(limit); r.confirmed.Load() < count && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
}

// moveMetadataLeader ensures that changes can be committed while node 1 is paused.
func (r *run) moveMetadataLeader() {
	site.Eventually(r, func() error {
		status, err := r.Status(clientNode)
		if err != nil || !status.Nodes[0].Leads {
			return err
		}
		r.KillNode(1)
		r.Restart(r.T)
		return errors.New("node 1 is the metadata leader")
	})
}

// killApplyingNode pauses node 1 first, so that it dies after the changes are committed and before it has applied them.
func (r *run) killApplyingNode() {
	r.Nodes[0].Signal(syscall.SIGSTOP)
	r.beginChanges()
	r.awaitConfirmed(r.created.Load(), 4*time.Second)
	r.KillNode(1)
}

func (r *run) killReceivingNode() {
	r.beginChanges()
	r.awaitConfirmed(r.created.Load()/4, patience)
	r.KillNode(adminNode)
}

func (r *run) killAllAfterChanges() {
	r.beginChanges()
	r.schedule.AwaitRows()
	r.Kill()
}
