// Command released guards the promise that what users stored opens in every later release.
//
//	released make  BINARY LABEL [FEATURE...]
//	                                fills data directories with BINARY and packs them: LABEL-*.tar.zst
//	released backup BINARY FILE     opens an archive with BINARY, and writes a backup of it beside it
//	released check BINARY [FILE...] opens a copy of each archive, or restores a backup, and checks all its features
//	released open  BINARY FILE      opens one to look at it by hand, until its standard input ends
//
// Nodes listen on the standard ports of 127.0.0.1 to .4. Archives are named COMMIT-NODES-END, in testdata. With
// each release, add some (make) and, for what is new, a feature.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A feature is something that users store. What it checks is never changed, for archives hold what
// its fill of that day wrote: what is new gets a feature of its own.
type feature struct {
	name  string
	fill  func(c *cluster) error
	check func(c *cluster) error
}

func features() (all []feature) {
	all = append(all, importedDefinitions) // the first: it restarts the nodes
	all = append(all, amqpFeatures...)
	all = append(all, kafkaFeatures...)
	all = append(all, coordinatedFeatures...)
	all = append(all, rocketFeatures...)
	all = append(all, liteTopics, storedSettings, minZones, failureTimeout, takenOver, lostTransactions, rejoined)
	all = append(all, waitingDeadLetter, repairAfter, tieredTopic, mqttState, recordedLoss)
	all = append(all, packedBacklog, deletedQueue, pendingReset, purgedQueue, removedSubscription, setAsideMessage)
	all = append(all, keptLogFiles)
	all = append(all, rabbitMQ4Features...)
	all = append(all, chosenReplication, defaultReplicas, packed) // it moves what the others wrote
	return append(all, restoredTopic)                             // a backup makes nodes keep acknowledged messages for a while, which prevents packs
}

