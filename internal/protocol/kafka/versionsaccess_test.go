package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

func TestAccessChecksFollowTheRulesOfEveryVersion(t *testing.T) {
	s := guardedServer(t, Config{AutoCreate: true, OffsetsPartitions: 1}, auth.Options{})
	s.user(t, "ann", "secret")
	s.topic(t, "t", 1, nil)
	admin := kadm.NewClient(s.client(t, asGuest))
	acls := kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("visible", "missing").Groups("g").Operations(kadm.OpDescribe)
	_, err := admin.CreateACLs(within(t), acls)
	succeed(t, err)
	s.topic(t, "visible", 1, nil)
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, 5, -1)
	succeed(t, admin.CommitAllOffsets(within(t), "g", offsets))
	login := s.raw(t)
	handshake(login, 1, "PLAIN")
	authenticate(login, "\x00ann\x00secret")

	check := func(name string, q kmsg.Request, want since, result func(kmsg.Response) any) {
		inEveryVersion(t, kmsg.Key(q.Key()), name, want, func(t *testing.T, v int16) any {
			q.SetVersion(v)
			return result(demand[kmsg.Response](&raw{t, login.c}, q))
		})
	}
	topicCodes := func(a kmsg.Response) any {
		var codes results
		for _, topic := range a.(*kmsg.MetadataResponse).Topics {
			codes = append(codes, topic.ErrorCode)
		}
		return codes
	}
	check("empty list", metadataOf(), since{0: results{errcode.None}, 1: results{}}, topicCodes)
	check("denied topic", metadataOf("t"), since{0: results{errcode.TopicAuthorizationFailed}}, topicCodes)
	check("denied creation", metadataOf("missing"),
		since{0: results{errcode.TopicAuthorizationFailed}, 4: results{errcode.UnknownTopicOrPartition}}, topicCodes)

	offset := func(a kmsg.Response) any {
		p := onlyOffset(a.(*kmsg.OffsetFetchResponse))
		return results{p.ErrorCode, p.Offset == 5}
	}
	q := offsetsRequest()
	check("denied topic", q, since{0: results{errcode.TopicAuthorizationFailed, false}}, offset)
	q.Topics, q.Groups[0].Topics = nil, nil
	check("all topics", q, since{2: results{errcode.None, false}}, offset)
	q = offsetsRequest()
	q.Group, q.Groups[0].Group = "other", "other"
	check("denied group", q, since{0: results{errcode.GroupAuthorizationFailed, false}}, offset)

	coordinator := func(a kmsg.Response) any {
		if a := a.(*kmsg.FindCoordinatorResponse); a.Version >= 4 {
			return a.Coordinators[0].ErrorCode
		}
		return a.(*kmsg.FindCoordinatorResponse).ErrorCode
	}
	find := func(key string, kind int8) kmsg.Request {
		return &kmsg.FindCoordinatorRequest{CoordinatorKey: key, CoordinatorKeys: []string{key}, CoordinatorType: kind}
	}
	check("allowed group", find("g", 0), since{0: errcode.None}, coordinator)
	check("denied group", find("other", 0), since{0: errcode.GroupAuthorizationFailed}, coordinator)
	check("denied transaction", find("g", 1), since{1: errcode.TransactionalIDAuthorizationFailed}, coordinator)

	check("denied", additionOf(1, 0), since{0: errcode.TransactionalIDAuthorizationFailed, 4: errcode.ClusterAuthorizationFailed},
		func(a kmsg.Response) any { return additionCode(a.(*kmsg.AddPartitionsToTxnResponse)) })

	const denied = errcode.ClusterAuthorizationFailed
	check("denied", &kmsg.ElectLeadersRequest{Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0}}}},
		since{0: results{errcode.None, denied}, 1: results{denied, denied}}, func(a kmsg.Response) any {
			codes := results{a.(*kmsg.ElectLeadersResponse).ErrorCode}
			for _, topic := range a.(*kmsg.ElectLeadersResponse).Topics {
				codes = append(codes, topic.Partitions[0].ErrorCode)
			}
			return codes
		})
	check("denied", &kmsg.DescribeLogDirsRequest{}, since{0: results{errcode.None, 0}, 3: results{denied, 0}}, func(a kmsg.Response) any {
		return results{a.(*kmsg.DescribeLogDirsResponse).ErrorCode, len(a.(*kmsg.DescribeLogDirsResponse).Dirs)}
	})

	inEveryVersion(t, kmsg.SASLHandshake, "token without a request", since{0: true, 1: false}, func(t *testing.T, v int16) any {
		r := s.raw(t)
		handshake(r, v, "PLAIN")
		r.frame([]byte("\x00ann\x00secret"))
		return r.read() != nil
	})
}
