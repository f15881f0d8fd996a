package backup

import (
	"fmt"
	"testing"
	"testing/synctest"

	"trine/internal/backup/archive"
	"trine/internal/core"
)

func TestQueueThatBecomesARemnantDuringABackupIsRestoredAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := 1; ; n++ {
			c := newCluster(t)
			c.stop(2, 3)
			c.queue(mail, "d")
			deletion := c.Streams().Lookup(mail).ToRemnant(1)
			changed := c.atCall(n, func() error {
				c.put(deletion)
				c.define(core.Definition{Name: mail, Queue: queueSettings()}, "new")
				return nil
			})
			f := c.backup(Choice{})
			if changed.verb == "" {
				return
			}
			r, what := restored(t, f), fmt.Sprint("deletion before call ", n, ", ", changed)
			old := mail // the backup can end before it notices the deletion
			if len(f.Streams) > 1 {
				old = deletion.To
				expect(t, what, r.messages(mail), "0 [0:new] 1")
			}
			expect(t, what, r.messages(old), "0 [0:d] 1")
		}
	})
}

func TestBackupDoesNotLackARemnantThatHasFinished(t *testing.T) {
	queue := core.Stream{Definition: core.Definition{Name: mail, Queue: queueSettings()}}
	contents := archive.Contents{Streams: []archive.Held{{Name: queue.ToRemnant(1).To, Gone: true}}}
	expect(t, "missing contents", Lacks(&contents), "[]")
}
