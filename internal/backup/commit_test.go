package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth/authtest"
)

// populate creates a user, topics, a queue with a binding, and a group of each kind, all of them marked with name.
func (c *testCluster) populate(name string, offset int) {
	c.topic(jobs, name, name)
	c.trim(jobs, 1)
	c.put(doc("rocket/group/broker-1", `{"mode":"single","flush":true}`))
	result(c.Streams().Track, core.TrackRequest{Stream: c.topic(trades, name), Update: core.Tracking{Offsets: []core.Tracked{{Name: name}}}})
	queue := c.queue(mail, "s d r s")
	c.put(core.Change{Stream: mail, Alter: &core.Alteration{Queue: &core.QueueSettings{TTLMs: 1 << 30, DeliveryLimit: -1,
		ForwardTo: []byte("{}"), ForwardRetry: true}}})
	exchange := c.put(doc("amqp/x/%2F/"+name, `{}`), doc("gate/user/ops", "%s", name), doc("kafka/topic/jobs", `{"id":"%x"}`, jobsID))
	c.put(doc("amqp/b/%2F/"+name+"/q/mail/k", `{"source":%q,"source_revision":%d,"stream":%d}`, name, exchange, queue))
	c.topic(consumerOffsets+"0", kafkaOffset(name, "jobs", 0, offset))
	c.topic(shareStates+"0", shareOffset(jobsID, 0, offset))
	c.topic(rocketOffsets, rocketOffset(fmt.Sprint(name, " trades broker-1 0=", offset)))
}

// visible returns what the front ends can show to clients, without IDs and revisions.
func (c *testCluster) visible() string {
	lines := c.groups()
	for _, d := range c.documents("") {
		var b struct {
			Source   string
			Revision core.Revision `json:"source_revision"`
			Stream   core.StreamID
		}
		if strings.HasPrefix(d.Key, "amqp/b/") && json.Unmarshal(d.Value, &b) == nil {
			x, _ := c.Cluster().Get("amqp/x/%2F/" + b.Source)
			d.Value = fmt.Append(nil, "binds ", x.Revision == b.Revision && c.id(mail) == b.Stream)
		} else if strings.HasPrefix(d.Key, "kafka/topic/") {
			d.Value = nil
		}
		lines = append(lines, fmt.Sprintf("%s: %s", d.Key, d.Value))
	}
	for _, st := range c.Streams().List("") {
		switch {
		case strings.HasPrefix(st.Name, staging):
		case positions(st.Name):
			lines = append(lines, st.Name)
		case st.Queue != nil:
			lines = append(lines, fmt.Sprint(st.Name, ": ", c.messages(st.Name), " ", c.survey(st.Name).GivenUp))
		default:
			lines = append(lines, fmt.Sprint(st.Name, ": ", c.messages(st.Name), " ", result(c.Streams().Track, core.TrackRequest{Stream: st.ID, All: true})))
		}
	}
	return strings.Join(lines, "\n")
}

// restart removes what belongs to the node's process, as the cluster does when that has ended.
func (c *testCluster) restart() {
	for _, d := range c.documents("") {
		if d.Owner == c.s.self() {
			c.put(core.Change{Key: d.Key})
		}
	}
	for _, st := range c.Streams().List("") {
		if st.Owner == c.s.self() {
			c.put(core.Change{Stream: st.Name})
		}
	}
}

func populatedBackup(t *testing.T) backupFile {
	c := newCluster(t)
	c.populate("new", 1)
	return c.backup(Choice{})
}

// restoreWithFault restores a backup while its n-th call fails, and then lets a node complete what is pending.
func restoreWithFault(t *testing.T, f backupFile, force bool, fault string, n int) (c *testCluster, before string, failed call, committed bool, err error) {
	if c = newCluster(t); force {
		c.populate("old", 2)
	}
	before = c.visible()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.before = func(what call) error {
		if n--; n > 0 {
			committed = committed || what.verb == "commit"
			return nil
		} else if n < 0 && fault == "killed" && failed.verb != "" {
			return errRefused
		} else if n < 0 {
			return nil
		}
		switch failed = what; fault {
		case "overtaken":
			c.put(doc("other", "x"), core.Change{Key: "other"})
		case "canceled":
			committed = committed || what.verb == "commit"
			cancel()
		case "killed":
			cancel()
			c.s.stop(context.Canceled)
			return errLost
		}
		return map[string]error{"refused": errRefused, "rejected": errRejected, "lost": errLost}[fault]
	}
	_, err = c.s.Restore(ctx, Wish{Force: force}, bytes.NewReader(f.data))
	synctest.Wait()
	if c.before = nil; fault == "killed" {
		c.restart()
	}
	expect(t, "staged streams and reserved memory", fmt.Sprint(c.Streams().List(staging), c.s.o.Budget.Used()), "[] 0")
	c.resume()
	return c, before, failed, committed, err
}