func main() {
	if len(os.Args) < 3 || os.Args[1] != "check" && len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "released make BINARY LABEL [FEATURE...] | released check BINARY [ARCHIVE...]")
		os.Exit(2)
	}
	program, err := filepath.Abs(os.Args[2])
	switch {
	case err != nil:
	case os.Args[1] == "make":
		err = makeAll(program, os.Args[3], os.Args[4:])
	case os.Args[1] == "backup":
		err = makeBackup(program, os.Args[3])
	case os.Args[1] == "open":
		err = opened(program, os.Args[3], func(c *cluster, _ map[string]bool) error {
			fmt.Println(c.dir)
			_, err := io.Copy(io.Discard, os.Stdin)
			return err
		})
	default:
		files := os.Args[3:]
		if len(files) == 0 {
			files, _ = filepath.Glob("testdata/*")
		}
		err = checkAll(program, files)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// makeAll creates archives with the named features, or with all of them if none is named.
func makeAll(program, label string, only []string) error {
	for _, n := range []int{1, 3} {
		for end, signal := range map[string]syscall.Signal{"stopped": syscall.SIGTERM, "killed": syscall.SIGKILL} {
			name := fmt.Sprintf("%s-%d-%s.tar.zst", label, n, end)
			if err := makeOne(program, name, n, signal, only); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

func makeOne(program, name string, n int, end syscall.Signal, only []string) error {
	dir, err := os.MkdirTemp("", "released-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c := &cluster{program: program, dir: dir, n: n}
	if err := c.openBucket(); err != nil {
		return err
	}
	defer c.bucket.Close()
	defer c.stop(syscall.SIGKILL)
	if err := c.start(); err != nil {
		return err
	}
	var names []string
	for _, f := range features() {
		if len(only) > 0 && !slices.Contains(only, f.name) {
			continue
		}
		if err := f.fill(c); errors.Is(err, errOtherVersion) {
			continue
		} else if err != nil {
			return fmt.Errorf("fill %s: %w\n%s", f.name, err, c.said())
		}
		names = append(names, f.name)
	}
	time.Sleep(2 * time.Second) // AMQP's acknowledgements have no answer
	if err := errors.Join(c.stop(end), c.saveBucket()); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, featuresFile), []byte(strings.Join(names, "\n")+"\n"), 0o644); err != nil {
		return err
	}
	if err := pack(dir, name); err != nil {
		return err
	}
	st, err := os.Stat(name)
	if err == nil {
		fmt.Printf("%s: %d features, %d KiB\n", name, len(names), st.Size()>>10)
	}
	return err
}

func checkAll(program string, files []string) error {
	if len(files) == 0 {
		return fmt.Errorf("no archives")
	}
	bad := 0
	for _, name := range files {
		failed, n, err := checkOne(program, name)
		if err != nil {
			failed = append(failed, err.Error())
		}
		bad += len(failed)
		fmt.Printf("%s: %d of %d features hold\n", filepath.Base(name), n-len(failed), n)
		for _, f := range failed {
			fmt.Println("  ", f)
		}
	}
	if bad > 0 {
		return fmt.Errorf("%d features do not hold", bad)
	}
	return nil
}

// checkFeatures checks those features that a cluster has, and returns the failures and the number of checks.
func (c *cluster) checkFeatures(has map[string]bool) (failed []string, n int) {
	for _, f := range features() {
		if !has[f.name] {
			continue
		}
		n++
		done := make(chan error, 1)
		go func() { done <- f.check(c) }() // a check that hangs is abandoned, because the program ends soon
		var err error
		select {
		case err = <-done:
		case <-time.After(2 * time.Minute):
			err = errors.New("no end after two minutes")
		}
		if err != nil {
			failed = append(failed, f.name+": "+err.Error())
		}
	}
	return failed, n
}

func checkOne(program, name string) (failed []string, n int, err error) {
	if strings.HasSuffix(name, backupSuffix) {
		return checkBackup(program, name)
	}
	err = opened(program, name, func(c *cluster, has map[string]bool) error {
		failed, n = c.checkFeatures(has)
		if err := repairStaysOff(c); err != nil {
			return fmt.Errorf("automatic repair after the upgrade: %w", err)
		}
		if !has[defaultReplicas.name] {
			if err := c.shows(replicasPath, `"replicas":1`); err != nil {
				return fmt.Errorf("default number of replicas after the upgrade: %w", err)
			}
		}
		if n != len(has) {
			return fmt.Errorf("%d features of the archive are not known here", len(has)-n)
		}
		if len(failed) > 0 {
			fmt.Fprintln(os.Stderr, c.said())
		}
		return nil
	})
	return failed, n, err
}

const (
	archiveSuffix = ".tar.zst" // ends the name of an archive
	featuresFile  = "features" // lists an archive's features, and is written last

	// archiveAge is how old every archive appears to its nodes. Delayed messages are due by then, and no default
	// retention has ended, so the results do not depend on today's date.
	archiveAge = time.Hour
)

// unpackFeatures unpacks an archive into a directory, and returns the names of its features.
func unpackFeatures(name, dir string) (map[string]bool, error) {
	if err := unpack(name, dir); err != nil {
		return nil, err
	}
	b, err := os.ReadFile(filepath.Join(dir, featuresFile))
	has := map[string]bool{}
	for _, f := range strings.Fields(string(b)) {
		has[f] = true
	}
	return has, err
}

// opened starts a copy of an archive's nodes and gives the features that it has.
func opened(program, name string, do func(c *cluster, has map[string]bool) error) error {
	return unpacked(program, name, func(c *cluster, has map[string]bool) error {
		if err := c.start(); err != nil {
			return err
		}
		return do(c, has)
	})
}

// unpacked is like opened, but leaves the start of the nodes to do.
func unpacked(program, name string, do func(c *cluster, has map[string]bool) error) error {
	dir, err := os.MkdirTemp("", "released-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	has, err := unpackFeatures(name, dir)
	if err != nil {
		return err
	}
	c := &cluster{program: program, dir: dir, n: 1}
	if _, err := os.Stat(c.node(2)); err == nil {
		c.n = 3
	}
	// The age of an archive would count as downtime, which postpones retention for an hour. Package node tests this file.
	for n := 1; n <= c.n; n++ {
		if err := os.RemoveAll(filepath.Join(c.node(n), "clock")); err != nil {
			return err
		}
	}
	if err := c.rewindClock(); err != nil {
		return err
	}
	if err := c.openBucket(); err != nil {
		return err
	}
	defer c.bucket.Close()
	if c.storedVersion, err = c.diskVersion(1); err != nil {
		return err
	}
	defer c.stop(syscall.SIGKILL)
	return do(c, has)
}

// rewindClock sets the clocks of an unpacked archive's nodes to archiveAge after its creation.
func (c *cluster) rewindClock() error {
	features, err := os.Stat(filepath.Join(c.dir, featuresFile))
	if err != nil {
		return err
	}
	offset := time.Until(features.ModTime().Add(archiveAge)).Round(time.Second)
	c.clockFile = filepath.Join(c.dir, "clock-offset")
	return os.WriteFile(c.clockFile, []byte(offset.String()), 0o644)
}
