package server

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"trine/internal/util/uptime"
)

// The longest that a stop may take, and its parts. Who supervises processes kills them after 10 s
// (docker stop) or more.
const (
	stopMax     = 9 * time.Second
	handOverMax = 3 * time.Second
	drainMax    = 4 * time.Second

	// balancerNotice is how long a load balancer gets to notice that a node is no longer ready. It runs beside the
	// leadership transfer. A client that it still sent to a closed port could wait for seconds before trying again.
	balancerNotice = time.Second

	failedStopMax  = time.Second // where the node failed: nothing can be answered or stored any more
	failedDrainMax = 200 * time.Millisecond
)

// stopped is the order to stop.
type stopped struct{ at time.Time }

func (*stopped) Error() string { return "stopped by a signal" }

// untilSignal returns a context that ends with SIGINT or SIGTERM. A second one ends the process at
// once.
func (l *live) untilSignal() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() { // ends with the process
		s := <-signals
		by := &stopped{uptime.Now()}
		l.log.Info("stopping", "signal", s.String())
		l.manager.stopping(s.String())
		cancel(by)
		<-signals
		os.Exit(1)
	}()
	return ctx
}

// ended logs how the process ends, as its last line, and returns the error that it ends with.
// clean: all was stored and closed.
func (l *live) ended(ctx context.Context, err error, clean bool) error {
	var by *stopped
	if errors.As(context.Cause(ctx), &by) && (err == nil || errors.As(err, &by)) {
		took := uptime.Since(by.at).Round(time.Millisecond)
		if clean {
			l.log.Info("stopped", "took", took)
		} else {
			l.log.Warn("stopped before all data was flushed; the data files will be checked at the next start", "took", took)
		}
		return nil
	}
	if err != nil && l.serving {
		l.manager.stopping(err.Error())
		l.log.Error("stopped due to an error", "err", err)
	}
	return err
}

// end stops everything that was started, and reports whether that was done in order. It waits for
// that no longer than most.
func (s *server) end(handOver bool, most time.Duration) (clean bool) {
	if s.node != nil && s.node.Err() != nil {
		most = failedStopMax
	}
	done := make(chan bool, 1)
	go func() { done <- s.stop(handOver) }() // ends with the process at the latest
	select {
	case clean = <-done:
	case <-time.After(most):
	}
	return clean
}

// stop ends everything in the order that costs clients least: what the node leads
// goes to others first, then its clients, then the node itself.
func (s *server) stop(handOver bool) (clean bool) {
	if s.pprof != nil {
		defer s.pprof.Close()
	}
	if s.admin != nil {
		s.admin.End()
	}
	if s.node != nil && handOver {
		ctx, cancel := context.WithTimeout(context.Background(), handOverMax)
		noticed := time.After(balancerNotice)
		if err := s.node.HandOver(ctx); err != nil {
			s.log.Warn("leadership transfer incomplete at shutdown", "err", err)
		}
		cancel()
		if s.config.LoadBalancer != "" {
			<-noticed
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainMax)
	defer cancel()
	if s.node != nil {
		go func() { // ends with ctx
			select {
			case <-s.node.Done():
				time.AfterFunc(failedDrainMax, cancel)
			case <-ctx.Done():
			}
		}()
	}
	if s.host != nil {
		s.host.Stop(ctx)
	}
	endHTTP(ctx, s.http)
	s.audit.Close()
	if s.tierRuntime != nil {
		s.tierRuntime.Close()
	}
	if s.node == nil {
		return true
	}
	s.node.DrainFanouts(ctx)
	failed := s.node.Err() != nil
	err := s.node.Close()
	if err != nil && !failed {
		s.log.Error("failed to close the node", "err", err)
	}
	return err == nil
}

func endHTTP(ctx context.Context, open []*http.Server) {
	for _, h := range open {
		if h.Shutdown(ctx) != nil {
			h.Close()
		}
	}
}
