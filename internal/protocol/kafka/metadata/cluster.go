package metadata

import (
	"encoding/base64"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
)

// ClusterID returns the cluster's ID, or nil if it has none yet. The first caller generates it.
func ClusterID(c front.Cluster, newID func() [16]byte) *string {
	if d, ok := c.Get(reconcile.ClusterIDKey); ok {
		id := string(d.Value)
		return &id
	}
	id := newID()
	text := base64.RawURLEncoding.EncodeToString(id[:])
	c.Put([]core.Change{{Key: reconcile.ClusterIDKey, Value: []byte(text), Expect: core.NoRevision}},
		func(core.Revision, error) {})
	return nil
}

// The endpoint types of DescribeCluster.
const (
	brokerEndpoint     = 1
	controllerEndpoint = 2
)

// DescribeCluster handles DescribeCluster, which returns the cluster's ID and its brokers. From version 1, a client can ask
// for the controllers instead, which is an error on a broker's listener.
func (s *Service) DescribeCluster(r *conn.Request, req *kmsg.DescribeClusterRequest) {
	resp := conn.ResponseTo[*kmsg.DescribeClusterResponse](req)
	if req.Version >= 1 && req.EndpointType != brokerEndpoint {
		resp.ErrorCode = errcode.MismatchedEndpointType
		resp.ErrorMessage = new("The request was sent to a broker endpoint; other endpoint types are not supported.")
		if req.EndpointType != controllerEndpoint {
			resp.ErrorCode = errcode.UnsupportedEndpointType
		}
		r.Reply(resp)
		return
	}
	brokers := r.Client().Brokers()
	resp.EndpointType, resp.ControllerID = brokerEndpoint, brokers.Controller()
	for _, b := range brokers {
		resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: int32(b.ID), Host: b.Host, Port: b.Port, Rack: rack(b)})
	}
	if id := ClusterID(s.node.Cluster(), s.node.NewID); id != nil {
		resp.ClusterID = *id
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = acl.AllClusterOperations
	}
	r.Reply(resp)
}
