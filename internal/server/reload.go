package server

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pelletier/go-toml/v2"

	"trine/internal/front/socket"
	"trine/internal/protocol"
)

// live is what can change while the process runs: SIGHUP reads the configuration and the
// certificates again. One goroutine, that of await, uses it.
type live struct {
	config  config                 // in force
	read    func() (config, error) // from where the process got it
	level   *slog.LevelVar
	log     *slog.Logger
	manager *manager
	hangups chan os.Signal
	takers  map[string]func(*config) // what takes a setting over, by its key in the file
	serving bool                     // it has begun: its end is an event of its log

	machineMemory func() int64
	memoryMax     int64 // the value of --memory-max that was last applied, in bytes
	budget        *socket.Budget
}

// newLive also keeps the process alive when its terminal, or the pipe that takes its log, is closed.
func newLive(c config, read func() (config, error), level *slog.LevelVar, log *slog.Logger) *live {
	l := &live{config: c, read: read, level: level, log: log, manager: newManager(log),
		hangups: make(chan os.Signal, 1), machineMemory: machineMemory}
	l.takers = map[string]func(*config){"log-level": func(next *config) {
		_ = setLevel(level, next.LogLevel) // reload has tried it
		l.config.LogLevel = next.LogLevel
	}}
	signal.Ignore(syscall.SIGPIPE)
	signal.Notify(l.hangups, syscall.SIGHUP) // one waits until the process serves
	return l
}

// limits lets the memory that clients' requests may take change.
func (l *live) limits(b *socket.Budget) {
	l.budget = b
	l.takers["memory-max"] = func(next *config) {
		l.config.MemoryMax = next.MemoryMax
		l.resizeMemory()
	}
}

// protocol lets a setting of one protocol change: see service.Host.
func (l *live) protocol(i int, key string, take func(now, next protocol.Settings)) {
	l.takers[string(protocol.All()[i].Protocol)+"."+key] = func(next *config) { take(l.config.protocols[i], next.protocols[i]) }
}

// await serves until ctx ends or the channel ended is closed, and reloads at each SIGHUP. works
// returns nil once the process has proved that it is not stuck.
func (l *live) await(ctx context.Context, ended <-chan struct{}, works func(context.Context) error) {
	l.serving = true
	if ctx.Err() == nil {
		l.manager.ready()
	}
	go l.manager.keepAlive(ctx, works)          // ends with ctx, or with the process
	go watchTLSFiles(ctx, *l.config.TLS.loaded) // likewise
	memoryCheck := time.NewTicker(memoryCheckInterval)
	defer memoryCheck.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ended:
			return
		case <-memoryCheck.C:
			l.followMemory()
		case <-l.hangups:
			l.manager.reloading()
			if err := l.reload(); err != nil {
				l.log.Error("reload failed; keeping the current settings and certificates", "err", err)
			}
			l.manager.ready()
		}
	}
}

// reload takes over all that can change at run time, or nothing where something cannot be read.
func (l *live) reload() error {
	next, err := l.read()
	if err == nil {
		err = setLevel(&slog.LevelVar{}, next.LogLevel)
	}
	if err != nil {
		return err
	}
	var uses []func()
	for _, r := range *l.config.TLS.loaded {
		use, err := r.reload()
		if err != nil {
			return err
		}
		uses = append(uses, use)
	}
	for _, use := range uses {
		use()
	}
	changed, restart := l.compare(&next)
	before := l.level.Level()
	for _, take := range l.takers {
		take(&next)
	}
	after := l.level.Level()
	l.level.Set(min(before, after)) // who changes the level sees that it was taken
	defer l.level.Set(after)
	l.log.Info("configuration reloaded", "certificates", len(uses) > 0, "changed", strings.Join(changed, " "))
	if len(restart) > 0 {
		l.log.Warn("changed settings require a restart", "settings", strings.Join(restart, " "))
	}
	return nil
}

// compare returns what has changed: settings that are taken over, with their values, and others.
func (l *live) compare(next *config) (changed, restart []string) {
	before, after := l.config.values(), next.values()
	both := maps.Clone(before)
	maps.Copy(both, after)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		switch {
		case before[key] == after[key]:
		case l.takers[key] != nil:
			changed = append(changed, key+"="+after[key])
		default:
			restart = append(restart, key)
		}
	}
	return changed, restart
}

// values returns all settings by their keys in the configuration file, as kafka.replicas.
func (c *config) values() map[string]string {
	all := protocol.Borrowed{}
	for _, table := range c.tables() {
		b, err := toml.Marshal(table.Interface())
		if err == nil {
			err = toml.Unmarshal(b, &all)
		}
		if err != nil {
			panic(fmt.Sprintf("failed to encode the configuration: %v", err))
		}
	}
	return all.Flat()
}
