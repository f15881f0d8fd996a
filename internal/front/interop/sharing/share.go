package sharing

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
)

// Wish is with whom something is to be shared, and under which name there; "": its own.
type Wish struct {
	With Protocol
	Name string
}

// Share lets others use what the owner calls name. All of them do, or none: done is told why.
func (b *Book) Share(owner Protocol, name string, with []Wish, done func(error)) {
	b.core.Cluster().Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		front.Update(b.core.Cluster(), func(tx *front.Tx) error {
			_, err := b.PlanShare(tx, owner, name, with)
			return err
		}, func(_ core.Revision, err error) { done(err) })
	})
}

// PlanShare adds the changes of Share to a transaction, and returns the wishes that are not fulfilled yet.
func (b *Book) PlanShare(tx *front.Tx, owner Protocol, name string, with []Wish) (added []Wish, err error) {
	refuse := func(kind core.Kind, why string) ([]Wish, error) {
		return nil, &core.Error{Op: "share", Name: string(owner) + "/" + name, Kind: kind, Detail: why}
	}
	if err := check(owner, name); err != nil {
		return nil, err
	}
	if len(with) == 0 {
		return refuse(core.Invalid, "specify at least one protocol to share with")
	}
	for i := range with {
		with[i].Name = cmp.Or(with[i].Name, name)
		if with[i].With == owner {
			return refuse(core.Invalid, "cannot share a topic with its own protocol ("+string(owner)+")")
		}
		if err := check(with[i].With, with[i].Name); err != nil {
			return nil, err
		}
		if interop.Find(with[i].With).Shared == "" {
			return refuse(core.Invalid, string(with[i].With)+" clients cannot use the topics of other protocols")
		}
		if slices.ContainsFunc(with[:i], func(w Wish) bool { return w.With == with[i].With }) {
			return refuse(core.Invalid, string(with[i].With)+" is specified more than once")
		}
	}
	if len(logs(owner, b.core, name)) == 0 {
		return refuse(core.NotExist, "no topic or stream queue has this name; classic and quorum queues cannot be shared, "+
			"because they deliver each message to only one consumer")
	}
	for _, w := range with {
		changes, err := b.plan(owner, name, w)
		if err != nil {
			return nil, err
		}
		if len(changes) > 0 {
			added = append(added, w)
		}
		tx.Apply(changes...)
	}
	return added, nil
}

// plan gives the changes that share with one protocol; none where that is so already.
func (b *Book) plan(owner Protocol, name string, w Wish) ([]core.Change, error) {
	taken := func(by string) error {
		return &core.Error{Op: "share", Name: string(owner) + "/" + name, Kind: core.Exist, Detail: string(w.With) +
			" has " + by + " named " + w.Name + "; choose another name with --with " + string(w.With) + "=NAME"}
	}
	v := &View{Version: version, Owner: owner, Of: name, With: w.With, Name: w.Name, Revision: core.NoRevision}
	if d, ok := b.core.Cluster().Get(v.key()); ok {
		if old, err := read(b.core, d); err == nil && old.Owner == owner && old.Of == name && old.there() {
			return nil, nil
		}
		return nil, taken("a shared topic")
	}
	mine := interop.Find(w.With)
	object := mine.Topics + w.Name
	n := len(logs(owner, b.core, name))
	_, exists := b.core.Cluster().Get(object)
	for i := 0; i < n && !exists && mine.Single; i++ {
		exists = b.core.Streams().Lookup(mine.Logs+v.Queue(i)) != nil
	}
	if exists || b.core.Streams().Lookup(mine.Logs+w.Name) != nil {
		return nil, taken("its own topic, exchange or queue")
	}
	v.One = n == 1
	changes, err := v.put(b.core)
	if err != nil {
		return nil, err
	}
	return append(changes, core.Change{Key: object, Expect: core.NoRevision}), nil
}

// Unshare takes what the owner calls name away from others: from all where nobody is named.
// What they wrote into it stays. It is refused while they have transactions open in it.
func (b *Book) Unshare(owner Protocol, name string, with []Protocol, done func(error)) {
	b.core.Cluster().Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		b.PlanUnshare(owner, name, with, func(views []*View, err error) {
			if err != nil {
				done(err)
				return
			}
			var changes []core.Change
			for _, v := range views {
				changes = append(changes, core.Change{Key: v.key(), Expect: core.AnyRevision})
			}
			front.UpdateOnLoop(b.core.Cluster(), front.Applying(changes...), done)
		})
	})
}

// PlanUnshare finds the views that Unshare would delete, or why it would fail.
func (b *Book) PlanUnshare(owner Protocol, name string, with []Protocol, done func([]*View, error)) {
	views := slices.DeleteFunc(slices.Clone(b.All()), func(v *View) bool {
		return v.Owner != owner || v.Of != name || len(with) > 0 && !slices.Contains(with, v.With)
	})
	if len(views) == 0 {
		done(nil, &core.Error{Op: "unshare", Name: string(owner) + "/" + name, Kind: core.NotExist,
			Detail: "the topic is not shared with the specified protocols"})
		return
	}
	b.allEnded(views, func(err error) { done(views, err) })
}
