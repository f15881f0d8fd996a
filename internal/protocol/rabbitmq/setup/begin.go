package setup

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"trine/internal/core"
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/schema"
	"trine/internal/util/ctxtime"
)

// firstMax is how long clients wait for the first user of a cluster that has no majority.
const firstMax = 3 * time.Second

// begin makes what a new cluster is to have: its first users, then definitions. What the cluster does not take
// yet is tried again until it does. What it can never take stops the node.
func (c *Settings) begin(h *protocol.Host, service *operations.Service, first model.FirstUser) error {
	log := h.Log
	definitions, err := readDefinitions(c.Definitions)
	if err != nil {
		return err
	}
	if definitions == nil {
		warnWithoutAdministrator(h)
	}
	var steps []func(context.Context) error
	if createUsers := c.initialUsers(service, first, definitions, log); createUsers != nil {
		h.Gate.SetFirstUserPending(true)
		create := func(ctx context.Context) error {
			var err error
			if !readOnly(h) { // a standby has the primary's users
				err = createUsers(ctx)
			}
			h.Gate.SetFirstUserPending(err != nil)
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), firstMax)
		defer cancel()
		if create(ctx) != nil {
			steps = append(steps, create)
		}
	}
	if definitions != nil {
		steps = append(steps, func(ctx context.Context) error {
			result, err := schema.ImportIfChanged(ctx, service, c.Definitions, definitions)
			if err != nil {
				return fmt.Errorf("--definitions %q: %w", c.Definitions, err)
			}
			logImport(log.With("front", "amqp"), result)
			warnWithoutAdministrator(h)
			return nil
		})
	}
	if len(steps) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended, ready := make(chan struct{}), func() {}
	if definitions != nil {
		ready = h.HTTP.DelayReadiness(fmt.Errorf("--definitions %q has not been imported yet", c.Definitions))
	}
	go func() { // awaited by the closer below
		defer close(ended)
		for _, step := range steps {
			if err := persist(ctx, step, log); err != nil {
				h.Fail(err)
				return
			}
		}
		ready()
	}()
	h.Closing(func() { cancel(); <-ended })
	return nil
}

func logImport(log *slog.Logger, result schema.ImportResult) {
	switch result {
	case schema.Imported:
		log.Info("imported definitions")
	case schema.ImportedWithoutUsers:
		log.Warn("imported definitions without users and permissions, because an earlier release has imported those",
			"remedy", "if you have changed them in the file since the last start, post it to /api/definitions")
	case schema.ImportUnchanged:
		log.Info("--definitions skipped because the cluster has already imported this file")
	case schema.ImportNotPrimary:
		log.Info("--definitions ignored because this cluster is not the primary")
	}
}

// readOnly reports whether a link has made the cluster metadata read-only.
func readOnly(h *protocol.Host) bool {
	_, readOnly := h.Core.Cluster().Get(core.ReadOnlyKey)
	return readOnly
}

// persist retries do until it succeeds or ctx ends. It returns an error only if retrying cannot help.
func persist(ctx context.Context, do func(context.Context) error, log *slog.Logger) error {
	for {
		err := do(ctx)
		if err == nil || core.KindOf(err) == core.Invalid {
			return err
		}
		log.Warn("failed to create default user or import definitions; retrying", "front", "amqp", "err", err)
		if ctxtime.Sleep(ctx, time.Second) != nil {
			return nil
		}
	}
}
