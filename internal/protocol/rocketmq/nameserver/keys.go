package nameserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/util/atomicfile"
	"trine/internal/util/textfile"
)

// Keys is a NameServer's key-value table.
type Keys interface {
	// Get gives a value, nil where there is none.
	Get(namespace, key string) []byte
	// Table gives what a namespace holds.
	Table(namespace string) map[string]string
	// Put sets a key, or with nil removes it. done is called later, never within.
	Put(namespace, key string, value []byte, done func(error))
}

// kvPrefix is where the table of a cluster stands in the catalog.
const kvPrefix = topology.Prefix + "kv/"

// shared is the table that all nodes of a cluster have.
type shared struct {
	cluster front.Cluster

	mu   sync.RWMutex
	keys map[string]struct{} // of documents
}

// newShared gives the table of a cluster, which documentsChanged must be told of.
func newShared(c front.Cluster) *shared {
	return &shared{cluster: c, keys: map[string]struct{}{}}
}

func (s *shared) documentsChanged(ds []core.Document) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range ds {
		d := &ds[i]
		switch {
		case !strings.HasPrefix(d.Key, kvPrefix):
		case d.Value != nil:
			s.keys[d.Key] = struct{}{}
		default:
			delete(s.keys, d.Key)
		}
	}
}

func (s *shared) Get(namespace, key string) []byte {
	d, _ := s.cluster.Get(kvPrefix + namespace + "/" + key)
	return d.Value
}

func (s *shared) Table(namespace string) map[string]string {
	under, all := kvPrefix+namespace+"/", map[string]string{}
	s.mu.RLock()
	for k := range s.keys {
		if key, ok := strings.CutPrefix(k, under); ok {
			all[key] = ""
		}
	}
	s.mu.RUnlock()
	for key := range all {
		all[key] = string(s.Get(namespace, key))
	}
	return all
}

func (s *shared) Put(namespace, key string, value []byte, done func(error)) {
	front.UpdateOnLoop(s.cluster, front.Applying(core.Change{Key: kvPrefix + namespace + "/" + key, Value: value}), done)
}

// File is the table of a NameServer that stands alone: a file as RocketMQ's kvConfig.json.
type File struct {
	path  string
	table atomic.Pointer[namespaces] // never changed, but replaced
	mu    sync.Mutex                 // held by who writes
	group sync.WaitGroup             // who writes
}

type namespaces struct {
	Table map[string]map[string]string `json:"configTable"`
}

// OpenFile reads a table. Its file appears with the first key.
func OpenFile(path string) (*File, error) {
	f, n := &File{path: path}, &namespaces{}
	b, err := textfile.Read(path, textfile.LargeMax)
	if err == nil {
		err = json.Unmarshal(b, n)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read key-value table %q: %w", path, err)
	}
	f.table.Store(n)
	return f, nil
}

// Get gives a value, nil where there is none.
func (f *File) Get(namespace, key string) []byte {
	if v, ok := f.table.Load().Table[namespace][key]; ok {
		return []byte(v)
	}
	return nil
}

// Table gives what a namespace holds.
func (f *File) Table(namespace string) map[string]string { return f.table.Load().Table[namespace] }

// Put sets a key, or with nil removes it: when done is called, the disk has it.
func (f *File) Put(namespace, key string, value []byte, done func(error)) {
	f.group.Go(func() { done(f.put(namespace, key, value)) }) // Close waits for it
}

// Close waits for what is being written.
func (f *File) Close() { f.group.Wait() }

func (f *File) put(namespace, key string, value []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := &namespaces{maps.Clone(f.table.Load().Table)}
	if next.Table == nil {
		next.Table = map[string]map[string]string{}
	}
	of := maps.Clone(next.Table[namespace])
	if of == nil {
		of = map[string]string{}
	}
	of[key] = string(value)
	if value == nil {
		delete(of, key)
	}
	next.Table[namespace] = of
	if len(of) == 0 {
		delete(next.Table, namespace)
	}
	b, _ := json.MarshalIndent(next, "", "  ") // maps of strings cannot fail
	if err := atomicfile.Write(f.path, b, 0o600); err != nil {
		return fmt.Errorf("write key-value table %q: %w", f.path, err)
	}
	f.table.Store(next)
	return nil
}
