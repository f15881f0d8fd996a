package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/wire"
)

// apis returns the table of supported requests.
//
// To add a request, write its handler in the package of its subject, and add a row here. A row has:
//
//   - the versions, with the wire.Shape of each flexible one that changes the request's fields;
//   - the permission check, such as acl.ClusterDescribe;
//   - the changes for the audit log, or nil if the request changes nothing;
//   - the handler, whose parameter determines the request's key;
//   - optional conn.Flags.
//
// Then run the tests of this package and of package acl. They name each test table that lacks the request, including
// testdata/inventory/requests.txt, which compares the versions with Kafka's. If the response has no top-level error
// code, add a case to acl.Refuse.
func (f *Front) apis() []*conn.API {
	return slices.Concat(f.dataAPIs(), f.groupAPIs(), f.transactionAPIs(), f.adminAPIs())
}

type shapes = map[int16]wire.Shape

// versions returns the range from first to last.
func versions(first, last int16, s shapes) conn.Versions {
	return conn.Versions{Min: first, Max: last, Oldest: first, Shapes: s}
}

// withOldVersions also serves the versions before the announced ones, as Kafka did until 4.0. The clients that need them,
// such as Sarama when it is set to 0.10, do not ask for versions.
func withOldVersions(v conn.Versions) conn.Versions {
	v.Oldest = 0
	return v
}

// dataAPIs are the requests with which clients connect, find partitions, produce and consume.
func (f *Front) dataAPIs() []*conn.API {
	return []*conn.API{
		conn.Handle(versions(0, 4, shapes{3: "ss"}),
			acl.Anyone, nil, conn.APIVersions, conn.RunIfAbandoned, conn.Bootstrap),
		conn.Handle(versions(0, 1, nil),
			acl.Anyone, nil, conn.SASLHandshake, conn.RunIfAbandoned, conn.Bootstrap),
		conn.Handle(versions(0, 2, shapes{2: "s"}),
			acl.Anyone, nil, conn.SASLAuthenticate, conn.RunIfAbandoned, conn.Bootstrap),

		conn.Handle(versions(0, 13, shapes{9: "[s]111", 10: "[us]111", 11: "[us]11"}),
			acl.Metadata, nil, f.metadata.Metadata, conn.RunIfAbandoned, conn.Bootstrap),
		conn.Handle(versions(0, 6, shapes{3: "s1", 4: "1(s)"}),
			acl.FindCoordinator, nil, f.metadata.FindCoordinator, conn.Coordinated),
		conn.Handle(versions(0, 2, shapes{0: "1", 1: "11", 2: "111"}),
			acl.DescribeCluster, nil, f.metadata.DescribeCluster),
		conn.Handle(versions(0, 0, shapes{0: "[s]4<s4>"}),
			acl.DescribeTopicPartitions, nil, f.metadata.DescribeTopicPartitions),

		conn.HandleRaw(kmsg.Produce, versions(0, 13, nil), f.produce.Produce, conn.RunIfAbandoned),

		conn.HandleRaw(kmsg.Fetch, withOldVersions(versions(4, 18, nil)), f.fetch.Fetch),
		conn.Handle(withOldVersions(versions(1, 11, shapes{6: "41[s[448]]", 10: "41[s[448]]4"})),
			acl.ListOffsets, nil, f.fetch.ListOffsets),
		conn.Handle(versions(2, 4, shapes{4: "4[s[444]]"}),
			acl.OffsetForLeaderEpoch, nil, f.fetch.OffsetForLeaderEpoch),
	}
}

