package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/wire"
)

// api is one request key: which versions a client is told of, which are served,
// and by what.
type api struct {
	min       int16 // told
	max       int16
	servedMin int16
	flexible  int16 // the first flexible version
	run       func(c *Conn, r *request) error
	changes   changeLister // nil unless the audit log records the request
}

// on makes a handler of requests that kmsg reads. Its error ends the connection.
func on[R kmsg.Request](handle func(c *Conn, r *request, q R)) func(*Conn, *request) error {
	return func(c *Conn, r *request) error {
		if r.flexible {
			if err := wire.CheckShape(r.key, r.version, r.body); err != nil {
				return err
			}
		}
		q := r.key.Request()
		q.SetVersion(r.version)
		if err := q.ReadFrom(r.body); err != nil {
			return err
		}
		r.body = nil
		if m, ok := q.(*kmsg.MetadataRequest); ok {
			preferTopicIDs(m)
		}
		r.beginAudit(q)
		asker := c.asker()
		asker.Denied = &r.denied
		refused, amend := asker.Screen(q)
		if refused != nil {
			r.reply(refused)
			return nil
		}
		r.amend = amend
		handle(c, r, q.(R))
		return nil
	}
}

// answerTo gives the empty answer to a request.
func answerTo[R kmsg.Response](q kmsg.Request) R {
	return q.ResponseKind().(R)
}

// newAPIs returns the keys that are served. testdata/inventory/requests.txt compares their ranges with Kafka's.
func newAPIs() []api {
	all := make([]api, kmsg.MaxKey+1)
	add := func(key kmsg.Key, low, high int16, run func(*Conn, *request) error) {
		q := key.Request()
		flexible := int16(0)
		for q.SetVersion(flexible); !q.IsFlexible() && flexible <= high; q.SetVersion(flexible) {
			flexible++
		}
		all[key] = api{min: low, max: high, servedMin: low, flexible: flexible, run: run, changes: changingRequests[key]}
	}
	add(kmsg.Produce, 0, 13, produce)
	add(kmsg.Fetch, 4, 18, fetch)
	add(kmsg.ListOffsets, 1, 11, on((*Conn).listOffsets))
	all[kmsg.Fetch].servedMin, all[kmsg.ListOffsets].servedMin = 0, 0 // see old.go
	add(kmsg.Metadata, 0, 13, on((*Conn).metadata))
	add(kmsg.OffsetCommit, 2, 9, on((*Conn).offsetCommit))
	add(kmsg.OffsetFetch, 1, 9, on((*Conn).offsetFetch))
	add(kmsg.FindCoordinator, 0, 6, on((*Conn).findCoordinator))
	add(kmsg.JoinGroup, 0, 9, on((*Conn).joinGroup))
	add(kmsg.Heartbeat, 0, 4, on((*Conn).heartbeat))
	add(kmsg.LeaveGroup, 0, 5, on((*Conn).leaveGroup))
	add(kmsg.SyncGroup, 0, 5, on((*Conn).syncGroup))
	add(kmsg.DescribeGroups, 0, 6, on((*Conn).describeGroups))
	add(kmsg.ListGroups, 0, 5, on((*Conn).listGroups))
	add(kmsg.SASLHandshake, 0, 1, on((*Conn).saslHandshake))
	add(kmsg.ApiVersions, 0, 4, on((*Conn).apiVersions))
	add(kmsg.CreateTopics, 2, 7, on((*Conn).createTopics))
	add(kmsg.DeleteTopics, 1, 6, on((*Conn).deleteTopics))
	all[kmsg.CreateTopics].servedMin, all[kmsg.DeleteTopics].servedMin = 0, 0 // sarama set to 0.10 sends these without asking for versions
	add(kmsg.DeleteRecords, 0, 2, on((*Conn).deleteRecords))
	add(kmsg.InitProducerID, 0, 5, on((*Conn).initProducerID))
	add(kmsg.OffsetForLeaderEpoch, 2, 4, on((*Conn).offsetForLeaderEpoch))
	addTransactions(add)
	add(kmsg.DescribeACLs, 1, 3, aside(describeACLs))
	add(kmsg.CreateACLs, 1, 3, changesAccess(createACLs))
	add(kmsg.DeleteACLs, 1, 3, changesAccess(acl.Delete))
	add(kmsg.DescribeConfigs, 1, 4, on((*Conn).describeConfigs))
	add(kmsg.AlterConfigs, 0, 2, on((*Conn).alterConfigs))
	add(kmsg.AlterReplicaLogDirs, 1, 2, on((*Conn).alterReplicaLogDirs))
	add(kmsg.DescribeLogDirs, 1, 4, on((*Conn).describeLogDirs))
	add(kmsg.SASLAuthenticate, 0, 2, on((*Conn).saslAuthenticate))
	add(kmsg.CreatePartitions, 0, 3, on((*Conn).createPartitions))
	add(kmsg.DeleteGroups, 0, 2, on((*Conn).deleteGroups))
	add(kmsg.ElectLeaders, 0, 2, on((*Conn).electLeaders))
	add(kmsg.IncrementalAlterConfigs, 0, 1, on((*Conn).incrementalAlterConfigs))
	add(kmsg.AlterPartitionAssignments, 0, 1, on((*Conn).alterReassignments))
	add(kmsg.ListPartitionReassignments, 0, 0, on((*Conn).listReassignments))
	add(kmsg.OffsetDelete, 0, 0, on((*Conn).offsetDelete))
	add(kmsg.DescribeClientQuotas, 0, 1, aside(describeQuotas))
	add(kmsg.AlterClientQuotas, 0, 1, aside(alterQuotas))
	add(kmsg.DescribeUserSCRAMCredentials, 0, 0, aside(describeUsers))
	add(kmsg.AlterUserSCRAMCredentials, 0, 0, changesAccess(sasl.Alter))
	add(kmsg.DescribeQuorum, 0, 2, on((*Conn).describeQuorum))
	add(kmsg.UpdateFeatures, 0, 2, on((*Conn).updateFeatures))
	add(kmsg.DescribeCluster, 0, 2, on((*Conn).describeCluster))
	add(kmsg.DescribeProducers, 0, 0, on((*Conn).describeProducers))
	add(kmsg.ConsumerGroupHeartbeat, 0, 1, on((*Conn).consumerHeartbeat))
	add(kmsg.ConsumerGroupDescribe, 0, 1, on((*Conn).describeConsumerGroups))
	add(kmsg.ListConfigResources, 0, 1, on((*Conn).listConfigResources))
	add(kmsg.DescribeTopicPartitions, 0, 0, on((*Conn).describeTopicPartitions))
	add(kmsg.ShareGroupHeartbeat, 1, 1, on((*Conn).shareHeartbeat))
	add(kmsg.ShareGroupDescribe, 1, 1, on((*Conn).describeShareGroups))
	add(kmsg.ShareFetch, 1, 2, on((*Conn).shareFetch))
	add(kmsg.ShareAcknowledge, 1, 2, on((*Conn).shareAcknowledge))
	add(kmsg.DescribeShareGroupOffsets, 0, 1, on((*Conn).describeShareOffsets))
	add(kmsg.AlterShareGroupOffsets, 0, 0, on((*Conn).alterShareOffsets))
	add(kmsg.DeleteShareGroupOffsets, 0, 0, on((*Conn).deleteShareOffsets))
	return all
}

