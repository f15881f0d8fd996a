package configimport

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/protocol"
	"trine/internal/protocol/kafka/setup"
)

func (c *converter) convertKafka() {
	c.copyString("broker.rack", "rack")
	c.copyInt("num.partitions", "kafka.partitions")
	c.copyInt("default.replication.factor", "kafka.replicas")
	c.copyInt("min.insync.replicas", "kafka.min-in-sync")
	c.copyInt("connections.max.reauth.ms", "kafka.login-max-ms")
	c.copyBool("auto.create.topics.enable", "kafka.auto-create")
	c.kafkaCluster()
	c.kafkaTier()
	// Applications use variables such as KAFKA_PORT to find the broker, often in a file that all containers share.
	if !c.inImage() || c.byKey["advertised.host.name"] != nil {
		c.kafkaHostAndPort("listeners", "", "")
		c.kafkaHostAndPort("advertised.listeners", "advertised.", c.value("listeners"))
	}
	c.kafkaSecurity(c.kafkaListeners())
	c.passThrough("kafka", func(b protocol.Borrowed) error {
		s := setup.Protocol.Settings(anyAddress).(*setup.Settings)
		s.Settings = b
		return s.Check(&protocol.Node{})
	})
	for _, key := range []string{"log.flush.interval.messages", "log.flush.interval.ms"} {
		if l := c.byKey[key]; l != nil && c.value("log.flush.interval.messages") != "1" {
			l.note(Imported, unflushedNote)
		}
	}
	c.classify(slices.Concat(kafkaTierRules, kafkaRules), withoutListener)
	c.warnAnonymous()
}

// anyAddress supplies listen addresses to settings that are only validated.
func anyAddress(port int) string { return "localhost:" + strconv.Itoa(port) }

var listenerPrefix = regexp.MustCompile(`^listener\.name\.[^.]+\.((plain|scram-sha-\d+|gssapi|oauthbearer)\.)?`)

// withoutListener removes the prefix that limits a setting to one listener and one SASL mechanism.
func withoutListener(key string) string { return listenerPrefix.ReplaceAllString(key, "") }

var kafkaRules = []rule{
	{`(security\.)?inter\.broker\..*|sasl\.mechanism\.(inter\.broker|controller)\.protocol|` +
		`ssl\.endpoint\.identification\.algorithm|controller\.(user|password|client\..*)(\.file)?`, "", Skipped, nodeLinks},
	{`zookeeper\..*|controller\.(quorum|socket|port|svc).*|kraft\..*|skip\.kraft\..*|enable\.kraft|metadata\.(log|max)\..*`, "", Skipped,
		"Trine has built-in metadata replication and needs no separate controllers or ZooKeeper"},
	{`(metadata\.)?log\.dirs?`, "", Skipped, dataFormat + ", and copy topics with MirrorMaker"},
	{`(offsets\.topic|transaction\.state\.log|share\.coordinator\.state\.topic)\.replication\.factor`, "[1-3]", Skipped,
		"Trine's internal topics have at least three replicas, or one per node if the cluster has fewer than three nodes"},
	{`.*\.min\.isr`, "1", Skipped, "a minimum of 1 in-sync replica imposes no restriction"},
	{`.*\.min\.isr`, "", Warning, "Trine has no separate min.insync.replicas for internal topics; check kafka.min-in-sync"},
	{`num\..*threads.*|num\.replica\.fetchers|background\.threads`, "", Skipped, "Trine uses all CPUs automatically"},
	{`(log\.retention|offsets\.retention|producer\.id\.expiration)\.check\.interval\.ms|log\.(segment\.delete\.delay|flush\.(offset|start|scheduler))\..*|` +
		`log\.cleaner\.(threads|backoff\.ms|dedupe\..*|io\..*)|delete\.records\.purgatory\..*|.*cleanup\.interval\.ms|` +
		`connection\.failed\.authentication\.delay\.ms|ssl\.secure\.random\.implementation|sasl\.server\.max\.receive\.size`, "", Skipped,
		"applies only to Kafka's internals"},
	{`confluent\.(.*\.replication\.factor|.*\.replicas|metrics\.reporter\..*|support\..*)`, "", Skipped,
		"Trine does not have Confluent's internal topics"},
	{`delete\.topic\.enable|log\.cleaner\.enable`, "true", Skipped, sameBehavior},
	{`allow\.everyone\.if\.no\.acl\.found`, "false", Skipped, sameBehavior},
	{`allow\.everyone\.if\.no\.acl\.found`, "", Unresolved, "Trine denies access that no ACL allows; add ACLs with trine acl allow"},
	{`super\.users`, ".+", Unresolved, "users are not imported; create each with trine user create NAME --tags administrator"},
	{`sasl\.jaas\.config|client\.(users|passwords)(\.file)?`, "", Unresolved, createUsers},
	{`max\.connections\.per\.ip`, "0", Unresolved, "Trine does not filter connections by address; use a firewall"},
	{`(authorizer|principal\.builder)\.class(\.name)?|super\.users|ssl\.cipher\.suites`, " *", Skipped, sameBehavior},
	{`replica\.selector\.class`, ".+", Warning, "to let consumers fetch from the nearest replica, set kafka.nearest-replica"},
	{`quota\.(producer|consumer)\.default`, "", Warning, "set a default quota with kafka-configs.sh"},
	{`max\.connections`, "", Warning, "Trine has no such limit for a node's Kafka clients; limit each user with trine limit set"},
	{`create\.topics`, ".+", Warning, "Trine does not create these topics; list them in a file for trine definitions apply"},
	{`socket\.(send|receive)\.buffer\.bytes|socket\.listen\.backlog\.size|queued\.max\..*|replica\.(fetch|socket|high)\..*|` +
		`.*purgatory.*|log\.(index\..*|preallocate)|controlled\.shutdown\..*|.*\.load\.buffer\.size|` +
		`(offsets\.topic|transaction\.state\.log)\.segment\.bytes|broker\.(heartbeat|session)\..*|` +
		`(heap|jvm\.performance|gc\.log)\.opts`, "", Skipped, tuning},
}

