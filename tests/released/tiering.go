package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/service/tier/s3/s3test"
)

// tierVersion is the cluster version that adds tiered storage.
const tierVersion = 11

// tieredObjects is how many objects of one record the tiered topic begins with. That many need an index object.
const tieredObjects = 260

var tieredSettings = map[string]*string{"remote.storage.enable": word("true"), "local.retention.ms": word("1"),
	"segment.ms": word("30000")}

// tieredTopic has an index object, data objects, and an aborted transaction that is only in the bucket.
var tieredTopic = feature{"tiered-topic", forVersions(tierVersion, 0, func(c *cluster) error {
	if err := c.topic("tiered", 1, tieredSettings); err != nil {
		return err
	}
	for _, r := range tieredRecords() {
		if err := c.produce(kgo.NoCompression(), []*kgo.Record{r}); err != nil {
			return err
		}
	}
	commit, abort := kgo.TryCommit, kgo.TryAbort
	return steps(
		func() error { return c.transact("tiered-abort", records("tiered", 0, 1000, 2), &abort) },
		func() error { return c.transact("tiered-commit", records("tiered", 0, 2000, 3), &commit) },
		func() error { return c.awaitReleased(tieredObjects + 7) },
		func() error { return within(time.Minute, c.hasIndexObject) })
}), func(c *cluster) error {
	all := tieredRecords()
	var want []string
	for _, r := range slices.Concat(all, records("tiered", 0, 2000, 3), records("tiered", 0, 3000, 1)) {
		want = append(want, shown(r))
	}
	if err := steps(
		func() error { return c.produce(kgo.NoCompression(), records("tiered", 0, 3000, 1)) },
		func() error { return c.awaitReleased(tieredObjects + 8) }); err != nil {
		return err
	}
	if offset, err := c.tieredOffset(all[100].Timestamp.UnixMilli()); err != nil || offset != 100 {
		return fmt.Errorf("a lookup by timestamp returns offset %d, want 100: %v", offset, err)
	}
	got, err := c.settled("tiered", len(want))
	return errors.Join(err, same(got, want))
}}

// tieredRecords returns records that are a minute apart. That exceeds segment.ms, so each gets its own object.
func tieredRecords() []*kgo.Record {
	all := records("tiered", 0, 0, tieredObjects)
	for i, r := range all {
		r.Timestamp = stamp.Add(time.Duration(i) * time.Minute)
	}
	return all
}

func (c *cluster) hasIndexObject() error {
	if !slices.ContainsFunc(c.bucket.Keys(), func(key string) bool { return strings.HasSuffix(key, ".index") }) {
		return errors.New("the bucket has no index object")
	}
	return nil
}

// tieredOffset sends a ListOffsets request for the tiered topic.
func (c *cluster) tieredOffset(timestamp int64) (offset int64, err error) {
	err = c.admin(func(ctx context.Context, a *kadm.Client) error {
		offsets, err := a.ListOffsetsAfterMilli(ctx, timestamp, "tiered")
		offset = offsets["tiered"][0].Offset
		return errors.Join(err, offsets.Error())
	})
	return offset, err
}

// awaitReleased waits until the tiered topic's offsets below end are only in the bucket.
func (c *cluster) awaitReleased(end int64) error {
	const earliestLocal = -4
	return within(time.Minute, func() error {
		start, err := c.tieredOffset(earliestLocal)
		if err == nil && start != end {
			err = fmt.Errorf("the local start offset is %d, want %d", start, end)
		}
		return err
	})
}

// openBucket starts an S3 server with the objects of the archive, if it has any. The caller must close it.
func (c *cluster) openBucket() (err error) {
	if c.bucket, err = s3test.Start(); err != nil {
		return err
	}
	if c.hasFlag("--tier-url") {
		c.tierFlags = append(c.bucket.Flags(), "--unsafe-tier-fast", "--tier-upload-interval", "100ms")
	}
	objects := os.DirFS(filepath.Join(c.dir, "bucket"))
	err = fs.WalkDir(objects, ".", func(key string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := fs.ReadFile(objects, key)
		return errors.Join(err, c.bucket.Put(key, data))
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// saveBucket writes the objects to the directory that is archived.
func (c *cluster) saveBucket() error {
	for _, key := range c.bucket.Keys() {
		key = s3test.Prefix + "/" + key
		file := filepath.Join(c.dir, "bucket", key)
		data, err := c.bucket.Get(key)
		if err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o750), os.WriteFile(file, data, 0o640)); err != nil {
			return err
		}
	}
	return nil
}
