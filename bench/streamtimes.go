package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/service/monitor"
)

// timedPaths are the requests of Prometheus and of the console's main pages whose cost depends on the number of streams.
var timedPaths = []string{"/metrics", "/metrics/streams", "/api/trine/v1/overview", "/api/trine/v1/objects?sort=-waiting",
	"/api/trine/v1/streams/risk?without=1", "/api/queues?page=1&page_size=100"}

// cacheAge is longer than the time for which a node reuses the result of a request.
const cacheAge = monitor.KeptFor + 500*time.Millisecond

// timeRequests prints how long trine status and the timedPaths take on the first node.
func (c *cluster) timeRequests(ctx context.Context) error {
	defer c.profilePhase("requests")()
	at := trineHost(0) + ":15672"
	timed := func(name string, request func() (result string, err error)) error {
		time.Sleep(cacheAge)
		used, began := cpu(c.pids()), time.Now()
		result, err := request()
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Printf("%s: %.0f ms, %.0f ms of CPU time on all nodes, %s\n", name, ms(time.Since(began)), ms(cpu(c.pids())-used), result)
		return nil
	}
	err := timed("trine status", func() (string, error) {
		out, err := exec.CommandContext(ctx, c.o.trine, "status", "--http", at).Output()
		verdict, _, _ := strings.Cut(string(out), "\n")
		return verdict, err
	})
	for _, path := range timedPaths {
		if err == nil {
			err = timed(path, func() (string, error) {
				var body bytes.Buffer
				err := fetchInto(ctx, "http://"+at+path, &body)
				return fmt.Sprintf("%d KB", body.Len()/1000), err
			})
		}
	}
	return err
}

// fetchInto copies the response to a GET request to w.
func fetchInto(ctx context.Context, url string, w io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.SetBasicAuth("guest", "guest")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("unexpected status %s", resp.Status)
	}
	_, err = io.Copy(w, resp.Body)
	return err
}

// timeRestart starts the first node again, and prints when it serves clients and when its replicas are in sync.
func (c *cluster) timeRestart(ctx context.Context) error {
	defer c.profilePhase("restart")()
	began := time.Now()
	if err := c.nodes[0].Start(); err != nil {
		return err
	}
	if err := c.nodes.WaitReady(ctx, ledMax); err != nil {
		return err
	}
	fmt.Printf("the killed node restarted: ready after %.1f s\n", time.Since(began).Seconds())
	ctx, cancel := context.WithTimeout(ctx, ledMax)
	defer cancel()
	for {
		err := fetchInto(ctx, "http://"+trineHost(0)+":15672/readyz?replicas=in-sync", io.Discard)
		if err == nil {
			fmt.Printf("its replicas were in sync after %.1f s\n", time.Since(began).Seconds())
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the replicas of the restarted node are not in sync: %w", err)
		}
		time.Sleep(time.Second)
	}
}

// profileChunk is the length of each CPU profile of a phase. The command go tool pprof merges the files.
const profileChunk = 2 * time.Second

// profilePhase records CPU profiles of the nodes that run until stop is called, if the option -profile is set.
func (c *cluster) profilePhase(phase string) (stop func()) {
	if c.o.profile == "" {
		return func() {}
	}
	var all sync.WaitGroup
	var stopped atomic.Bool
	for i := range c.row.nodes {
		all.Go(func() {
			for chunk := 0; !stopped.Load(); {
				if reach(trineHost(i)+":6060") != nil {
					time.Sleep(50 * time.Millisecond)
					continue
				}
				chunk++
				saveProfile(trineHost(i), profileChunk, filepath.Join(c.o.profile, fmt.Sprintf("%s-%s-node%d-%d.pprof", c.row.name, phase, i+1, chunk)))
			}
		})
	}
	return func() {
		stopped.Store(true)
		all.Wait()
	}
}