// voter is an entry of controller.quorum.voters.
type voter struct {
	id   int
	host string
}

func parseVoters(list string) (all []voter, ok bool) {
	for _, entry := range split(list, ",") {
		number, address, _ := strings.Cut(entry, "@")
		id, badID := strconv.Atoi(number)
		host, _, err := net.SplitHostPort(address)
		if badID != nil || id < 0 || err != nil {
			return nil, false
		}
		all = append(all, voter{id, host})
	}
	return all, true
}

// kafkaCluster converts the node ID and the cluster's members. Only a static quorum of combined brokers and
// controllers lists all nodes.
func (c *converter) kafkaCluster() {
	quorum := c.take("controller.quorum.voters")
	voters, valid := parseVoters(c.value("controller.quorum.voters"))
	shift := 0 // Trine numbers nodes from 1
	if slices.ContainsFunc(voters, func(v voter) bool { return v.id == 0 }) {
		shift = 1
	}
	self := c.kafkaNodeID(shift)
	if l := c.take("process.roles"); l != nil {
		if slices.Contains(split(l.value, ","), "broker") {
			l.note(Skipped, "every Trine node is both a broker and a controller")
		} else {
			c.requireLogin() // a controller's settings do not say how clients are authenticated
			l.failMembership("Trine has no dedicated controllers, so import a broker's configuration instead of this controller's")
		}
	}
	switch {
	case quorum == nil:
	case !valid:
		quorum.failMembership("invalid value: expected ID@HOST:PORT,...")
	default:
		c.kafkaPeers(quorum, voters, self, shift)
	}
	for _, l := range c.takeAll(`controller\.quorum\.bootstrap\.servers|(controller\.quorum\.)?initial\.controllers(\.file)?`) {
		if servers := split(l.value, ","); len(servers) > 1 || len(servers) == 1 && !localServer.MatchString(servers[0]) {
			l.failMembership("the broker addresses cannot be determined from a dynamic controller quorum")
		} else {
			l.note(Skipped, "not needed for a single-node cluster")
		}
	}
	if l := c.take("zookeeper.connect"); l != nil && l.value != "" {
		l.failMembership("Trine does not discover other brokers through ZooKeeper (a single-broker cluster can ignore this setting)")
	}
}

var localServer = regexp.MustCompile(`^(\d+@)?(localhost|127\.0\.0\.1|\[::1\]):`)

// kafkaNodeID converts node.id or broker.id, and returns Kafka's ID, or -1 if Kafka generates one.
func (c *converter) kafkaNodeID(shift int) int {
	self := -1
	for _, l := range c.takeAll(`(node|broker)\.id`) {
		switch id, err := strconv.Atoi(l.value); {
		case err != nil || id < -1:
			l.fail("invalid value: expected an integer")
		case id == -1:
			l.note(Skipped, "Trine does not generate node IDs; in a cluster, give each node a unique ID in the node setting")
		case self >= 0 && id != self:
			l.fail("node.id and broker.id differ")
		default:
			self = id
			c.set(l, "node", strconv.Itoa(max(id+shift, 1)))
			switch {
			case shift > 0:
				l.note(Imported, "Trine's node IDs start at 1, so each node's ID is its Kafka ID plus one")
			case id == 0 && c.value("zookeeper.connect")+c.value("controller.quorum.bootstrap.servers") != "":
				l.warn("Trine's node IDs start at 1, so this node gets the ID 1; if another broker has that ID, set node to an unused one")
			case id == 0:
				l.note(Imported, "Trine's node IDs start at 1")
			}
		}
	}
	return self
}

func (c *converter) kafkaPeers(l *Line, voters []voter, self, shift int) {
	if len(voters) > 1 {
		var peers []string
		for _, v := range voters {
			if v.host == "" || v.host == "0.0.0.0" {
				l.failMembership("an entry in controller.quorum.voters has an empty or wildcard host, which other nodes cannot connect to")
				return
			}
			peers = append(peers, fmt.Sprintf("%d=%s", v.id+shift, net.JoinHostPort(v.host, "7400")))
		}
		c.setList(l, "peers", peers...)
		c.setString(l, "listen", "0.0.0.0:7400")
		l.note(Imported, "nodes connect on port 7400 and need a shared secret; generate one with trine secret new")
	}
	isVoter := slices.ContainsFunc(voters, func(v voter) bool { return v.id == self })
	switch {
	case len(voters) == 0 || len(voters) == 1 && isVoter:
		l.note(Skipped, "not needed for a single-node cluster")
	case !isVoter:
		l.failMembership("the cluster's brokers cannot be determined, because controller.quorum.voters does not include this broker")
	}
}
