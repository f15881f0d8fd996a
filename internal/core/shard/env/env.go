package env

import (
	"trine/internal/core"
	"trine/internal/core/shard/leases"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
)

// Env is the environment of a component.
type Env struct {
	Self      core.Peer
	Heartbeat core.Time // the interval between heartbeats
	Loop      *step.Loop
	RPC       *rpc.Client
	Meta      *metadata.Store
	Peers     *peers.Set
	Lease     *leases.Keeper
	Proposer  metadata.Proposer // only for control steps

	ReadMemory *readmem.Gate
}
