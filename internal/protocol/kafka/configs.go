package kafka

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/protocol/kafka/settings"
)

func (c *Conn) describeConfigs(r *request, q *kmsg.DescribeConfigsRequest) {
	sure := !slices.ContainsFunc(q.Resources, func(x kmsg.DescribeConfigsRequestResource) bool {
		return x.ResourceType == kmsg.ConfigResourceTypeTopic && c.f.topics.get(x.ResourceName) == nil
	})
	c.certain(sure, func(unsure error) {
		a := answerTo[*kmsg.DescribeConfigsResponse](q)
		for i := range q.Resources {
			x := &q.Resources[i]
			out := kmsg.NewDescribeConfigsResponseResource()
			out.ResourceType, out.ResourceName = x.ResourceType, x.ResourceName
			var err error
			out.Configs, err = c.f.configsOf(x, settings.Asked{Names: x.ConfigNames, Synonyms: q.IncludeSynonyms,
				Texts: q.IncludeDocumentation}, unsure)
			out.ErrorCode, out.ErrorMessage = adminFault(err)
			a.Resources = append(a.Resources, out)
		}
		r.reply(a)
	})
}

// configsOf gives what a client is shown of one resource.
func (f *Front) configsOf(x *kmsg.DescribeConfigsRequestResource, asked settings.Asked,
	unsure error) ([]settings.Config, error) {
	b := f.brokers.Now()
	switch x.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		t := f.topics.get(x.ResourceName)
		switch why := settings.WrongName(x.ResourceName); {
		case t != nil:
			return b.ShowTopic(t.settings.Written, asked), nil
		case why != "":
			return nil, faultf(errcode.InvalidTopicException, "Topic name is invalid: %s", why)
		case unsure != nil:
			return nil, unsure
		}
		return nil, faultf(errcode.UnknownTopicOrPartition, "")
	case kmsg.ConfigResourceTypeBroker:
		if x.ResourceName != "" {
			if err := f.brokers.Check("Broker", x.ResourceName, " or empty string"); err != nil {
				return nil, err
			}
		}
		return b.Show(x.ResourceName == "", asked), nil
	case kmsg.ConfigResourceTypeGroupConfig:
		if x.ResourceName == "" {
			return nil, settings.BadRequest("Group name must not be empty")
		}
		return settings.ShowGroup(f.groupBook.Told(x.ResourceName), f.cfg.Groups.Shown(), asked), nil
	case kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		return nil, nil // there are none
	}
	return nil, faultf(errcode.InvalidRequest, "Unsupported resource type: %v", x.ResourceType)
}

// started gives how this node was started, by the names that Kafka has for it.
func (f *Front) started() map[string]string {
	m := f.cfg.Groups.Shown()
	maps.Copy(m, f.cfg.Balance.Shown())
	maps.Copy(m, f.cfg.Topics.Shown())
	maps.Copy(m, f.cfg.Rates)
	maps.Copy(m, f.cfg.Transactions.Shown())
	for name, v := range map[string]int{settings.Partitions: f.cfg.Partitions, settings.Copies: max(f.cfg.DefaultCopies, 1),
		settings.MinInSync: max(f.cfg.MinInSync, 1), "offsets.topic.num.partitions": f.cfg.OffsetsPartitions,
		"transaction.state.log.num.partitions": f.cfg.TxnPartitions,
		"offsets.topic.replication.factor":     max(offsetsCopies, f.cfg.DefaultCopies),
		"socket.request.max.bytes":             f.cfg.RequestBytesMax} {
		m[name] = strconv.Itoa(v)
	}
	m[settings.AutoCreate] = strconv.FormatBool(f.cfg.AutoCreate)
	m["process.roles"], m["log.dirs"] = "broker,controller", f.cfg.Dir
	m["sasl.enabled.mechanisms"] = strings.Join(sasl.Enabled(f.cfg.Gate), ",")
	m[sasl.MappingRules] = f.cfg.Principals.String()
	m["connections.max.reauth.ms"] = strconv.FormatInt(int64(f.cfg.LoginMax/core.Millisecond), 10)
	m["log.retention.check.interval.ms"] = strconv.FormatInt(int64(f.cfg.RetentionEach/core.Millisecond), 10)
	if f.cfg.Listeners != "" {
		m["listeners"], m["advertised.listeners"] = f.cfg.Listeners, f.cfg.Advertised
	}
	if f.cfg.HasBucket {
		m[settings.RemoteStorageSystem] = "true"
	}
	if f.cfg.NearestCopy {
		m["replica.selector.class"] = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	}
	return m
}

func (f *Front) brokersTold(ds []core.Document) {
	if f.brokers.Take(ds) {
		f.topics.reread()
	}
	if now := f.brokers.Now(); f.cfg.Copying != nil {
		f.cfg.Copying(core.Copying{TakeBytesMax: int(now.Int(settings.FollowerRate)),
			GiveBytesMax: int(now.Int(settings.LeaderRate))})
	}
}