func TestRestoreCompletesOrChangesNothingWhicheverStepFails(t *testing.T) {
	inVirtualTime(t, map[string]bool{"empty cluster": false, "replacing": true}, func(t *testing.T, force bool) {
		f := populatedBackup(t)
		c, _, _, _, err := restoreWithFault(t, f, force, "", -1)
		complete := c.visible()
		want := []string{"amqp/b/%2F/new/q/mail/k: binds true", "gate/user/ops: new", jobs + ": 1 [1:new] 2", "workers jobs/0=1",
			"new trades broker-1 0=1", mail + ": 0 [1:d 2:r] 4 [{{1 1}", trades + ": 0 [0:new] 1 {[] [{new 0}]}"}
		if force {
			want = append(want, "new jobs/0=1", "old jobs/0=-1")
		}
		for _, line := range want {
			if err != nil || !strings.Contains(complete, line) || strings.Contains(complete, "old trades") || strings.Contains(complete, front.RestorePrefix) {
				t.Fatalf("got the error %v, or %s is missing from\n%s", err, line, complete)
			}
		}
		for _, fault := range []string{"refused", "rejected", "lost", "canceled", "killed", "overtaken"} {
			for n := 1; ; n++ {
				c, before, failed, committed, err := restoreWithFault(t, f, force, fault, n)
				if failed.verb == "" || fault == "rejected" && committed { // rejected offsets are discarded
					break
				}
				after := c.visible()
				if fault == "rejected" {
					authtest.Error(t, failed.String(), err, "rejected")
				}
				mustFail := !committed && (fault == "rejected" || fault == "canceled")
				mustSucceed := committed || fault == "overtaken" || fault == "lost" && failed.verb == "commit"
				uncertain := fault == "killed" && failed.verb == "commit" && core.KindOf(err) == core.Unknown
				if !(after == complete && (err == nil && !mustFail || uncertain) || after == before && err != nil && !mustSucceed) {
					t.Fatalf("call %d (%v) was %s; got %v and\n%s\n\nbefore:\n%s\n\ncomplete:\n%s", n, failed, fault, err, after, before, complete)
				}
			}
		}
	})
}

func TestCommitIsRetriedOrExplained(t *testing.T) {
	type row struct {
		force    bool
		event    func(*testCluster) error // before the first commit
		later    func(call) error         // for all calls after it
		kind     core.Kind
		err      string
		commits  int
		took     time.Duration
		messages string
	}
	const restored, missing = "1 [1:new] 2", "missing"
	failure := func(err error) func(*testCluster) error { return func(*testCluster) error { return err } }
	create := func(name string) func(*testCluster) error {
		return func(c *testCluster) error { c.topic(name); return nil } // also conflicts with the predicted revision
	}
	failing := func(verb string, times int, err error) func(call) error {
		return func(what call) error {
			if what.verb != verb || times == 0 {
				return nil
			}
			times--
			return err
		}
	}
	conflict := &core.Error{Kind: core.Conflict}
	inVirtualTime(t, map[string]row{
		"topic is created": {event: create(jobs), kind: core.Exist, commits: 2, messages: "0 [] 0",
			err: "nothing was restored: restore: already exists: a topic or queue with the same name was created during the restore (found kafka topic jobs)"},
		"topic is created, with force": {force: true, event: create(jobs), commits: 2, messages: restored},
		"internal stream is created":   {event: create(consumerOffsets + "0"), commits: 2, messages: restored},
		"stream is deleted":            {event: failure(&core.Error{Kind: core.NotExist}), commits: 2, messages: restored},
		"too large":                    {event: failure(&core.Error{Kind: core.TooLarge}), kind: core.TooLarge, err: "in parts", commits: 1, messages: missing},
		"constant conflicts": {event: failure(conflict), later: failing("commit", -1, conflict), kind: core.Conflict,
			err: "concurrent modification", commits: 50, messages: missing},
		"no response": {event: failure(errSilent), kind: core.Unavailable, err: "nothing was restored", commits: 1, took: time.Minute, messages: missing},
		"lock cannot be changed at first": {event: failure(errRefused), later: failing("put", 2, errRefused), kind: core.Unavailable,
			err: "nothing was restored", commits: 1, took: 2 * retryEvery, messages: missing},
		"lock cannot be read at first": {event: failure(errLost), later: failing("sync", 2, errRefused), commits: 1, took: 2 * retryEvery, messages: restored},
		"lock cannot be read": {event: failure(errLost), later: failing("sync", -1, errRefused), kind: core.Unknown,
			err: "its outcome is unknown", commits: 1, took: time.Minute, messages: restored},
		"lock is lost": {event: func(c *testCluster) error { c.put(foreignLock); return errRefused }, kind: core.Unknown,
			err: "its outcome is unknown", commits: 1, messages: missing},
		"lock is unknown": {event: failure(conflict), later: failing("put", 1, errLost), kind: core.Unavailable, err: "response lost", commits: 1, messages: missing},
	}, func(t *testing.T, row row) {
		f, c, began := populatedBackup(t), newCluster(t), time.Now()
		c.before = func(what call) error {
			if what.verb != "commit" {
				return nil
			}
			c.before = row.later
			return row.event(c)
		}
		_, err := c.tryRestore(f, Wish{Force: row.force})
		authtest.Error(t, "restore", err, row.err)
		commits := c.called("commit")
		expect(t, "kind, commits and duration", fmt.Sprint(core.KindOf(err), len(commits), time.Since(began)), fmt.Sprint(row.kind, row.commits, row.took))
		expect(t, "messages", c.messages(jobs), row.messages)
	})
}

