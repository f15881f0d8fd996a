package server

import (
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/node"
	rocketmq "trine/internal/protocol/rocketmq/interop"
	"trine/internal/service/tier"
	"trine/internal/util/memory"
)

// startTier starts tiered storage, and completes the broker API with it. A node without a bucket runs the service
// too, so that its reads of history fail with the reason.
func (s *server) startTier(opt tier.Options) {
	account := s.budget.Account()
	opt.Log, opt.CountMemory = s.log, func(n int) { account.Add(memory.Tier, n) }
	opt.ShortTimeouts = func(st *core.Stream) bool { return sharing.ObjectOf(st).Protocol == rocketmq.Name }
	opt.CacheBytes = min(tier.DefaultCacheBytes, int64(account.Limit(memory.Tier)/2))
	opt.ObjectBytes = min(tier.DefaultObjectBytes, int64(account.Limit(memory.Tier)/4))
	opt.DownloadBytes = opt.CacheBytes
	s.tierRuntime = tier.NewSystemRuntime(s.node.Cluster().Now)
	s.tier = tier.Start(tierNode{s.node.Log(), s.node.Cluster(), s.node}, s.tierRuntime, opt)
	s.seam = seam{s.node, s.tier.Wrap(s.node.Log())}
}

// tierNode adapts a node to tier.Node.
type tierNode struct {
	front.Log
	front.Cluster
	node *node.Node
}

func (n tierNode) List(prefix string) []*core.Stream { return n.node.Streams().List(prefix) }

func (n tierNode) Tiered(poll core.TierPoll, done func([]*core.TierFigures)) {
	n.node.Tiered(poll, done)
}

func (n tierNode) Tier(r core.TierRequest, done func(*core.TierFigures, error)) { n.node.Tier(r, done) }

func (n tierNode) LimitWrites(l core.WriteLimit, done func(bool)) { n.node.LimitWrites(l, done) }
