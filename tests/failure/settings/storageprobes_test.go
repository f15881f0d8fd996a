package settings

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"trine/internal/service/tier/s3/s3test"
)

// cleanupWindow is the time for a checkpoint, and for the rounds of the cleaner that close a segment and process it.
const cleanupWindow = 18 * time.Second

// These probes work with every kind of queue and topic.
var (
	flushesEachWrite = whenQuiet(func(o *object) bool {
		for range 5 {
			written := o.writeMarker()
			if written.flushedReplicas() == 0 {
				return false
			}
		}
		return true
	})

	// Every partition is flushed after a second without writes, so this probe looks earlier.
	flushesSoon = whenQuiet(func(o *object) bool {
		written := o.writeMarker()
		time.Sleep(400 * time.Millisecond)
		return written.flushedReplicas() > 0
	})

	hasThreeReplicas = slowly(func(o *object) bool {
		written := o.writeMarker()
		return o.happens(5*time.Second, func() bool { return written.flushedReplicas() == 3 })
	})

	writableInOutage = probe{observe: acceptsWrites, slow: true, phase: outage}

	// electsStaleReplica requires that the object's replicas are on nodes 1 and 2.
	electsStaleReplica = probe{slow: true, phase: staleNode,
		prepare: func(o *object) { o.write("missing on node 1") },
		observe: func(o *object) bool {
			o.await("the failure of node 2", func() bool {
				status := must(o.cluster.Status(clientNode))
				return status.Nodes[0].Alive && !status.Nodes[1].Alive
			})
			return acceptsWrites(o)
		}}

	uploads = slowly(func(o *object) bool {
		body := unique()
		uploaded := o.watchBucket(body)
		o.write(body)
		return o.happens(8*time.Second, func() bool { return uploaded() > 0 })
	})

	// uploadsLargeObjects stalls the bucket, so it runs when the other probes have finished using it.
	uploadsLargeObjects = whenQuiet(func(o *object) bool {
		o.cluster.stallingBucket.Lock()
		defer o.cluster.stallingBucket.Unlock()
		body := unique()
		uploaded := o.watchBucket(body)
		o.cluster.bucket.Hang()
		defer o.cluster.bucket.Heal()
		o.write("occupies the uploader")
		time.Sleep(500 * time.Millisecond)
		for range 4 {
			o.write(body + strings.Repeat("x", 600_000))
		}
		o.cluster.bucket.Heal()
		o.await("an upload", func() bool { return uploaded() > 0 })
		return uploaded() > 1_500_000
	})

	// Clients cannot tell where a record is read from, so this probe asks the HTTP API.
	releasesUploaded = slowly(func(o *object) bool {
		start := must(o.cluster.LocalStart(o.stream()))
		return o.happens(8*time.Second, func() bool {
			o.write(unique())
			return must(o.cluster.LocalStart(o.stream())) > start
		})
	})
)

// deletesOldest writes three messages of a size, and detects that retention deletes some.
func deletesOldest(size int) probe {
	return slowly(func(o *object) bool {
		start := o.table.kind.firstOffset(o)
		for range 3 {
			o.write(strings.Repeat("x", size))
		}
		return o.happens(cleanupWindow, func() bool { return o.table.kind.firstOffset(o) > start })
	})
}

func acceptsWrites(o *object) bool {
	const window = 4 * time.Second
	return o.happens(window, func() bool {
		return o.attempt(window, func(o *object) { o.write(unique()) }) == nil
	})
}

// watchBucket returns a query for the size of the largest new object that contains a text.
func (o *object) watchBucket(text string) func() int {
	bucket, largest := o.cluster.bucket, 0
	searched := bucket.Keys()
	return func() int {
		keys := bucket.Keys()
		for _, key := range keys {
			if slices.Contains(searched, key) {
				continue
			}
			data, _ := bucket.Get(s3test.Prefix + "/" + key) // it may have been deleted since
			if bytes.Contains(data, []byte(text)) {
				largest = max(largest, len(data))
			}
		}
		searched = keys
		return largest
	}
}

// marker is an acknowledged message that can be found in the nodes' files.
type marker struct {
	cluster *cluster
	body    string
	sent    time.Time
	found   map[int]bool // by node
}

func (o *object) writeMarker() marker {
	m := marker{cluster: o.cluster, body: unique(), sent: time.Now(), found: map[int]bool{}}
	o.write(m.body)
	return m
}

// flushedReplicas returns the number of nodes on which the message would survive a power failure.
func (m marker) flushedReplicas() int {
	since := m.sent.Add(-100 * time.Millisecond) // the times of files are coarse
	buffer := make([]byte, 256<<10)
	for node := 1; node <= len(m.cluster.Hosts); node++ {
		check(filepath.Walk(m.cluster.Node(node), func(path string, info fs.FileInfo, err error) error {
			if m.found[node] {
				return filepath.SkipAll
			}
			if err == nil && info.Mode().IsRegular() && info.ModTime().After(since) && m.inFile(path, buffer) {
				m.found[node] = true
			}
			return nil // the node deletes files at any time
		}))
	}
	return len(m.found)
}

func (m marker) inFile(path string, buffer []byte) bool {
	file, err := os.Open(path)
	if os.IsNotExist(err) {
		return false
	}
	check(err)
	defer file.Close()
	for offset := int64(0); ; offset += int64(len(buffer) - len(m.body)) {
		n, err := file.ReadAt(buffer, offset)
		if bytes.Contains(buffer[:n], []byte(m.body)) {
			return true
		}
		preallocated := bytes.Count(buffer[:n], []byte{0}) == n
		if err == io.EOF || preallocated {
			return false
		}
		check(err)
	}
}
