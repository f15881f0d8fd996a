package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	corewire "trine/internal/core/wire"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
)

// The files versions*_test.go test the rules that depend on a request's version. The expected results are those of
// Kafka's message definitions and request handlers.

// since maps a version to the result that applies from that version on. A rule does not apply below its first version,
// because the request cannot express it.
type since map[int16]any

// results is a result with several values.
type results []any

// versionRule sends requests of one version, and returns what a client observes.
type versionRule struct {
	key  kmsg.Key
	name string
	want since
	run  func(p *peer, v int16) any
}

// inEveryVersion compares the results of run for all versions that the broker serves.
func inEveryVersion(t *testing.T, key kmsg.Key, name string, want since, run func(t *testing.T, v int16) any) {
	served := newAPIs()[key]
	var expected any
	for v := range served.Max + 1 {
		if changed, ok := want[v]; ok {
			expected = changed
		}
		if v >= served.Oldest && expected != nil {
			t.Run(fmt.Sprint(key.Name(), " ", name, " v", v), func(t *testing.T) {
				if got := run(t, v); fmt.Sprint(got) != fmt.Sprint(expected) {
					t.Errorf("got %v, want %v", got, expected)
				}
			})
		}
	}
	for v := range want {
		if v > served.Max {
			t.Errorf("%s %s: version %d is not served", key.Name(), name, v)
		}
	}
}

// checkVersionRules runs each version of each rule on a new broker with the topic "t", which has two partitions.
func checkVersionRules(t *testing.T, rules []versionRule) {
	t.Parallel()
	for _, r := range rules {
		inEveryVersion(t, r.key, r.name, r.want, func(t *testing.T, v int16) any {
			p := newPeer(t, Config{AutoCreate: true, NearestCopy: true, OffsetsPartitions: 1, TxnPartitions: 1})
			p.make("t", 2, nil)
			return r.run(p, v)
		})
	}
}

func (p *peer) idOf(topic string) [16]byte { return p.f.topics.Get(topic).ID }

// metadataOf asks about topics by name, without creating them if the version allows that.
func metadataOf(names ...string) *kmsg.MetadataRequest {
	q := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for _, name := range names {
		q.Topics = append(q.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return q
}

func TestClusterRequestsFollowTheRulesOfEveryVersion(t *testing.T) {
	checkVersionRules(t, []versionRule{
		{kmsg.ApiVersions, "invalid software name", since{0: errcode.None, 3: errcode.InvalidRequest}, func(p *peer, v int16) any {
			q := &kmsg.ApiVersionsRequest{ClientSoftwareName: "a b", ClientSoftwareVersion: "1"}
			return ask[*kmsg.ApiVersionsResponse](p, q, v).ErrorCode
		}},
		{kmsg.ApiVersions, "software name", since{0: "", 3: "app 1.2"}, func(p *peer, v int16) any {
			ask[*kmsg.ApiVersionsResponse](p, &kmsg.ApiVersionsRequest{ClientSoftwareName: "app", ClientSoftwareVersion: "1.2"}, v)
			return p.client().Software
		}},
		{kmsg.Metadata, "topics for an empty list", since{0: 1, 1: 0}, func(p *peer, v int16) any {
			return len(ask[*kmsg.MetadataResponse](p, metadataOf(), v).Topics)
		}},
		{kmsg.Metadata, "creation without the flag", since{0: true, 4: false}, func(p *peer, v int16) any {
			ask[*kmsg.MetadataResponse](p, metadataOf("new"), v)
			return p.f.topics.Get("new") != nil
		}},
		{kmsg.Metadata, "creation with the flag", since{0: true}, func(p *peer, v int16) any {
			q := metadataOf("new")
			q.AllowAutoTopicCreation = true
			ask[*kmsg.MetadataResponse](p, q, v)
			return p.f.topics.Get("new") != nil
		}},
		{kmsg.Metadata, "missing topic for a standby", since{0: errcode.LeaderNotAvailable, 4: errcode.UnknownTopicOrPartition},
			func(p *peer, v int16) any {
				q := metadataOf("new")
				q.Version = v
				body, err := p.f.metadata.AnswerReferral(p.f.server.API(kmsg.Metadata), corewire.Append(nil, func(c *corewire.Coder) {
					c.Text(1, new(Name))
					corewire.Int(c, 2, new(int32(v)))
					c.Bytes(3, new(q.AppendTo(nil)))
				}))
				a := conn.ResponseTo[*kmsg.MetadataResponse](q)
				if err != nil || a.ReadFrom(body) != nil {
					return err
				}
				return a.Topics[0].ErrorCode
			}},
		{kmsg.Metadata, "operations on topic and cluster", since{0: "[false false]", 8: "[true true]", 11: "[true false]"},
			func(p *peer, v int16) any {
				q := metadataOf("t")
				q.IncludeTopicAuthorizedOperations, q.IncludeClusterAuthorizedOperations = true, true
				a := ask[*kmsg.MetadataResponse](p, q, v)
				return results{a.Topics[0].AuthorizedOperations > 0, a.AuthorizedOperations > 0}
			}},
		{kmsg.Metadata, "topic IDs", since{12: results{"t", errcode.UnknownTopicID, true}}, func(p *peer, v int16) any {
			q := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: p.idOf("t")}, {TopicID: [16]byte{1}}}}
			a := ask[*kmsg.MetadataResponse](p, q, v)
			return results{*a.Topics[0].Topic, a.Topics[1].ErrorCode, a.Topics[1].Topic == nil}
		}},
		{kmsg.Metadata, "topic IDs with empty names", since{12: results{"t", errcode.UnknownTopicID}}, func(p *peer, v int16) any {
			q := metadataOf("", "")
			q.Topics[0].TopicID, q.Topics[1].TopicID = p.idOf("t"), [16]byte{1}
			a := ask[*kmsg.MetadataResponse](p, q, v)
			return results{*a.Topics[0].Topic, a.Topics[1].ErrorCode}
		}},
		{kmsg.DescribeCluster, "controller endpoint", since{0: errcode.None, 1: errcode.MismatchedEndpointType}, func(p *peer, v int16) any {
			return ask[*kmsg.DescribeClusterResponse](p, &kmsg.DescribeClusterRequest{EndpointType: 2}, v).ErrorCode
		}},
		{kmsg.DescribeCluster, "broker endpoint", since{0: 1}, func(p *peer, v int16) any {
			return len(ask[*kmsg.DescribeClusterResponse](p, &kmsg.DescribeClusterRequest{EndpointType: 1}, v).Brokers)
		}},
		{kmsg.ListConfigResources, "more than client metrics", since{0: false, 1: true}, func(p *peer, v int16) any {
			return len(ask[*kmsg.ListConfigResourcesResponse](p, &kmsg.ListConfigResourcesRequest{}, v).ConfigResources) > 0
		}},
		{kmsg.FindCoordinator, "one key or several", since{0: "[9092]", 4: "[0 9092 9092]"}, func(p *peer, v int16) any {
			q := &kmsg.FindCoordinatorRequest{CoordinatorKey: "g", CoordinatorKeys: []string{"g", "h"}}
			a := ask[*kmsg.FindCoordinatorResponse](p, q, v)
			ports := results{a.Port}
			for _, c := range a.Coordinators {
				ports = append(ports, c.Port)
			}
			return ports
		}},
	})
}