// groupAPIs are the requests of consumer groups and share groups.
func (f *Front) groupAPIs() []*conn.API {
	return []*conn.API{
		conn.Handle(versions(0, 9, shapes{6: "s44sss[ss]", 8: "s44sss[ss]s"}),
			acl.JoinGroup, nil, f.groups.JoinGroup, conn.Coordinated),
		conn.Handle(versions(0, 5, shapes{4: "s4ss[ss]", 5: "s4ssss[ss]"}),
			acl.SyncGroup, nil, f.groups.SyncGroup, conn.Coordinated),
		conn.Handle(versions(0, 4, shapes{4: "s4ss"}),
			acl.Heartbeat, nil, f.groups.Heartbeat, conn.Coordinated),
		conn.Handle(versions(0, 5, shapes{4: "s[ss]", 5: "s[sss]"}),
			acl.LeaveGroup, nil, f.groups.LeaveGroup),
		conn.Handle(versions(0, 1, shapes{0: "ss4ss4(s)s[u(4)]", 1: "ss4ss4(s)ss[u(4)]"}),
			acl.ConsumerGroupHeartbeat, nil, f.groups.ConsumerGroupHeartbeat, conn.Coordinated),
		conn.Handle(versions(2, 9, shapes{8: "s4ss[s[484s]]"}),
			acl.OffsetCommit, nil, f.groups.OffsetCommit, conn.Coordinated),
		conn.Handle(versions(1, 9, shapes{6: "s[s(4)]", 7: "s[s(4)]1", 8: "[s[s(4)]]1", 9: "[ss4[s(4)]]1"}),
			acl.OffsetFetch, nil, f.groups.OffsetFetch, conn.Coordinated),
		conn.Handle(versions(0, 0, nil),
			acl.OffsetDelete, report.OffsetDelete, f.groups.OffsetDelete),
		conn.Handle(versions(0, 5, shapes{3: "", 4: "(s)", 5: "(s)(s)"}),
			acl.ListGroups, nil, f.groups.ListGroups),
		conn.Handle(versions(0, 6, shapes{5: "(s)1"}),
			acl.DescribeGroups, nil, f.groups.DescribeGroups),
		conn.Handle(versions(0, 1, shapes{0: "(s)1"}),
			acl.ConsumerGroupDescribe, nil, f.groups.ConsumerGroupDescribe),
		conn.Handle(versions(0, 2, shapes{2: "(s)"}),
			acl.DeleteGroups, report.DeleteGroups, f.groups.DeleteGroups),

		conn.Handle(versions(1, 1, shapes{1: "ss4s(s)"}),
			acl.ShareGroupHeartbeat, nil, f.shares.ShareGroupHeartbeat, conn.Coordinated),
		conn.Handle(versions(1, 2, shapes{1: "ss444444[u[4[88(1)]]][u(4)]", 2: "ss44444411[u[4[88(1)]]][u(4)]"}),
			acl.ShareFetch, nil, f.shares.ShareFetch, conn.Coordinated, conn.RunIfAbandoned),
		conn.Handle(versions(1, 2, shapes{1: "ss4[u[4[88(1)]]]", 2: "ss41[u[4[88(1)]]]"}),
			acl.ShareAcknowledge, nil, f.shares.ShareAcknowledge, conn.Coordinated, conn.RunIfAbandoned),
		conn.Handle(versions(1, 1, shapes{1: "(s)1"}),
			acl.ShareGroupDescribe, nil, f.shares.ShareGroupDescribe),
		conn.Handle(versions(0, 1, shapes{0: "[s[s(4)]]"}),
			acl.DescribeShareGroupOffsets, nil, f.shares.DescribeShareGroupOffsets),
		conn.Handle(versions(0, 0, shapes{0: "s[s[48]]"}),
			acl.AlterShareGroupOffsets, report.AlterShareGroupOffsets, f.shares.AlterShareGroupOffsets),
		conn.Handle(versions(0, 0, shapes{0: "s[s]"}),
			acl.DeleteShareGroupOffsets, report.DeleteShareGroupOffsets, f.shares.DeleteShareGroupOffsets),
	}
}

// transactionAPIs are the requests about producer IDs and transactions.
func (f *Front) transactionAPIs() []*conn.API {
	return []*conn.API{
		conn.Handle(versions(0, 5, shapes{2: "s4", 3: "s482"}),
			acl.InitProducerID, nil, f.transactions.InitProducerID),
		conn.Handle(versions(0, 5, shapes{3: "s82[s(4)]", 4: "[s821[s(4)]]"}),
			acl.AddPartitionsToTxn, nil, f.transactions.AddPartitionsToTxn, conn.Coordinated),
		conn.Handle(versions(0, 4, shapes{3: "s82s"}),
			acl.AddOffsetsToTxn, nil, f.transactions.AddOffsetsToTxn, conn.Coordinated),
		conn.Handle(versions(0, 5, shapes{3: "ss824ss[s[484s]]"}),
			acl.TxnOffsetCommit, nil, f.transactions.TxnOffsetCommit, conn.Coordinated),
		conn.Handle(versions(0, 5, shapes{3: "s821"}),
			acl.EndTxn, nil, f.transactions.EndTxn, conn.Coordinated),
		conn.Handle(versions(1, 1, shapes{1: "[821[s(4)]4]"}),
			acl.WriteTxnMarkers, report.WriteTxnMarkers, f.transactions.WriteTxnMarkers),
		conn.Handle(versions(0, 0, shapes{0: "(s)"}),
			acl.DescribeTransactions, nil, f.transactions.DescribeTransactions),
		conn.Handle(versions(0, 2, shapes{0: "(s)(8)", 1: "(s)(8)8", 2: "(s)(8)8s"}),
			acl.ListTransactions, nil, f.transactions.ListTransactions),
	}
}

