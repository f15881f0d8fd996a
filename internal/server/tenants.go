package server

import (
	"context"

	tenants "trine/internal/service/limits"
)

// serveLimits starts to enforce the limits of tenants. Call it before the protocols are served.
func (s *server) serveLimits() {
	h := s.host
	h.Limits = tenants.New(s.seam, h.Gate, s.node.Call)
	s.admin.ServeLimits(h.Limits)
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		h.Limits.Run(ctx)
	}()
	h.Closing(func() {
		cancel()
		<-stopped
	})
}
