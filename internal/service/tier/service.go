package tier

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// Node is the part of a node's API that the service uses. Its callbacks run on event loops.
type Node interface {
	Read(r core.Read, done func([]core.ReadAnswer))
	Find(f core.Find, done func(core.Found, error))
	Tiered(poll core.TierPoll, done func([]*core.TierFigures))
	Tier(r core.TierRequest, done func(*core.TierFigures, error))
	LimitWrites(l core.WriteLimit, done func(delayed bool))

	List(prefix string) []*core.Stream
	Get(key string) (core.Document, bool)
	Put(changes []core.Change, done func(core.Revision, error))
	Sync(done func(error))
}

// Runtime provides time, concurrency and randomness. It never calls a function before the method returns.
type Runtime interface {
	Now() core.Now
	After(d core.Time, f func())
	// Go calls work, which may block, and then done.
	Go(work func(context.Context) error, done func(error))
	Random() uint64
}

// Options configure a Service. Zero sizes and durations select the defaults.
type Options struct {
	Store Store // nil if this node has no bucket
	Log   *slog.Logger

	ObjectBytes    int64         // 32 MiB: the size at which an object is written
	UploadInterval time.Duration // 1 h: how long records wait for a full object
	UploadRate     int64         // bytes per second; 0 means no limit
	CacheBytes     int64         // 128 MiB
	DownloadBytes  int64         // of concurrent downloads, or one larger block; 0 means no limit
	BlockBytes     int64         // 1 MiB: the unit of a download
	IndexObjects   int           // 128: the data objects in one index; a manifest has at most twice as many
	DeleteDelay    time.Duration // 10 min: how long an expired object remains for readers with an older manifest
	MarkerInterval time.Duration // 4 min: how often the marker changes; a copy of the cluster must notice it within DeleteDelay
	PollInterval   time.Duration // 1 s

	// CountMemory is called when the service allocates or frees memory. It may be nil.
	CountMemory func(delta int)
	// ShortTimeouts reports whether the producers of a stream time out after 3 s, as RocketMQ's do. It may be nil.
	ShortTimeouts func(*core.Stream) bool
	// Force lets tests tier the streams that it selects, with a local retention of one second. It may be nil.
	Force func(*core.Stream) bool
}

// DefaultUploadInterval is the default of Options.UploadInterval.
const DefaultUploadInterval = time.Hour

// The defaults of Options.ObjectBytes and Options.CacheBytes.
const (
	DefaultObjectBytes = 32 << 20
	DefaultCacheBytes  = 128 << 20
)

var errNoStore = errors.New("this node has no bucket; set --tier-url on every node")

// Service provides tiered storage on one node.
type Service struct {
	node    Node
	runtime Runtime
	opt     Options

	counters counters
	damage   damageList
	cache    cache
	keeper   keeper
}

// Start returns a running service. It works until its runtime stops.
func Start(node Node, runtime Runtime, opt Options) *Service {
	opt.ObjectBytes, opt.CacheBytes = cmp.Or(opt.ObjectBytes, DefaultObjectBytes), cmp.Or(opt.CacheBytes, DefaultCacheBytes)
	opt.BlockBytes, opt.IndexObjects = cmp.Or(opt.BlockBytes, 1<<20), cmp.Or(opt.IndexObjects, 128)
	opt.UploadInterval = cmp.Or(opt.UploadInterval, DefaultUploadInterval)
	opt.DeleteDelay, opt.PollInterval = cmp.Or(opt.DeleteDelay, 10*time.Minute), cmp.Or(opt.PollInterval, time.Second)
	opt.MarkerInterval = cmp.Or(opt.MarkerInterval, 4*time.Minute)
	if opt.CountMemory == nil {
		opt.CountMemory = func(int) {}
	}
	s := &Service{node: node, runtime: runtime, opt: opt}
	s.cache.Service, s.keeper.Service = s, s
	if opt.Store != nil {
		s.keeper.start()
	}
	return s
}

// Configured reports whether this node has a bucket. It may be called on nil.
func (s *Service) Configured() bool { return s != nil && s.opt.Store != nil }

// Wrap returns a log whose reads and lookups include the bucket.
func (s *Service) Wrap(log front.Log) front.Log { return tieredLog{log, s} }

type tieredLog struct {
	front.Log
	service *Service
}

func (l tieredLog) Read(r core.Read, done func([]core.ReadAnswer)) { l.service.Read(r, done) }
func (l tieredLog) Find(f core.Find, done func(core.Found, error)) { l.service.Find(f, done) }

func (s *Service) now() core.Time { return s.runtime.Now().Mono }
