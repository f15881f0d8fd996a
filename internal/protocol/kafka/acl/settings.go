package acl

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// DescribeConfigs requires DescribeConfigs on each topic or group, and on the cluster for brokers.
func DescribeConfigs(a *Asker, q *kmsg.DescribeConfigsRequest) (int16, Amend) {
	denied := take(&q.Resources, func(r *kmsg.DescribeConfigsRequestResource) bool {
		return a.configures(auth.DescribeConfigs, r.ResourceType, r.ResourceName) == errcode.None
	})
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.DescribeConfigsResponse)
		for _, d := range denied {
			code := a.configures(auth.DescribeConfigs, d.ResourceType, d.ResourceName)
			m.Resources = append(m.Resources, kmsg.DescribeConfigsResponseResource{ErrorCode: code,
				ErrorMessage: message(code), ResourceType: d.ResourceType, ResourceName: d.ResourceName})
		}
	}
}

// AlterConfigs requires AlterConfigs on each topic or group, and on the cluster for brokers.
func AlterConfigs(a *Asker, q *kmsg.AlterConfigsRequest) (int16, Amend) {
	denied := take(&q.Resources, func(r *kmsg.AlterConfigsRequestResource) bool {
		return a.configures(auth.AlterConfigs, r.ResourceType, r.ResourceName) == errcode.None
	})
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.AlterConfigsResponse)
		for _, d := range denied {
			code := a.configures(auth.AlterConfigs, d.ResourceType, d.ResourceName)
			m.Resources = append(m.Resources, kmsg.AlterConfigsResponseResource{ErrorCode: code,
				ErrorMessage: message(code), ResourceType: d.ResourceType, ResourceName: d.ResourceName})
		}
	}
}

// IncrementalAlterConfigs requires AlterConfigs on each topic or group, and on the cluster for brokers.
func IncrementalAlterConfigs(a *Asker, q *kmsg.IncrementalAlterConfigsRequest) (int16, Amend) {
	denied := take(&q.Resources, func(r *kmsg.IncrementalAlterConfigsRequestResource) bool {
		return a.configures(auth.AlterConfigs, r.ResourceType, r.ResourceName) == errcode.None
	})
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.IncrementalAlterConfigsResponse)
		for _, d := range denied {
			code := a.configures(auth.AlterConfigs, d.ResourceType, d.ResourceName)
			m.Resources = append(m.Resources, kmsg.IncrementalAlterConfigsResponseResource{ErrorCode: code,
				ErrorMessage: message(code), ResourceType: d.ResourceType, ResourceName: d.ResourceName})
		}
	}
}

// configures gives the code with which somebody is kept from a resource's settings, or 0.
func (a *Asker) configures(op auth.Op, t kmsg.ConfigResourceType, name string) int16 {
	kind, code := auth.Cluster, errcode.ClusterAuthorizationFailed
	switch t {
	case kmsg.ConfigResourceTypeTopic:
		kind, code = auth.Queue, errcode.TopicAuthorizationFailed
	case kmsg.ConfigResourceTypeGroupConfig:
		kind, code = auth.Group, errcode.GroupAuthorizationFailed
	default:
		name = clusterName
	}
	if a.May(op, kind, name) {
		return 0
	}
	return code
}
