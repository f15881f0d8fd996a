//go:build full

package tieredstorage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/migration/standby/site"
)

func expectOutput(t *testing.T, output, want string) {
	t.Helper()
	if !strings.Contains(output, want) {
		t.Errorf("the output lacks %q:\n%s", want, output)
	}
}

func TestBackupIncludesOrOmitsRemoteHistory(t *testing.T) {
	t.Parallel()
	source := start(t, site.Options{Nodes: 1, Bucket: site.StartBucket(t)})
	source.create("log", 1, tiered...)
	remote := source.produce("log", "remote")
	// The local start ends up inside an aborted transaction, because uploads stop at the second transaction.
	aborted, committed := source.client(kgo.TransactionalID("aborted")), source.client(kgo.TransactionalID("committed"))
	check(t, aborted.BeginTransaction())
	check(t, committed.BeginTransaction())
	source.send(aborted, "log", "aborted")
	local := source.send(committed, "log", "committed")
	source.send(aborted, "log", "aborted")
	check(t, aborted.EndTransaction(source.timeout(), kgo.TryAbort))
	site.Eventually(t, func() error {
		if offset := source.offset(source.admin.ListLocalLogStartOffsets, "log"); offset != 2 {
			return fmt.Errorf("the local start is %d", offset)
		}
		return nil
	})
	source.bucket.RemoveBucket()
	check(t, committed.EndTransaction(source.timeout(), kgo.TryCommit))
	local = append(local, source.produce("log", "local")...)

	whole, partial := filepath.Join(t.TempDir(), "whole"), filepath.Join(t.TempDir(), "partial")
	expectOutput(t, source.Run(t, "backup", "create", partial, "--local-only"), "omits 2 offsets of remote history")
	source.bucket.Heal()
	expectOutput(t, source.Run(t, "backup", "create", whole), "from tiered storage")
	source.Kill()

	target := start(t, site.Options{Nodes: 1})
	expectOutput(t, target.Run(t, "backup", "restore", whole), "kafka topic log uses tiered storage, but this node has no bucket")
	target.expect("log", slices.Concat(remote, local))
	expectOutput(t, target.Run(t, "backup", "restore", partial, "--topic", "log", "--as", "partial"), "omits 2 offsets")
	target.expect("partial", local)
}

func TestStandbyWithoutBucketCopiesOtherTopicsDuringAnOutage(t *testing.T) {
	t.Parallel()
	primary, standby := start(t, site.Options{Nodes: 1, Bucket: site.StartBucket(t)}), start(t, site.Options{Nodes: 1})
	primary.create("history", 1, tiered...)
	primary.create("live", 1, tiered...)
	history := primary.produce("history", "deleted", "remote")
	primary.awaitReleased("history")
	primary.bucket.Hang()
	standby.Feed(t, "guest\n", standby.CreateArgs(primary.Site, "--serve-reads")...)
	live := primary.produce("live", "recent")
	standby.expect("live", live)

	// Trims and positions are copied in rounds, which must leave out the topic that cannot be read.
	primary.trim("live", 1)
	site.Eventually(t, func() error {
		if standby.offset(standby.admin.ListStartOffsets, "live") != 1 {
			return errors.New("the trim has not been copied")
		}
		return nil
	})
	site.Eventually(t, func() error {
		if out, _ := standby.Try("", "link", "status", site.Link); !strings.Contains(out, "the bucket is not responding") {
			return fmt.Errorf("the status does not name the cause: %s", out)
		}
		return nil
	})

	primary.bucket.Heal()
	standby.AwaitCopied(t)
	standby.expect("history", history)
	primary.trim("history", 1)
	standby.Run(t, "link", "switch", site.Link, "--timeout", site.Timeout.String())
	standby.expect("history", history[1:])
}

func TestLostMessagesAreExportedFromTheBucket(t *testing.T) {
	t.Parallel()
	east := start(t, site.Options{Nodes: 1, Bucket: site.StartBucket(t)})
	west := start(t, site.Options{Nodes: 1, Bucket: east.bucket})
	east.create("log", 1, tiered...)
	want := east.produce("log", "copied")
	west.Follow(t, east.Site)
	west.Run(t, "link", "pause", site.Link)
	east.produce("log", "lost-1", "lost-2")
	east.awaitReleased("log")
	west.Run(t, "link", "promote", site.Link, "--force", "--yes")
	want = append(want, west.produce("log", "new")...)
	west.awaitReleased("log")

	east.AwaitPhase(t, "fenced")
	east.Run(t, "link", "rejoin", site.Link, "--yes")
	east.AwaitCopied(t)
	if out := east.Run(t, "link", "lost", "export", "log"); strings.Count(out, "lost-") != 2 || strings.Count(out, "\n") != 2 {
		t.Errorf("the export has not exactly the two lost messages:\n%s", out)
	}
	east.Run(t, "link", "switch", site.Link, "--timeout", site.Timeout.String())
	east.awaitReleased("log")
	east.expect("log", want)
}
