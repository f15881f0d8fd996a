package nameserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/wire"
)

var errNameInUse = errors.New("broker name is in use")

// checkName returns errNameInUse if a broker outside this cluster has registered r's name with the NameServer.
// RocketMQ's NameServer would replace that broker's address with r's. Consumers would then apply their offsets
// to different queues, and miss the messages of both brokers.
func (p *post) checkName(own *Groups, r *route.Registration) error {
	if err := p.ask(wire.BrokerCluster, func(*wire.Writer) {}, nil); err != nil {
		return err
	}
	if p.cmd.Code != wire.Success {
		return fmt.Errorf("list brokers: code %d: %s", p.cmd.Code, p.cmd.Remark)
	}
	var info struct {
		Brokers map[string]struct {
			Addrs map[string]string `json:"brokerAddrs"`
		} `json:"brokerAddrTable"`
	}
	if err := json.Unmarshal(wire.Strict(p.cmd.Body), &info); err != nil {
		return fmt.Errorf("list brokers: %w", err)
	}
	for _, addr := range info.Brokers[r.Name].Addrs {
		if addr != r.Addr && !own.isPeerAddress(r.Name, addr) {
			return fmt.Errorf("%w: %q belongs to %q, which is not a node of this cluster; stop that broker, "+
				"or use node IDs that give Trine's brokers other names", errNameInUse, r.Name, addr)
		}
	}
	return nil
}

// isPeerAddress reports whether a node of this cluster may have registered a broker name with addr. For a node that
// advertises no host, only the port is compared.
func (gs *Groups) isPeerAddress(name, addr string) bool {
	g := gs.view.Group(name)
	return slices.ContainsFunc(gs.core.Cluster().Nodes(), func(n core.NodeInfo) bool {
		local := addr
		if n.Self {
			local = "" // without an advertised host, another broker with the same port would match
		}
		// A node's own group moves between the broker port and its fixed port when an address becomes shared.
		fixed, _ := addressAt(&n, gs.fixedOffset(g), local)
		base, ok := addressAt(&n, 0, local)
		return ok && (addr == fixed || addr == base && g.Home == n.Node)
	})
}
