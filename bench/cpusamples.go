package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/exp/trace"
	"golang.org/x/sync/errgroup"
)

// cpuSample is one tick of the CPU profiler.
type cpuSample struct {
	goroutine trace.GoID         // trace.NoGoroutine in the scheduler
	stack     []trace.StackFrame // innermost first
	regions   []string           // the trace regions that the goroutine is in, outermost first
	owner     string             // the section that the goroutine exists to run, if any
}

// in reports whether the stack contains a function whose name starts with one of the prefixes.
func (s cpuSample) in(prefixes ...string) bool {
	return slices.ContainsFunc(s.stack, func(f trace.StackFrame) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(f.Func, p) })
	})
}

// entry returns the function that the sample's goroutine was started to run.
func (s cpuSample) entry() string {
	for _, f := range slices.Backward(s.stack) {
		library := strings.HasPrefix(f.Func, "sync.") || strings.HasPrefix(f.Func, "iter.") || f.Func == "runtime.corostart"
		if f.Func != "runtime.goexit" && !library && !strings.Contains(f.Func, ".gowrap") {
			return f.Func
		}
	}
	return "unknown"
}

// recordTrace writes a CPU profile and an execution trace of the node on host to base.pprof and base.trace.
// A profile does not identify goroutines, but a trace does for the samples of a profile that runs at the same time.
func recordTrace(ctx context.Context, host string, span time.Duration, base string) error {
	g, ctx := errgroup.WithContext(ctx)
	for endpoint, suffix := range map[string]string{"profile": ".pprof", "trace": ".trace"} {
		url := fmt.Sprintf("http://%s:6060/debug/pprof/%s?seconds=%d", host, endpoint, int(span.Seconds()))
		g.Go(func() error { return download(ctx, url, base+suffix) })
	}
	return g.Wait()
}

func download(ctx context.Context, url, path string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("get %s: %s", url, resp.Status)
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, resp.Body)
	return errors.Join(err, f.Close())
}

// readCPUSamples returns the CPU samples in an execution trace file.
func readCPUSamples(path string) ([]cpuSample, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var samples []cpuSample
	owners := map[trace.GoID]string{}
	regions := map[trace.GoID][]string{}
	r, err := trace.NewReader(bufio.NewReader(f))
	for err == nil {
		var e trace.Event
		if e, err = r.ReadEvent(); err != nil {
			break
		}
		switch id := e.Goroutine(); e.Kind() {
		case trace.EventStackSample:
			samples = append(samples, cpuSample{id, slices.Collect(e.Stack().Frames()), slices.Clone(regions[id]), ""})
		case trace.EventRegionBegin:
			regions[id] = append(regions[id], e.Region().Type)
			if owners[id] == "" {
				owners[id] = ownedSection(e.Region().Type, cpuSample{stack: slices.Collect(e.Stack().Frames())})
			}
		case trace.EventRegionEnd:
			regions[id] = regions[id][:max(len(regions[id])-1, 0)] // it may have begun before the trace
		}
	}
	if err != io.EOF {
		return nil, fmt.Errorf("read trace %s: %w", path, err)
	}
	for i := range samples {
		samples[i].owner = owners[samples[i].goroutine]
	}
	return samples, nil
}
