package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// backupSuffix ends the name of a backup in testdata. The backup is of the archive with the same name.
const backupSuffix = ".trinebackup"

// notInBackups are the features whose checks need something that a backup does not contain, by design.
var notInBackups = map[string]string{
	"failure-timeout": "a setting of the cluster", "repair-after": "a setting of the cluster",
	"default-replicas": "a setting of the cluster", "chosen-replication": "the default number of replicas",
	"rejoined": "lost messages", "lost-transactions": "lost messages", "recorded-loss": "events",
	"taken-over": "leader epochs", "mqtt": "wills", "quorum-returns": "delivery counts and retry delays",
	"rocket-pending-reset": "that an offset is a pending reset",
	"imported-definitions": "the definitions file, which a new cluster imports before any restore",
}

// makeBackup backs up an archive's cluster with the program that created the archive.
func makeBackup(program, archive string) error {
	return unpacked(program, archive, func(c *cluster, has map[string]bool) error {
		c.clockFile = "" // older programs cannot offset their clock
		if err := c.start(); err != nil {
			return err
		}
		if has["rocket-late"] { // a message that becomes due during a backup is restored twice
			if err := arrives(broker(1), "late", "by level", "by time"); err != nil {
				return err
			}
			time.Sleep(5 * time.Second) // until the deliveries are recorded
		}
		_, err := c.run("backup create " + strings.TrimSuffix(archive, archiveSuffix) + backupSuffix)
		return err
	})
}

// checkBackup restores a backup into a new cluster of three nodes, and checks the features of its archive.
func checkBackup(program, name string) (failed []string, n int, err error) {
	dir, err := os.MkdirTemp("", "released-")
	if err != nil {
		return nil, 0, err
	}
	defer os.RemoveAll(dir)
	original := filepath.Join(dir, "original")
	if err := os.Mkdir(original, 0o750); err != nil {
		return nil, 0, err
	}
	has, err := unpackFeatures(strings.TrimSuffix(name, backupSuffix)+archiveSuffix, original)
	if err != nil {
		return nil, 0, err
	}
	if err := os.Rename(filepath.Join(original, "definitions.json"), filepath.Join(dir, "definitions.json")); err != nil &&
		!errors.Is(err, fs.ErrNotExist) {
		return nil, 0, err
	}
	c := &cluster{program: program, dir: dir, n: 3}
	if err := c.openBucket(); err != nil {
		return nil, 0, err
	}
	defer c.bucket.Close()
	defer c.stop(syscall.SIGKILL)
	if err := c.start(); err != nil {
		return nil, 0, err
	}
	if _, err := c.run("backup restore " + name); err != nil {
		return nil, 0, fmt.Errorf("%w\n%s", err, c.said())
	}
	for feature := range notInBackups {
		delete(has, feature)
	}
	failed, n = c.checkFeatures(has)
	return failed, n, nil
}

// restoredTopic is a topic from a backup, whose metadata and journal have the time of the restore.
var restoredTopic = feature{"restored-topic", forVersions(19, 0, func(c *cluster) error {
	file := filepath.Join(c.dir, "restored"+backupSuffix)
	defer os.Remove(file)
	command := func(args string) func() error {
		return func() error {
			_, err := c.run(args)
			return err
		}
	}
	return steps(
		func() error { return c.createLinked("saved") },
		command("backup create "+file+" --topic saved-log"),
		command("backup restore "+file+" --topic saved-log --as restored-log"))
}), func(c *cluster) error {
	got, err := c.read("restored-log", 0, 0)
	if err == nil && len(got) != 20 {
		err = fmt.Errorf("the restored topic has %d records, want 20", len(got))
	}
	return err
}}
