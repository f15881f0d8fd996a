package management

import (
	"slices"

	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/transfer"
)

// transfers returns the status of the cluster's transfers of one kind that the caller may see. If vhost is empty, it
// includes all virtual hosts.
func (s transferAPI) transfers(c *call, kind, vhost string) []transfer.Status {
	if s.ops.Transfers == nil {
		return nil
	}
	var reported []transfer.Status
	for _, p := range s.gather(c, "transfers") {
		reported = append(reported, p.Transfers...)
	}
	return slices.DeleteFunc(s.ops.Transfers.Merge(kind, reported), func(t transfer.Status) bool {
		return vhost != "" && t.VHost != vhost || !s.sees(c, t.VHost)
	})
}

// ownTransfers returns the transfers that this node runs.
func (s transferAPI) ownTransfers() (all []transfer.Status) {
	if s.ops.Transfers == nil {
		return nil
	}
	for _, kind := range s.ops.Transfers.Kinds() {
		all = append(all, s.ops.Transfers.Local(kind)...)
	}
	return all
}

// restartTransfer restarts the transfer whose virtual host and name are the third and fourth part of the path.
func (s transferAPI) restartTransfer(c *call, kind string) (*operations.Op, error) {
	if err := s.entered(c, c.arg(2)); err != nil {
		return nil, err
	}
	return operations.RestartTransfer(c.session, kind, c.arg(2), c.arg(3))
}
