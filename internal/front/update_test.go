package front_test

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
)

func commit(t *testing.T, c front.Cluster, changes ...core.Change) {
	t.Helper()
	if _, err := front.Await(t.Context(), func(done func(core.Revision, error)) { c.Put(changes, done) }); err != nil {
		t.Fatal(err)
	}
}

func newBroker(t *testing.T) *fronttest.Broker {
	b := fronttest.New()
	t.Cleanup(b.Close)
	commit(t, b.Cluster(), core.Change{Key: "a/1", Value: []byte("x")},
		core.Change{Define: &core.Definition{Name: "s", Policy: core.Single(core.FlushLazy)}})
	return b
}

func TestUpdateStartsAgainOnlyIfWhatItReadHasChanged(t *testing.T) {
	reads := map[string]func(*front.Tx){
		"document":  func(tx *front.Tx) { tx.Get("a/1") },
		"absence":   func(tx *front.Tx) { tx.Get("a/2") },
		"overwrite": func(tx *front.Tx) { tx.Overwrite(core.Change{Key: "a/1", Value: []byte("z")}) },
		"store":     func(tx *front.Tx) { tx.Put("a/1", []byte("z")) },
		"prefix":    func(tx *front.Tx) { tx.List("a/") },
		"identity":  func(tx *front.Tx) { tx.StreamID("s") },
		"settings":  func(tx *front.Tx) { tx.Stream("s") },
	}
	changes := map[string]core.Change{
		"changed":   {Key: "a/1", Value: []byte("y")},
		"deleted":   {Key: "a/1"},
		"added":     {Key: "a/2", Value: []byte("y")},
		"unrelated": {Key: "ab/1", Value: []byte("y")},
		"altered":   {Stream: "s", Alter: &core.Alteration{Keep: &core.Keep{MsMax: 1}}},
		"removed":   {Stream: "s"},
	}
	conflicts := map[string]bool{"document changed": true, "document deleted": true, "absence added": true,
		"store changed": true, "store deleted": true, "prefix changed": true, "prefix deleted": true, "prefix added": true,
		"identity removed": true, "settings removed": true, "settings altered": true}
	for readName, read := range reads {
		for changeName, change := range changes {
			b, name := newBroker(t), readName+" "+changeName
			var once sync.Once
			overtaken := front.Observe(b.Cluster(), func([]core.Change) func(error) {
				once.Do(func() { commit(t, b.Cluster(), change) })
				return func(error) {}
			})
			attempts := 0
			err := front.AwaitUpdate(t.Context(), overtaken, func(tx *front.Tx) error {
				attempts++
				read(tx)
				tx.Put("result", []byte("x"))
				return nil
			})
			if repeated := attempts == 2; err != nil || attempts > 2 || repeated != conflicts[name] {
				t.Errorf("%s: got %v after %d attempts, want a second attempt: %v", name, err, attempts, conflicts[name])
			}
		}
	}
}

func TestUpdateDoesNotCommitWhatItDerivedFromAnOutdatedView(t *testing.T) {
	b := newBroker(t)
	var view string // only the test and the watcher use it, in turn
	arrived, release := make(chan struct{}), make(chan struct{})
	b.Cluster().Watch("a/", func(docs []core.Document) {
		if docs[0].Value == nil {
			close(arrived)
			<-release
		}
		view = string(docs[0].Value)
	})
	b.Cluster().Put([]core.Change{{Key: "a/1"}}, func(core.Revision, error) {})
	<-arrived // the document is gone, but the view still has it
	done := make(chan error, 1)
	front.Update(b.Cluster(), func(tx *front.Tx) error {
		tx.Get("a/1")
		tx.Put("result", []byte("saw:"+view))
		return nil
	}, func(_ core.Revision, err error) { done <- err })
	close(release)
	err := <-done
	if result, _ := b.Cluster().Get("result"); err != nil || string(result.Value) != "saw:" {
		t.Errorf("stored %q with the error %v, want the value from the current view", result.Value, err)
	}
}

func TestConcurrentUpdatesAllTakeEffect(t *testing.T) {
	const clients = 150
	b := newBroker(t)
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			err := front.AwaitUpdate(t.Context(), b.Cluster(), func(tx *front.Tx) error {
				d, _ := tx.Get("counter")
				n, _ := strconv.Atoi(string(d.Value))
				tx.Put("counter", []byte(strconv.Itoa(n+1)))
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	if d, _ := b.Cluster().Get("counter"); string(d.Value) != fmt.Sprint(clients) {
		t.Errorf("the counter is %s, want %d", d.Value, clients)
	}
}

func TestUpdateReturnsAFailureThatWouldRepeat(t *testing.T) {
	b, attempts := newBroker(t), 0
	err := front.AwaitUpdate(t.Context(), b.Cluster(), func(tx *front.Tx) error {
		attempts++
		tx.Apply(core.Change{Key: "a/1", Value: []byte("y"), Expect: core.NoRevision})
		return nil
	})
	if core.KindOf(err) != core.Conflict || attempts != 1 {
		t.Errorf("got %v after %d attempts, want a conflict after one", err, attempts)
	}
	refusal := errors.New("refused")
	err = front.AwaitUpdate(t.Context(), b.Cluster(), func(tx *front.Tx) error {
		tx.Delete("a/1")
		return refusal
	})
	if _, exists := b.Cluster().Get("a/1"); err != refusal || !exists {
		t.Errorf("got %v, and the document exists: %v; want the plan's error and no change", err, exists)
	}
}

func TestUpdateProposesAConditionForEachRead(t *testing.T) {
	var proposed []core.Change
	cluster := front.Observe(newBroker(t).Cluster(), func(changes []core.Change) func(error) {
		proposed = changes
		return func(error) {}
	})
	err := front.AwaitUpdate(t.Context(), cluster, func(tx *front.Tx) error {
		tx.Get("a/1")
		tx.List("a/")
		tx.Stream("s")
		tx.Put("result", []byte("x"))
		return nil
	})
	if err != nil || len(proposed) != 4 || proposed[0].Expect != core.NoRevision {
		t.Errorf("proposed %+v with the error %v, want a conditional change and 3 conditions", proposed, err)
	}
}
