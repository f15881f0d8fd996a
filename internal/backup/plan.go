package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/service/operation"
	"trine/internal/util/english"
)

// checkRestore returns the errors that do not depend on the backup.
func (s *Server) checkRestore(wish *Wish) error {
	if _, readOnly := s.c.Cluster().Get(core.ReadOnlyKey); readOnly {
		return core.Fail("restore", core.Conflict, "this cluster is read-only, because it is not the primary of its standby link; "+
			"restore the backup on the primary")
	}
	if existing := s.things(); len(existing) > 0 && wish.All() && !wish.Force {
		return exists(existing, "the cluster is not empty", "restore individual topics and queues with --topic and --queue, "+
			"or overwrite existing ones with --force")
	}
	if wish.WholeHost {
		return s.checkWholeHost(wish)
	}
	if wish.Host != "" && len(wish.Queues) == 0 {
		return invalid("restore", "--vhost has no effect without --queue; add --queue '*' to restore all queues of the virtual host")
	}
	return wish.Check()
}

// destination returns the name that a topic or queue has after the restore.
func (w *Wish) destination(t thing) thing {
	t.name = cmp.Or(w.As, t.name)
	return t
}

// checkDestinations returns an error unless the selected topics and queues can be restored under their names.
func (s *Server) checkDestinations(wish *Wish, selected []thing) error {
	var names, existing []string
	for _, t := range selected {
		names = append(names, t.String())
		if to := wish.destination(t); !wish.Force && !to.internal() && len(s.streamsOf(to)) > 0 {
			existing = append(existing, to.String())
		}
	}
	if len(existing) > 0 {
		return exists(slices.Compact(existing), "existing topics and queues are not overwritten",
			"choose another name with --as, or overwrite them with --force")
	}
	if wish.As == "" || len(selected) == 0 {
		return nil
	}
	switch i := interop.Find(selected[0].protocol); {
	case len(selected) > 1:
		return invalid("restore", "--as requires exactly one topic or queue, but %d are selected: %s", len(names), strings.Join(names, ", "))
	case i != nil && !i.Names.MatchString(wish.As):
		return invalid("restore", "%q is not a valid name for a %s %s (%s)", wish.As, i.Product, selected[0].kind, i.Allowed)
	case i != nil && i.Own.MatchString(wish.As):
		return invalid("restore", "the name %q is reserved in %s", wish.As, i.Product)
	}
	return nil
}

// checkIndex returns the topics and queues that a request selects in a backup, or why they cannot be restored.
func (s *Server) checkIndex(wish *Wish, c *archive.Contents) ([]Summary, error) {
	selected := slices.DeleteFunc(Summarize(c), func(one Summary) bool { return !wish.takes(one.thing()) })
	if len(selected) == 0 && !wish.All() {
		return nil, core.Fail("restore", core.NotExist, "no matching topic or queue in the backup; run trine backup list to see its contents")
	}
	if wish.WholeHost && len(c.Only) > 0 {
		return nil, invalid("restore", "a virtual host can be restored only from a backup of the whole cluster; add --queue '*' to restore its queues")
	}
	if wish.WholeHost { // it may have been created during the upload
		if err := s.checkWholeHost(wish); err != nil {
			return nil, err
		}
	}
	var things []thing
	for _, one := range selected {
		things = append(things, one.thing())
		if to := wish.destination(one.thing()); wish.Force && one.Unreadable && len(s.streamsOf(to)) > 0 {
			return nil, core.Fail("restore", core.Conflict, "%s could not be read when the backup was created, so it cannot replace "+
				"the existing one; use another backup, choose another name with --as, or delete the existing %s first", one.thing(), one.Kind)
		}
	}
	return selected, s.checkDestinations(wish, things)
}

// describeRestore returns the changes that restore the result of checkIndex. What it replaces comes first.
func (s *Server) describeRestore(ctx context.Context, wish *Wish, selected []Summary) []operation.Change {
	var replaced, created []operation.Change
	var streams [][]*core.Stream
	for _, one := range selected {
		to := wish.destination(one.thing())
		c := operation.Change{Action: operation.Delete, Kind: to.kind, VHost: to.host, Name: to.name}
		if to.kind == "topic" {
			c.Protocol = string(to.protocol)
		}
		if old := s.streamsOf(to); len(old) > 0 {
			c.Text = "Delete the existing " + c.Object()
			replaced, streams = append(replaced, c), append(streams, old)
		}
		c.Action, c.Text = operation.Create, fmt.Sprintf("Restore %s with %s", c.Object(), english.Count(one.Messages, "message"))
		created = append(created, c)
	}
	var counting sync.WaitGroup
	for i := range replaced {
		counting.Go(func() { s.countMessages(ctx, streams[i], &replaced[i]) })
	}
	counting.Wait()
	if wish.All() {
		created = append(created, operation.Change{Action: operation.Update, Kind: "cluster",
			Text:   "Restore users, permissions, policies and all other definitions, replacing those with the same names",
			Widens: []string{"the backup's users can log in with their passwords and permissions from the backup"}})
	}
	if wish.WholeHost {
		created = append(created, operation.Change{Action: operation.Create, Kind: "vhost", Name: wish.Host,
			Text:   fmt.Sprintf("Restore virtual host %q with its exchanges, bindings, policies, parameters and limits", wish.Host),
			Widens: []string{"existing users get the permissions that they had in this virtual host"}})
	}
	return append(replaced, created...)
}

// countMessages adds the messages in streams to those that c deletes. In a topic, it counts offsets.
func (s *Server) countMessages(ctx context.Context, streams []*core.Stream, c *operation.Change) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	for _, st := range streams {
		if st.Name == owner(st.Name).companion() {
			continue
		}
		if st.Queue != nil {
			info, err := await(ctx, func(done func(core.QueueInfo, error)) { s.c.Queue().Inspect(st.ID, done) })
			c.Messages, c.Uncounted = c.Messages+info.Messages(), c.Uncounted || err != nil
			continue
		}
		const beyondEnd = 1 << 62
		a, err := s.read(ctx, st.ID, beyondEnd, core.Read{})
		c.Messages, c.Uncounted = c.Messages+int64(a.Committed-a.Start), c.Uncounted || err != nil
	}
}

// planRestore describes the restore of the backup with the index c.
func (s *Server) planRestore(ctx context.Context, wish *Wish, c *archive.Contents) (*operation.Op[*Restored], error) {
	if err := s.checkRestore(wish); err != nil {
		return nil, err
	}
	selected, err := s.checkIndex(wish, c)
	if err != nil {
		return nil, err
	}
	op := new(operation.Op[*Restored])
	op.Add(nil, s.describeRestore(ctx, wish, selected)...) // Restore needs the whole file, so this is never applied
	report := NewReport(c)
	for _, note := range wish.Unmatched(report.Contents) {
		op.Warn("%s", note)
	}
	for _, line := range report.Unread(&wish.Choice) {
		op.Warn("the backup is incomplete: %s", line)
	}
	if wish.All() && len(s.things()) > 0 {
		op.Warn("the backup's policies and broker settings, including retention, also apply to the queues and topics that it lacks")
	}
	return op, nil
}
