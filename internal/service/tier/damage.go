package tier

import (
	"context"
	"slices"
	"sync"

	"trine/internal/core"
)

const (
	// damageMax limits the objects that a node remembers as damaged or unreadable.
	damageMax = 100
	// confirmPolls is the number of poll intervals for which a download must fail before it is reported.
	confirmPolls = 3
)

// damageList holds the objects whose last download has failed.
type damageList struct {
	mu       sync.Mutex
	objects  []damaged
	resolved []uint64 // the IDs of objects that are yet to be removed from the damageRecord

	checking bool // guarded by the keeper's lock
}

// damaged is an object that cannot be read.
type damaged struct {
	at     location
	block  *block // nil for the footer
	reason string
	lost   bool // it is missing or corrupt; otherwise the bucket refuses it, or fails to deliver it

	since core.Time
	// confirmed is set at once for a lost object. Another failure may be brief, or part of an outage, so the download
	// must fail again just after the marker was read.
	confirmed bool
	recorded  bool // it has been in the damageRecord
	adopted   bool // this process knows it only from there
}

func (l *damageList) index(id uint64) int {
	return slices.IndexFunc(l.objects, func(d damaged) bool { return d.at.object.ID == id })
}

// noteResult updates the list after a download of a block, or of the footer if b is nil.
func (s *Service) noteResult(at *location, b *block, err error) { s.updateDamage(at, b, err, false) }

// updateDamage is like noteResult. bucketWorks tells that the marker has just been read.
func (s *Service) updateDamage(at *location, b *block, err error, bucketWorks bool) {
	l := &s.damage
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.index(at.object.ID)
	switch {
	case err == nil:
		if i >= 0 && keyOf(at, l.objects[i].block) == keyOf(at, b) {
			if l.objects[i].recorded {
				l.resolved = append(l.resolved, at.object.ID)
			}
			l.objects = slices.Delete(l.objects, i, i+1)
		}
		return
	case i < 0 && len(l.objects) >= damageMax:
		return
	case i < 0:
		i, l.objects = len(l.objects), append(l.objects, damaged{at: *at, since: s.now()})
	case !bucketWorks && (l.objects[i].lost || !isDamage(err)):
		l.objects[i].adopted = false
		return
	}
	d := &l.objects[i]
	known := d.confirmed && d.lost == isDamage(err)
	d.block, d.reason, d.lost = b, err.Error(), isDamage(err)
	if d.confirmed = d.confirmed || d.lost || bucketWorks && s.failsForLong(d); d.confirmed && !known {
		event := "object in tiered storage cannot be read"
		if d.lost {
			event = "object in tiered storage is damaged"
		}
		s.opt.Log.Error(event, "stream", at.stream, "key", at.key(), "first_offset", at.object.Base, "last_offset", at.object.Next-1, "err", err)
	}
}

func (s *Service) failsForLong(d *damaged) bool {
	return s.now()-d.since >= confirmPolls*core.Time(s.opt.PollInterval)
}

func (l *damageList) snapshot() []damaged {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.objects)
}

// awaitsConfirmation reports whether a failed download is due to be repeated after a check of the bucket.
func (k *keeper) awaitsConfirmation() bool {
	return !k.damage.checking && slices.ContainsFunc(k.damage.snapshot(), func(d damaged) bool { return !d.confirmed && k.failsForLong(&d) })
}

// recheckDamage repeats the failed downloads, and forgets the objects that can be read again, or that their streams no
// longer need. Call it after the marker was read.
func (k *keeper) recheckDamage() {
	if !k.damage.checking {
		k.recheck(k.damage.snapshot())
	}
}

func (k *keeper) recheck(list []damaged) {
	if k.damage.checking = len(list) > 0; len(list) == 0 {
		return
	}
	d := &list[0]
	st := k.streams[d.at.stream]
	listed := st == nil || st.mayList(&d.at)
	k.stillNeeded(&d.at, func(needed bool) {
		k.background(func(ctx context.Context) (err error) {
			if needed && listed {
				_, _, err = k.load(ctx, &d.at, d.block)
			}
			return err
		}, func(err error) {
			k.updateDamage(&d.at, d.block, err, k.bucket.ready())
			k.recheck(list[1:])
		})
	})
}

// mayList reports whether the manifest has an object, or an index that covers it. Its offsets may be in another object
// after an unclean election, or after tiered storage was turned off and on.
func (st *stream) mayList(at *location) bool {
	if st.Manifest == nil || st.Manifest.Directory != at.directory {
		return false
	}
	objects := core.ObjectsFrom(st.Manifest.Objects, at.object.Base)
	return len(objects) > 0 && (objects[0].ID == at.object.ID || objects[0].Listed > 0 && at.object.Listed == 0)
}

// stillNeeded reports whether an object's offsets are still in its stream's manifest. In doubt, they are.
func (s *Service) stillNeeded(at *location, done func(bool)) {
	s.node.Find(core.Find{Stream: at.stream, Kind: core.FindStart}, func(start core.Found, err error) {
		if err != nil || start.Offset >= at.object.Next {
			done(err != nil && core.KindOf(err) != core.NotExist)
			return
		}
		s.node.Find(core.Find{Stream: at.stream, Kind: core.FindUploadedEnd}, func(end core.Found, err error) {
			done(err != nil || end.Offset >= at.object.Next)
		})
	})
}
