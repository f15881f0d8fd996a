package migration

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/links"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// How often a link reads the source's state.
const (
	topicsInterval   = 5 * time.Second
	groupsInterval   = 3 * time.Second
	aclsInterval     = 10 * time.Second
	settingsInterval = 30 * time.Second

	repeatInterval = 250 * time.Millisecond // the shortest pause between two runs of a task
	deleteTimeout  = 30 * time.Second
)

// runner runs one link on this node.
type runner struct {
	*Driver
	link   links.Link
	claim  core.Change
	config *config
	ctx    context.Context
	stop   context.CancelFunc
	tasks  sync.WaitGroup

	source    *source       // may be used once connected is closed
	connected chan struct{} // closed when source is set

	refreshNeeded, groupsNeeded, aclsNeeded chan struct{}

	refreshing sync.Mutex    // held by refresh
	commands   chan struct{} // a lock for cutovers, deletion, and the copying of ACLs and settings
	groups     groupTracker

	writing     sync.RWMutex // held for reading by put
	frozenUntil time.Time    // while the link is being deleted

	// The event loop takes mu, so it must not be held during a call of the broker API.
	mu            sync.Mutex
	partitions    map[topicPartition]*partition
	fetchers      map[int32]*fetcher
	divergences   map[string]string // by topic, until they are stored
	wanted        map[string]bool   // groups whose clients are waiting
	cancelCutover context.CancelFunc
	report        report
}

// Start runs a link on this node.
func (d *Driver) Start(link links.Link, claim core.Change) links.Runner {
	r := &runner{Driver: d, link: link, claim: claim, config: configOf(link), connected: make(chan struct{}),
		refreshNeeded: make(chan struct{}, 1), groupsNeeded: make(chan struct{}, 1), aclsNeeded: make(chan struct{}, 1),
		commands: make(chan struct{}, 1), groups: groupTracker{byName: map[string]*trackedGroup{}},
		partitions: map[topicPartition]*partition{}, fetchers: map[int32]*fetcher{},
		divergences: map[string]string{}, wanted: map[string]bool{}, report: newReport()}
	r.ctx, r.stop = context.WithCancel(d.ctx)
	r.tasks.Go(r.run)
	return r
}

func (r *runner) run() {
	for { // until the client certificate can be read
		var err error
		if r.source, err = newSource(r.Links, r.config); err == nil {
			break
		}
		r.setError(topicsTask, err)
		if ctxtime.Sleep(r.ctx, topicsInterval) != nil {
			return
		}
	}
	close(r.connected)
	context.AfterFunc(r.ctx, r.source.Close)
	r.tasks.Go(func() { r.repeat(topicsTask, topicsInterval, r.refreshNeeded, r.refresh) })
	r.tasks.Go(func() { r.repeat(groupsTask, groupsInterval, r.groupsNeeded, r.syncGroupsIfDue) })
	r.tasks.Go(func() { r.repeat(aclsTask, aclsInterval, r.aclsNeeded, r.exclusive(r.recoverAndCopyACLs)) })
	r.tasks.Go(func() { r.repeat(settingsTask, settingsInterval, nil, r.exclusive(r.copySettings)) })
	r.tasks.Go(func() { r.repeat(alarmsTask, topicsInterval, nil, r.watchMovedTopics) })
}

// repeat runs a task at an interval, and when it is woken. A failed task is repeated sooner.
func (r *runner) repeat(name task, interval time.Duration, wake chan struct{}, run func(context.Context) error) {
	for r.ctx.Err() == nil {
		err := run(r.ctx)
		r.setError(name, err)
		_ = ctxtime.Sleep(r.ctx, repeatInterval)
		if err != nil {
			waitFor(r.ctx, wake, time.Second)
		} else {
			waitFor(r.ctx, wake, interval-repeatInterval)
		}
	}
}

