package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"time"
)

// Cluster is a group of processes that start and stop together.
type Cluster []*Process

// Start starts all processes. If it fails, the caller must stop those that have started.
func (c Cluster) Start() error {
	for _, p := range c {
		if err := p.Start(); err != nil {
			return err
		}
	}
	return nil
}

// WaitReady waits until every process reports that it is ready. It fails as soon as one of them exits.
func (c Cluster) WaitReady(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, p := range c {
		for {
			ready := isReady(ctx, p.HTTP)
			// This check comes second: another program at the same address may have responded.
			if err := c.checkRunning(); err != nil {
				return err
			}
			if ready {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("%s did not become ready (timeout %v); see %s", p.Name, timeout, p.Log)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	return nil
}

// isReady reports whether the node at an HTTP address serves clients, or has started in a fenced cluster, which has to
// keep running so that it can rejoin its standby link.
func isReady(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/readyz?drained=ok", nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, 100))
	return resp.StatusCode == http.StatusOK || strings.HasPrefix(string(reason), "this cluster is fenced")
}

// checkRunning returns an error with the last log line of the first process that has exited.
func (c Cluster) checkRunning() error {
	for _, p := range c {
		if r := p.state(); r.process == nil {
			status := "exit status 0"
			if r.err != nil {
				status = r.err.Error()
			}
			output := strings.TrimSpace(p.Output())
			return fmt.Errorf("%s exited (%s): %s", p.Name, status, output[strings.LastIndexByte(output, '\n')+1:])
		}
	}
	return nil
}

// Stop sends a signal to all processes at once and waits for them to exit. It kills those that are still running after
// the timeout. The error lists the processes that did not exit with status 0, and wraps context.DeadlineExceeded if
// the timeout expired.
func (c Cluster) Stop(s syscall.Signal, timeout time.Duration) error {
	for _, p := range c {
		p.Signal(s)
		p.Signal(syscall.SIGCONT) // a paused process cannot handle the signal
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var errs []error
	for _, p := range c {
		if err := p.Wait(ctx); errors.Is(err, context.DeadlineExceeded) {
			p.Signal(syscall.SIGKILL)
			_ = p.Wait(context.Background()) // the timeout is the error to report
			errs = append(errs, fmt.Errorf("%s did not stop within %v and was killed: %w", p.Name, timeout, err))
		} else if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", p.Name, err))
		}
	}
	return errors.Join(errs...)
}

// Kill kills all processes and waits for them to exit.
func (c Cluster) Kill() {
	_ = c.Stop(syscall.SIGKILL, time.Minute) // a killed process always reports an error
}