var foreignLock = core.Change{Key: lockKey, Value: []byte("other"), Owner: core.Owner{Node: 2, Incarnation: 2}}

func TestDelayedCommitHasNoEffectOnceItWasReportedAsFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := populatedBackup(t), newCluster(t)
		var delayed []core.Change
		c.before = func(what call) error {
			changes, _ := what.arg.([]core.Change)
			if what.verb == "commit" {
				delayed = changes
				return errRefused
			}
			if what.String() == "put "+lockKey && changes[0].Value == nil { // the outcome is decided, and the lock is released
				c.Cluster().Put(delayed, func(core.Revision, error) {})
			}
			return nil
		}
		authtest.Error(t, "restore", authtest.ErrorOf(c.tryRestore(f, Wish{})), "nothing was restored")
		expect(t, "messages", c.messages(jobs), "missing")
	})
}

func TestRestoreWaitsForTheLockOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c, began := populatedBackup(t), newCluster(t), time.Now()
		c.put(foreignLock)
		authtest.Error(t, "lock", authtest.ErrorOf(c.s.lock(t.Context())), "another node is completing a restore")
		authtest.Error(t, "restore", authtest.ErrorOf(c.tryRestore(f, Wish{})), "nothing was restored")
		expect(t, "duration and lock", fmt.Sprint(time.Since(began), " ", c.value(lockKey)), "1m0s other")
		time.AfterFunc(time.Second-time.Millisecond, func() { c.put(core.Change{Key: lockKey}) })
		c.restore(f, Wish{})
		expect(t, "duration and lock", fmt.Sprint(time.Since(began), c.value(lockKey)), "1m1s")
	})
}

// The in-memory broker does not report the revision of a failed change, so this test needs a real node.
func TestCommitPredictsItsRevisionWhileTheMetadataKeepsChanging(t *testing.T) {
	var f backupFile
	synctest.Test(t, func(t *testing.T) { f = populatedBackup(t) })
	n := startNode(t, t.TempDir())
	t.Cleanup(func() { n.Close() })
	c := serve(t, plainNode{n})
	c.before = func(what call) error {
		if what.verb == "commit" {
			c.put(doc("other", "x"))
		}
		return nil
	}
	for _, wish := range []Wish{{}, {Force: true}} {
		c.restore(f, wish)
		lines := strings.Split(c.visible(), "\n")
		for _, want := range []string{"amqp/b/%2F/new/q/mail/k: binds true", "new trades broker-1 0=1", "workers jobs/0=1"} {
			if !slices.Contains(lines, want) {
				t.Errorf("%+v: %s is missing from %q", wish, want, lines)
			}
		}
	}
}
