package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/util/textfile"
	"trine/internal/util/ticks"
)

// followClockOffset returns the offset that a drill adds to the system clock, or nil if there is no control file. It
// polls the file until ctx ends, and keeps the last offset while the file is invalid.
func followClockOffset(ctx context.Context, file string, log *slog.Logger) (func() core.Stamp, error) {
	if file == "" {
		return nil, nil
	}
	var offsetMs atomic.Int64
	read := func() error {
		text, err := textfile.Read(file, textfile.SmallMax)
		if err != nil {
			return err
		}
		offset, err := term.ParseDuration(cmp.Or(strings.TrimSpace(string(text)), "0"))
		if err == nil {
			offsetMs.Store(offset.Milliseconds())
		}
		return err
	}
	err := read()
	if err != nil {
		return nil, fmt.Errorf("invalid --unsafe-clock-offset %q: %w", file, err)
	}
	log.Warn("clock fault injection is enabled; use it only for drills", "file", file)
	go func() {
		for ctx.Err() == nil {
			<-ticks.Next()
			_ = read()
		}
	}()
	return func() core.Stamp { return core.Stamp(offsetMs.Load()) }, nil
}
