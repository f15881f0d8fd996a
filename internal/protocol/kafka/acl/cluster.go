package acl

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// Anyone allows a request to every client, even before it has logged in.
func Anyone[R kmsg.Request](*Asker, R) (int16, Amend) { return errcode.None, nil }

// ClusterDescribe requires Describe on the cluster.
func ClusterDescribe[R kmsg.Request](a *Asker, _ R) (int16, Amend) {
	return a.require(auth.Describe, auth.Cluster, clusterName), nil
}

// ClusterAlter requires Alter on the cluster.
func ClusterAlter[R kmsg.Request](a *Asker, _ R) (int16, Amend) {
	return a.require(auth.Alter, auth.Cluster, clusterName), nil
}

// ClusterDescribeConfigs requires DescribeConfigs on the cluster.
func ClusterDescribeConfigs[R kmsg.Request](a *Asker, _ R) (int16, Amend) {
	return a.require(auth.DescribeConfigs, auth.Cluster, clusterName), nil
}

// ClusterAlterConfigs requires AlterConfigs on the cluster.
func ClusterAlterConfigs[R kmsg.Request](a *Asker, _ R) (int16, Amend) {
	return a.require(auth.AlterConfigs, auth.Cluster, clusterName), nil
}

// AccessChange requires Alter on the cluster. An anonymous client must be an administrator, because the users and rules
// apply to all protocols.
func AccessChange[R kmsg.Request](a *Asker, _ R) (int16, Amend) {
	if a.Who.User == "" {
		return a.require(auth.Admin, auth.Cluster, clusterName), nil
	}
	return a.require(auth.Alter, auth.Cluster, clusterName), nil
}

// AlterUserSCRAMCredentials is like AccessChange, and also protects the administrators whom the client may not change.
func AlterUserSCRAMCredentials(a *Asker, q *kmsg.AlterUserSCRAMCredentialsRequest) (int16, Amend) {
	if code, _ := AccessChange(a, q); code != errcode.None {
		return code, nil
	}
	return errcode.None, a.users(q)
}

// DescribeCluster is allowed to every client. Only one that may describe the cluster learns its authorized operations.
func DescribeCluster(a *Asker, q *kmsg.DescribeClusterRequest) (int16, Amend) {
	if !q.IncludeClusterAuthorizedOperations {
		return errcode.None, nil
	}
	return errcode.None, func(r kmsg.Response) {
		r.(*kmsg.DescribeClusterResponse).ClusterAuthorizedOperations = a.clusterOperations()
	}
}

// The authorized operations that handlers report, as sets of bits. An Amend replaces them if the node has access rules.
const (
	AllClusterOperations = 1<<4 | 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12
	AllTopicOperations   = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11
	AllGroupOperations   = 1<<3 | 1<<6 | 1<<8
)
