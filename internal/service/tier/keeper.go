package tier

import (
	"context"
	"slices"
	"sync"

	"trine/internal/core"
)

// The kinds of jobs. A stream runs at most one of each kind at a time. They need no further coordination, because the
// core refuses an update that does not fit the manifest.
const (
	uploadJob = iota
	retentionJob
	sweepJob
	jobKinds
)

// jobsMax limits the jobs of each kind that a node runs at a time.
var jobsMax = [jobKinds]int{uploadJob: 2, retentionJob: 4, sweepJob: 2}

const retryMax = 30 * core.Second

// keeper works on the tiered streams that this node leads. Its methods need mu.
type keeper struct {
	*Service

	mu      sync.Mutex
	streams map[core.StreamID]*stream
	polls   uint64 // how many have begun
	running [jobKinds]int
	queues  [jobKinds][]*stream

	bucket       bucketState
	record       recordState
	nextUpload   core.Time // for the rate limit
	stalledUntil core.Time
	removal      removalState
	hold         holdState
}

// stream is the keeper's state of one stream.
type stream struct {
	id core.StreamID
	*core.TierFigures
	updated uint64 // keeper.polls when a request returned the figures; polls up to that one may be older
	gone    bool   // this node no longer leads it

	jobs    [jobKinds]job
	upload  uploadState
	indexes [2]loadedIndex
	sweep   sweepState

	throttle throttleState
	checked  core.Stamp // the damageRecord's markerRestored for which the objects were checked
}

type job struct {
	busy     bool // queued or running
	failures int
	err      error
	retryAt  core.Time
}

// task is one step of a job. It calls done with the keeper's lock held.
type task func(done func(error))

func (k *keeper) start() {
	k.streams = map[core.StreamID]*stream{}
	k.removal.due = k.now() + core.Time(k.opt.DeleteDelay)
	k.bucket.renewAt = k.now() + 2*core.Time(k.opt.MarkerInterval)
	k.after(0, k.poll)
}

// after calls f with the lock held, outside the event loops.
func (k *keeper) after(d core.Time, f func()) {
	k.runtime.After(d, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		f()
	})
}

// background calls work without the lock, and then done with it.
func (k *keeper) background(work func(context.Context) error, done func(error)) {
	k.runtime.Go(work, func(err error) {
		k.mu.Lock()
		defer k.mu.Unlock()
		done(err)
	})
}

func (k *keeper) poll() {
	k.polls++
	k.node.Tiered(core.TierPoll{Also: k.opt.Force, Stalled: k.now() < k.stalledUntil}, func(all []*core.TierFigures) {
		k.after(0, func() {
			k.readDamageRecord()
			k.follow(all)
			k.noteStall()
			k.tendBucket()
			k.writeDamageRecord()
			k.countDownHold()
			k.sweepRemoved()
			k.after(core.Time(k.opt.PollInterval), k.poll)
		})
	})
}

// follow takes the result of a poll, and starts the jobs that are due.
func (k *keeper) follow(all []*core.TierFigures) {
	for _, st := range k.streams {
		st.gone = true
	}
	for _, f := range all {
		st := k.streams[f.Stream.ID]
		if st == nil {
			st = &stream{id: f.Stream.ID}
			k.streams[st.id] = st
		}
		if st.gone = false; st.updated < k.polls {
			st.TierFigures = f
		}
	}
	var unlimited []core.StreamID
	for id, st := range k.streams {
		if st.gone {
			delete(k.streams, id)
			if st.throttle.sent.DelayMax != 0 {
				unlimited = append(unlimited, id)
			}
			k.removal.due = min(k.removal.due, k.now()+core.Time(k.opt.DeleteDelay))
		}
	}
	slices.Sort(unlimited)
	for _, id := range unlimited { // this node may still lead a stream that is no longer tiered
		k.node.LimitWrites(core.WriteLimit{Stream: id}, func(bool) {})
	}
	for _, f := range all {
		st := k.streams[f.Stream.ID]
		k.limitWrites(st)
		k.schedule(st)
	}
}

// plan returns the next task of a job, or nil.
func (k *keeper) plan(kind int, st *stream) task {
	switch {
	case st.gone:
		return nil
	case kind == sweepJob:
		return k.planSweep(st)
	case st.Stream.Role == core.RoleFenced: // it may have the only copy of records that an operator has yet to recover
		return nil
	case kind == uploadJob:
		return k.planUpload(st)
	default:
		return k.planRetention(st)
	}
}

func (k *keeper) schedule(st *stream) {
	for kind := range st.jobs {
		j := &st.jobs[kind]
		if j.busy || k.now() < j.retryAt {
			continue
		}
		if k.plan(kind, st) == nil {
			*j = job{}
			continue
		}
		j.busy, k.queues[kind] = true, append(k.queues[kind], st)
		k.dispatch(kind)
	}
}

func (k *keeper) dispatch(kind int) {
	for k.running[kind] < jobsMax[kind] && len(k.queues[kind]) > 0 {
		st := k.queues[kind][0]
		k.queues[kind] = k.queues[kind][1:]
		j, run := &st.jobs[kind], k.plan(kind, st)
		if run == nil {
			j.busy = false
			continue
		}
		k.running[kind]++
		run(func(err error) {
			k.running[kind]--
			k.ended(st, j, err)
			k.dispatch(kind)
			k.schedule(st)
		})
	}
}

// ended records the result of a task. After a failure, the job waits longer each time.
func (k *keeper) ended(st *stream, j *job, err error) {
	if err == nil {
		*j = job{}
		return
	}
	*j = job{failures: j.failures + 1, err: err,
		retryAt: k.now() + min(core.Time(k.opt.PollInterval)<<min(j.failures, 10), retryMax)}
	if j.failures == reportedFailures && !st.gone {
		k.opt.Log.Warn("tiered storage keeps failing for a stream; retrying", "stream", st.Stream.Name, "err", err)
	}
}

// request sends a request to the core, and takes the figures in its response.
func (k *keeper) request(st *stream, r core.TierRequest, done func(error)) {
	r.Stream = st.id
	k.node.Tier(r, func(f *core.TierFigures, err error) {
		k.after(0, func() {
			if err == nil {
				st.TierFigures, st.updated = f, k.polls
			}
			done(err)
		})
	})
}

// updateTask returns a task that only changes the manifest.
func (k *keeper) updateTask(st *stream, u core.ManifestUpdate) task {
	return func(done func(error)) { k.request(st, core.TierRequest{Update: &u}, done) }
}

// settings returns the tiering settings that apply to a stream.
func (k *keeper) settings(st *stream) core.Tiering {
	if keep := &st.Stream.Keep; keep.Tier != (core.Tiering{}) || k.opt.Force == nil || !k.opt.Force(st.Stream) {
		return keep.Tier
	}
	return core.Tiering{Upload: true, LocalMs: 1000}
}

// locate returns the location of an object in the stream's manifest.
func (st *stream) locate(o *core.TierObject) *location {
	return &location{st.id, st.Manifest.Directory, *o}
}