// adminAPIs are the other requests of admin clients.
func (f *Front) adminAPIs() []*conn.API {
	return []*conn.API{
		conn.Handle(withOldVersions(versions(2, 7, shapes{5: "[s42[4(4)][ss]]41"})),
			acl.CreateTopics, report.CreateTopics, f.admin.CreateTopics),
		conn.Handle(withOldVersions(versions(1, 6, shapes{4: "(s)4", 6: "[su]4"})),
			acl.DeleteTopics, report.DeleteTopics(f.topics.NameOf), f.admin.DeleteTopics),
		conn.Handle(versions(0, 3, shapes{2: "[s4[(4)]]41"}),
			acl.CreatePartitions, report.CreatePartitions, f.admin.CreatePartitions),
		conn.Handle(versions(0, 2, shapes{2: "[s[48]]4"}),
			acl.DeleteRecords, report.DeleteRecords, f.admin.DeleteRecords),
		conn.Handle(versions(0, 0, shapes{0: "[s(4)]"}),
			acl.DescribeProducers, nil, f.admin.DescribeProducers),

		conn.Handle(versions(1, 4, shapes{4: "[1s(s)]11"}),
			acl.DescribeConfigs, nil, f.admin.DescribeConfigs),
		conn.Handle(versions(0, 2, shapes{2: "[1s[ss]]1"}),
			acl.AlterConfigs, report.AlterConfigs, f.admin.AlterConfigs),
		conn.Handle(versions(0, 1, shapes{1: "[1s[s1s]]1"}),
			acl.IncrementalAlterConfigs, report.IncrementalAlterConfigs, f.admin.IncrementalAlterConfigs),
		conn.Handle(versions(0, 1, shapes{0: "", 1: "(1)"}),
			acl.ClusterDescribeConfigs, nil, f.admin.ListConfigResources),
		conn.Handle(versions(0, 2, shapes{0: "4[s21]", 1: "4[s21]1"}),
			acl.ClusterAlter, report.UpdateFeatures, f.admin.UpdateFeatures),

		conn.Handle(versions(0, 1, shapes{0: "4[s[4(4)]]", 1: "41[s[4(4)]]"}),
			acl.ClusterAlter, report.AlterPartitionAssignments, f.admin.AlterPartitionReassignments),
		conn.Handle(versions(0, 0, shapes{0: "4[s(4)]"}),
			acl.ClusterDescribe, nil, f.admin.ListPartitionReassignments),
		conn.Handle(versions(0, 2, shapes{2: "1[s(4)]4"}),
			acl.ClusterAlter, report.ElectLeaders, f.admin.ElectLeaders),
		conn.Handle(versions(1, 4, shapes{2: "[s(4)]"}),
			acl.ClusterDescribe, nil, f.admin.DescribeLogDirs),
		conn.Handle(versions(1, 2, shapes{2: "[s[s(4)]]"}),
			acl.ClusterAlter, report.AlterReplicaLogDirs, f.admin.AlterReplicaLogDirs),
		conn.Handle(versions(0, 2, shapes{0: "[s[4]]"}),
			acl.ClusterDescribe, nil, f.admin.DescribeQuorum),

		conn.Handle(versions(1, 3, shapes{2: "1s1ss11"}),
			acl.ClusterDescribe, nil, f.admin.DescribeACLs),
		conn.Handle(versions(1, 3, shapes{2: "[1s1ss11]"}),
			acl.AccessChange, report.CreateACLs, f.admin.CreateACLs),
		conn.Handle(versions(1, 3, shapes{2: "[1s1ss11]"}),
			acl.AccessChange, report.DeleteACLs, f.admin.DeleteACLs),
		conn.Handle(versions(0, 0, shapes{0: "[s]"}),
			acl.ClusterDescribe, nil, f.admin.DescribeUserSCRAMCredentials),
		conn.Handle(versions(0, 0, shapes{0: "[s1][s14ss]"}),
			acl.AlterUserSCRAMCredentials, report.AlterUserSCRAMCredentials, f.admin.AlterUserSCRAMCredentials),
		conn.Handle(versions(0, 1, shapes{1: "[s1s]1"}),
			acl.ClusterDescribeConfigs, nil, f.admin.DescribeClientQuotas),
		conn.Handle(versions(0, 1, shapes{1: "[[ss][s81]]1"}),
			acl.ClusterAlterConfigs, report.AlterClientQuotas, f.admin.AlterClientQuotas),
	}
}
