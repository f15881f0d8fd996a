package server

import (
	"fmt"

	"github.com/spf13/pflag"

	"trine/internal/node"
)

func (c *config) eventLoopsFlag(f *pflag.FlagSet) {
	f.IntVar(&c.EventLoops, "event-loops", c.EventLoops,
		"number of event loops that process queues and partitions in parallel, from 1 to 64; "+
			"0 uses one for every two CPU cores, at most 32")
}

func (c *config) checkEventLoops() error {
	if c.EventLoops < 0 || c.EventLoops > node.EventLoopsMax {
		return fmt.Errorf("invalid --event-loops %d: must be between 1 and %d, or 0 to follow the number of CPU cores",
			c.EventLoops, node.EventLoopsMax)
	}
	return nil
}

// eventLoops returns the number of event loops for a process that may use so many cores.
func (c *config) eventLoops(cores int) int {
	switch {
	case c.EventLoops > 0:
		return c.EventLoops
	case c.witness(): // it stores no messages
		return 1
	}
	return node.DefaultEventLoops(cores)
}