// api gives a key's entry, nil where it is not served, or not yet by the cluster's version. Requests of
// transactions are refused by their handlers then.
func (f *Front) api(key kmsg.Key) *api {
	if key < 0 || int(key) >= len(f.apis) || f.apis[key].run == nil ||
		!settings.IsTransactionKey(key) && !settings.Allows(key, f.core.Cluster().Version()) {
		return nil
	}
	return &f.apis[key]
}

func (c *Conn) apiVersions(r *request, q *kmsg.ApiVersionsRequest) {
	if q.Version >= 3 && (!softwareName(q.ClientSoftwareName) ||
		!softwareName(q.ClientSoftwareVersion)) {
		r.reply(apiVersions(c.f, q.Version, errcode.InvalidRequest))
		return
	}
	if q.Version >= 3 {
		c.software = q.ClientSoftwareName + " " + q.ClientSoftwareVersion
	}
	r.reply(apiVersions(c.f, q.Version, c.handshakeCode(r.began)))
}

// softwareName says whether a client's name or version has the form Kafka wants.
func softwareName(s string) bool {
	for i := range len(s) {
		ch := s[i]
		letter := 'a' <= ch && ch <= 'z' || 'A' <= ch && ch <= 'Z' || '0' <= ch && ch <= '9'
		if !letter && (ch != '-' && ch != '.' || i == 0 || i == len(s)-1) {
			return false
		}
	}
	return s != ""
}

func apiVersions(f *Front, version, code int16) *kmsg.ApiVersionsResponse {
	a := kmsg.NewPtrApiVersionsResponse()
	a.Version, a.ErrorCode = version, code
	if code == errcode.InvalidRequest {
		return a
	}
	cluster := f.core.Cluster().Version()
	for key := range f.apis {
		if code == errcode.UnsupportedVersion && kmsg.Key(key) != kmsg.ApiVersions {
			continue // the client is told how to ask again, and then who it is
		}
		if p := &f.apis[key]; p.run != nil && settings.Serves(kmsg.Key(key), cluster) {
			k := kmsg.NewApiVersionsResponseApiKey()
			k.ApiKey, k.MinVersion, k.MaxVersion = int16(key), p.min, p.max
			a.ApiKeys = append(a.ApiKeys, k)
		}
	}
	settings.WithFeatures(a, cluster)
	return a
}
