package shard

import "trine/internal/core"

// failureTimeout returns how long a peer must be silent before this node may declare it failed.
func (s *Shard) failureTimeout() core.Time { return s.opt.Silence }
