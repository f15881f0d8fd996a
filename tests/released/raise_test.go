//go:build full

package main

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/tests/support/nodes"
)

// oldestKilled is the three-node archive that needs the most rules of earlier cluster versions.
const oldestKilled = "testdata/b448887-3-killed.tar.zst"

func withArchive(t *testing.T, name string, do func(c *cluster, has map[string]bool) error) {
	t.Helper()
	if err := unpacked(nodes.Must(nodes.Program())(t), name, do); err != nil {
		t.Fatal(err)
	}
}

// logsOf describes the metadata of each log, as one node sees it.
func logsOf(node int) (logs []string, err error) {
	b, err := apiOf(node, "GET", "trine/v1/streams", nil)
	if err != nil {
		return nil, err
	}
	var streams []struct {
		Name, Mode                    string
		ID, Leader, Epoch, Generation int64
		Members                       []struct {
			Node   int
			Disk   string
			InSync bool `json:"in_sync"`
		}
	}
	if err := json.Unmarshal(b, &streams); err != nil || len(streams) == 0 {
		return nil, fmt.Errorf("node %d lists %d logs: %w", node, len(streams), err)
	}
	for _, s := range streams {
		logs = append(logs, fmt.Sprintf("%+v", s))
	}
	return logs, nil
}

// agree waits until all nodes describe every log in the same way.
func (c *cluster) agree() error {
	return within(30*time.Second, func() error {
		want, err := logsOf(1)
		for n := 2; n <= c.n && err == nil; n++ {
			var got []string
			if got, err = logsOf(n); err == nil {
				err = same(got, want)
			}
		}
		return err
	})
}

func (c *cluster) hasFeatures(has map[string]bool) error {
	if failed, _ := c.checkFeatures(has); len(failed) > 0 {
		return fmt.Errorf("%s\n%s", strings.Join(failed, "\n"), c.said())
	}
	return nil
}

func TestNodesAgreeAfterTheRaiseIfOneStartsLate(t *testing.T) {
	for _, name := range nodes.Must(filepath.Glob("testdata/*-3-killed" + archiveSuffix))(t) {
		t.Run(filepath.Base(name), func(t *testing.T) {
			withArchive(t, name, func(c *cluster, _ map[string]bool) error {
				c.running = c.processes()
				return steps(
					func() error { return c.startSome(c.running[1:]) },
					func() error { return c.startSome(c.running[:1]) },
					c.agree)
			})
		})
	}
}

func TestMinorityLeavesAnOldDataDirectoryAtItsVersion(t *testing.T) {
	withArchive(t, oldestKilled, func(c *cluster, _ map[string]bool) error {
		c.running = c.processes()[:1]
		if err := c.running.Start(); err != nil {
			return err
		}
		if err := c.logs("waiting for a majority"); err != nil {
			return err
		}
		if _, _, err := (&cluster{n: 1}).channel("guest:guest", "/"); err == nil {
			t.Error("the node serves clients before the raise")
		}
		_ = c.stop(syscall.SIGKILL) // only SIGTERM can fail
		if version, err := c.diskVersion(1); err != nil || version != c.storedVersion {
			t.Errorf("the data directory has version %d (%v), want %d", version, err, c.storedVersion)
		}
		return nil
	})
}

func (c *cluster) logs(text string) error {
	return within(30*time.Second, func() error {
		if !strings.Contains(c.said(), text) {
			return fmt.Errorf("no node has logged %q:\n%s", text, c.said())
		}
		return nil
	})
}

func TestCrashesDuringTheRaiseLoseNothing(t *testing.T) {
	withArchive(t, oldestKilled, func(c *cluster, has map[string]bool) error {
		// The first disk is marked just before it stores the entry that raises the version.
		marked := func() (count int) {
			for n := 1; n <= c.n; n++ {
				if version, _ := c.diskVersion(n); version >= core.OldestVersion {
					count++
				}
			}
			return count
		}
		for crashAt := 1; crashAt <= c.n; crashAt = marked() + 1 {
			c.running = c.processes()
			if err := c.running.Start(); err != nil {
				return err
			}
			for deadline := time.Now().Add(time.Minute); marked() < crashAt; time.Sleep(100 * time.Microsecond) {
				if time.Now().After(deadline) {
					return fmt.Errorf("the version was not raised:\n%s", c.said())
				}
			}
			_ = c.stop(syscall.SIGKILL) // only SIGTERM can fail
		}
		return steps(c.start, c.agree, func() error { return c.hasFeatures(has) })
	})
}

func TestRecoveryOpensAnOldDataDirectory(t *testing.T) {
	withArchive(t, oldestKilled, func(c *cluster, _ map[string]bool) error {
		if out, err := exec.Command(c.program, "node", "recover", "--lost", "2,3", "--data", c.node(1), "--yes").CombinedOutput(); err != nil {
			return fmt.Errorf("recover: %w\n%s", err, out)
		}
		c.running = c.processes()[:1]
		return steps(
			func() error { return c.startSome(c.running) },
			func() error { return c.shows("trine/v1/cluster", fmt.Sprintf(`"version":%d`, core.OldestVersion)) },
			func() error { return c.shows("queues/%2F", `"type":"quorum"`) })
	})
}
