package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"

	"trine/internal/admin/metrics"
	"trine/internal/front/socket"
	"trine/internal/journal/vfs"
	"trine/internal/protocol/rocketmq/nameserver"
	rocketmq "trine/internal/protocol/rocketmq/setup"
	"trine/internal/util/prom"
)

// keysFile is the only thing that a NameServer alone keeps: its key-value table, by the
// name and in the form that RocketMQ's has.
const keysFile = "kvConfig.json"

// serveNames runs a NameServer that belongs to no cluster, until ctx ends.
func serveNames(ctx context.Context, c *config, l *live, onReady []func() error) error {
	log := l.log
	if err := c.probe(); err != nil {
		return err
	}
	if c.Pprof != "" {
		profiles, err := servePprof(c.Pprof)
		if err != nil {
			return err
		}
		defer profiles.Close()
	}
	own := of[*rocketmq.Settings](c)
	settings, _, err := own.Split()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.Data, 0o750); err != nil {
		return fmt.Errorf("open data directory: %w", err)
	}
	lock, err := vfs.OSFS().Lock(filepath.Join(c.Data, "lock"))
	if err != nil {
		return err
	}
	defer lock.Close()
	keys, err := nameserver.OpenFile(filepath.Join(c.Data, keysFile))
	if err != nil {
		return err
	}
	defer vfs.InheritOwner(filepath.Join(c.Data, keysFile))
	defer keys.Close()
	forClients, err := c.TLS.clients(log)
	if err != nil {
		return err
	}
	names := nameserver.NewAlone(keys, settings)
	at, err := listen("nameserver", own.NameServer, log)
	if err != nil {
		return err
	}
	files, budget := limitFiles(log), socket.NewBudget(l.limitMemory().budget)
	budget.Limit(files.clients)
	l.limits(budget)
	server := socket.Serve(at, socket.Options{Name: "nameserver", Open: names.Open, TLS: own.ServerTLS(forClients),
		Either: !own.RequiresTLS(), Proxies: c.proxies(), Budget: budget, Log: log})
	tools, err := serveHTTP(c, namesTools(names), forClients, files.http, nil, log)
	if err == nil {
		log.Info("serving", c.listenerAttrs()...)
		for _, f := range onReady {
			err = cmp.Or(err, f())
		}
	}
	if err == nil {
		l.await(ctx, nil, func(context.Context) error { return nil })
	}
	ending, cancel := context.WithTimeout(context.Background(), drainMax)
	defer cancel()
	endHTTP(ending, tools)
	_ = server.Shutdown(ending) // who did not leave in time was cut
	return err
}

// namesTools answers what watches over processes.
func namesTools(names *nameserver.Server) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", prom.Handler(slog.Default(), metrics.Runtime(), metrics.NameServer(names.Registered)))
	for path, says := range map[string]string{"/livez": "alive\n", "/readyz": "ready\n"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(says)) })
	}
	return mux
}