// exclusive wraps run so that it holds the lock r.commands.
func (r *runner) exclusive(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case r.commands <- struct{}{}:
			defer func() { <-r.commands }()
			return run(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// waitFor returns when c is ready, the timeout has passed or ctx has ended.
func waitFor(ctx context.Context, c <-chan struct{}, timeout time.Duration) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-c:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// put stores changes if this node still runs the link.
func (r *runner) put(ctx context.Context, changes ...core.Change) error {
	if len(changes) == 0 {
		return nil
	}
	r.writing.RLock()
	defer r.writing.RUnlock()
	if uptime.Now().Before(r.frozenUntil) {
		return links.Errorf(core.Unavailable, "link %q is being deleted", r.link.Name)
	}
	all := append([]core.Change{r.claim}, markCopied(changes)...)
	_, err := front.Await(ctx, func(done func(core.Revision, error)) { r.Core.Cluster().Put(all, done) })
	return err
}

func markCopied(changes []core.Change) []core.Change {
	for i := range changes {
		changes[i].Copied = true
	}
	return changes
}

// Stop returns when the link has stopped on this node. The next node aborts an unfinished cutover.
func (r *runner) Stop() {
	r.stop()
	r.refreshing.Lock()
	//lint:ignore SA2001 This waits for a refresh that a command is running. Later ones start no fetcher.
	r.refreshing.Unlock()
	r.tasks.Wait()
}

// Serve receives the name of a group whose client is waiting.
func (r *runner) Serve(_ context.Context, group []byte) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wanted[string(group)] = true
	signal(r.groupsNeeded)
	return nil, nil
}

// Command runs pause, resume or cutover.
func (r *runner) Command(ctx context.Context, verb string, args json.RawMessage, _ auth.Principal) (any, error) {
	pausedKey := stateKey(r.link.Name, pausedKind, "")
	switch verb {
	case "pause":
		return struct{}{}, r.exclusive(func(ctx context.Context) error {
			return r.put(ctx, core.Change{Key: pausedKey, Value: []byte("{}")})
		})(ctx)
	case "resume":
		r.mu.Lock()
		for _, p := range r.partitions { // a topic may have been recreated
			p.parked = true
		}
		r.mu.Unlock()
		defer signal(r.refreshNeeded)
		return struct{}{}, r.put(ctx, core.Change{Key: pausedKey})
	case "cutover":
		var a links.CutoverArgs
		if err := json.Unmarshal(args, &a); err != nil {
			return nil, links.Errorf(core.Invalid, "invalid arguments: %v", err)
		}
		return r.cutover(ctx, a)
	}
	return nil, links.Errorf(core.Invalid, "link %q is a migration from Kafka, which has no command %.40q "+
		"(use pause, resume or cutover)", r.link.Name, verb)
}

// awaitSource returns nil if r.source may be used.
func (r *runner) awaitSource(ctx context.Context) error {
	waitFor(ctx, r.connected, time.Second)
	select {
	case <-r.connected:
		return nil
	default:
		r.mu.Lock()
		defer r.mu.Unlock()
		return links.Errorf(core.Unavailable, "link %q has not started: %s", r.link.Name, r.report.errors[topicsTask])
	}
}

// Delete refuses unless the migration is complete. With force, the topics that still follow become writable as they are.
func (r *runner) Delete(ctx context.Context, force bool) (changes []core.Change, err error) {
	err = r.exclusive(func(ctx context.Context) error {
		if err := r.prepareDeletion(ctx, force); err != nil {
			return err
		}
		r.writing.Lock()
		defer r.writing.Unlock()
		if err := front.Agreed(ctx, r.Core.Cluster()); err != nil {
			return err
		}
		unfinished := r.store.unfinished(r.link.Name)
		if len(unfinished) > 0 && !force {
			return r.refuseDeletion()
		}
		r.frozenUntil = uptime.Now().Add(deleteTimeout) // a document that is added now would outlive the link
		for _, t := range unfinished {
			changes = append(changes, r.takeoverChanges(t.name)...)
		}
		for _, key := range r.store.keysWithPrefix(statePrefix + r.link.Name + "/") {
			changes = append(changes, core.Change{Key: key})
		}
		return nil
	})(ctx)
	return markCopied(changes), err
}

func (r *runner) prepareDeletion(ctx context.Context, force bool) error {
	if !force {
		return r.refuseDeletion()
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/2)
	defer cancel()
	err := r.awaitSource(ctx)
	if err == nil {
		err = r.abortCutover(ctx)
	}
	if err != nil {
		r.Log.Warn("deleting link without removing its fencing ACLs from the source", "link", r.link.Name, "err", err)
	}
	return nil
}

// refuseDeletion returns an error if the migration is not complete.
func (r *runner) refuseDeletion() error {
	if topics := r.store.unfinished(r.link.Name); len(topics) > 0 {
		return links.Errorf(core.Conflict, "link %q has topics that still follow the source, such as %q (%d in total); "+
			"run `trine link cutover` first, or use --force to make them writable without the records that have not been "+
			"copied", r.link.Name, topics[0].name, len(topics))
	}
	if groups := r.store.waitingGroups(r.link.Name); len(groups) > 0 {
		return links.Errorf(core.Conflict, "link %q has groups that still use the source, such as %q (%d in total); "+
			"stop them there, or use --force to let them continue from the offsets that were last copied",
			r.link.Name, groups[0], len(groups))
	}
	return nil
}
