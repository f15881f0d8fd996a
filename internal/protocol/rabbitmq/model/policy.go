package model

import (
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
)

// newReconciler returns the reconciler that applies the policies to existing queues.
func (b *Broker) newReconciler() *reconcile.Reconciler {
	return reconcile.New(b.core, reconcile.Options{
		Target:    b.view.Target,
		ExtraCost: b.view.MatchingCost,
		Sources:   b.view.Sources,
		Serves:    func(*core.NodeInfo) bool { return true }, // the model also runs without a listener
		Visit: func(s *core.Stream) {
			if q := b.view.Governed(s); q != nil && q.Dates() {
				b.applyTTLIfEmpty(q)
			}
		},
		Log: b.log.With("front", "amqp"),
	})
}

// versionChanged is called by the event loop with the initial cluster version, and after it was raised. The limits of
// queues depend on it.
func (b *Broker) versionChanged(version int) {
	b.view.SetClusterVersion(version)
	b.reconciler.ReviewAll()
}

func (b *Broker) defaultReplicasChanged(n int) {
	b.view.SetDefaultReplicas(n)
	b.reconciler.ReviewAll()
}

// applyTTLIfEmpty makes a policy's message TTL a setting of the queue, which is possible only while it is empty.
// A failure is harmless, because publishers set the expiration of each message until it succeeds.
func (b *Broker) applyTTLIfEmpty(q *Queue) {
	b.core.Queue().Inspect(q.Stream.ID, func(info core.QueueInfo, err error) {
		if err != nil || info.Messages() > 0 {
			return
		}
		front.Update(b.core.Cluster(), func(tx *front.Tx) error {
			if s := tx.Stream(q.Stream.Name); s != nil && s.ID == q.Stream.ID {
				if settings := b.view.SettingsIfEmpty(s); settings != nil {
					tx.Alter(s, core.Alteration{Queue: settings})
				}
			}
			return nil
		}, func(core.Revision, error) {})
	})
}
