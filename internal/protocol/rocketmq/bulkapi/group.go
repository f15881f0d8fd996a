package bulkapi

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// CheckGroup implements bulk.GroupChecker.
func (p *Protocol) CheckGroup(name, topic string) error {
	if topology.WrongName(topology.RetryPrefix+name) != "" {
		return &core.Error{Op: "consume as group", Name: name, Kind: core.Invalid,
			Detail: fmt.Sprintf("a group name must consist of at most %d letters, digits and the characters %%|_-", wire.TopicBytesMax)}
	}
	if !p.Gateway.Groups.Of(name).Consume {
		return &core.Error{Op: "consume as group", Name: name, Kind: core.Conflict,
			Detail: "the group's setting consumeEnable is false; change it with trine group alter"}
	}
	if reason := p.Gateway.Groups.ReadRefusal(name, topic); reason != "" {
		return &core.Error{Op: "consume as group", Name: name, Kind: core.Conflict, Detail: reason}
	}
	return nil
}
