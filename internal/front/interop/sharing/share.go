package sharing

import (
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
	refuse := func(kind core.Kind, why string) {
		done(&core.Error{Op: "share", Name: string(owner) + "/" + name, Kind: kind, Detail: why})
	}
	if err := check(owner, name); err != nil {
		done(err)
		return
	}
	if len(with) == 0 {
		refuse(core.Invalid, "specify at least one protocol to share with")
		return
	}
	for i := range with {
		if with[i].Name == "" {
			with[i].Name = name
		}
		if with[i].With == owner {
			refuse(core.Invalid, "cannot share a topic with its own protocol ("+string(owner)+")")
			return
		}
		if err := check(with[i].With, with[i].Name); err != nil {
			done(err)
			return
		}
		if interop.Find(with[i].With).Shared == "" {
			refuse(core.Invalid, string(with[i].With)+" clients cannot use the topics of other protocols")
			return
		}
		if slices.ContainsFunc(with[:i], func(w Wish) bool { return w.With == with[i].With }) {
			refuse(core.Invalid, string(with[i].With)+" is specified more than once")
			return
		}
	}
	b.core.Cluster().Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		front.Update(b.core.Cluster(), func(tx *front.Tx) error {
			if len(logs(owner, b.core, name)) == 0 {
				return &core.Error{Op: "share", Name: string(owner) + "/" + name, Kind: core.NotExist, Detail: "no topic or stream queue " +
					"has this name; classic and quorum queues cannot be shared, because they deliver each message to only one consumer"}
			}
			for _, w := range with {
				changes, err := b.plan(owner, name, w)
				if err != nil {
					return err
				}
				tx.Apply(changes...)
			}
			return nil
		}, func(_ core.Revision, err error) { done(err) })
	})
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
		var vs []*View
		var cs []core.Change
		for _, v := range b.All() {
			if v.Owner == owner && v.Of == name && (len(with) == 0 || slices.Contains(with, v.With)) {
				vs, cs = append(vs, v), append(cs, core.Change{Key: v.key(), Expect: core.AnyRevision})
			}
		}
		if len(cs) == 0 {
			done(&core.Error{Op: "unshare", Name: string(owner) + "/" + name, Kind: core.NotExist,
				Detail: "the topic is not shared with the specified protocols"})
			return
		}
		b.allEnded(vs, func(err error) {
			if err != nil {
				done(err)
				return
			}
			front.UpdateOnLoop(b.core.Cluster(), front.Applying(cs...), done)
		})
	})
}
