package configimport

import (
	"encoding/json"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"trine/internal/protocol"
	"trine/internal/protocol/rocketmq/setup"
)

func (c *converter) convertRocketMQ() {
	c.rocketListener()
	c.copyString("brokerIP1", "advertise")
	if l := c.take("namesrvAddr"); l != nil {
		servers := split(l.value, ";,")
		if slices.ContainsFunc(servers, func(s string) bool { _, _, err := net.SplitHostPort(s); return err != nil }) {
			l.fail("invalid value: expected HOST:PORT;...")
		} else {
			c.setList(l, "rocketmq.nameservers", servers...)
			l.note(Imported, "each node is also a NameServer; remove this setting once clients use the nodes directly")
		}
	}
	c.rocketMode()
	c.rocketAccess()
	c.rocketTLS()
	c.passThrough("rocketmq", func(b protocol.Borrowed) error {
		s := setup.Protocol.Settings(anyAddress).(*setup.Settings)
		s.Settings = b
		return s.Check(&protocol.Node{})
	})
	for _, l := range c.pending() {
		if replicaGroup.MatchString(l.key + "=" + l.value) {
			l.handled = true
			l.failMembership("Trine replicates only between Trine nodes; " + setMode)
		}
	}
	c.classify(rocketRules, unchanged)
	c.warnAnonymous()
}

const setMode = "choose the broker's mode with rocketmq.mode and rocketmq.promote (see docs/MODES.md)"

// replicaGroup matches the settings that make a broker or controller one of several that replicate each other.
var replicaGroup = whole(`(?i)brokerId=[1-9]\d*|` +
	`(enableControllerMode|enableControllerInNamesrv|enableBrokerContainer)=true|` +
	`(controllerDLegerPeers|jRaftInitConf|haMasterAddress|brokerConfigPaths)=.+`)

var rocketRules = []rule{
	{`brokerName`, "", Warning, "brokers are named after their node IDs; if you replace several brokers, " + addNodes},
	{`brokerId|dLeger.*|preferredLeaderId|controller(Addr|DLeger.*|StorePath|Type|Thread.*)|jRaft.*|ha[A-Z].*|` +
		`sync(BrokerMetadata|ControllerMetadata)Period|checkSyncStateSetPeriod`, "", Skipped, "Trine has built-in leader election and needs no controller"},
	{`storePath.*|.*ConfigPath|configStorePath|rocketmqHome`, "", Skipped, dataFormat},
	{`deleteWhen`, "", Warning, "Trine deletes messages older than fileReservedTime throughout the day, not at a scheduled hour"},
	{`cleanFileForciblyEnable`, "false", Skipped, sameBehavior},
	{`diskMaxUsedSpaceRatio|cleanFileForciblyEnable|diskSpace.*Ratio`, "", Warning,
		"Trine rejects new messages when the disk is full, and does not delete messages early"},
	{`cleanResourceInterval|(re)?delete.*(Interval|BatchMax)|(flush|commit)(CommitLog|ConsumeQueue|Interval|ConsumerOffset|DelayOffset).*|` +
		`syncFlushTimeout|(user|acl|stateful\w+)Cache.*|authenticationStrategy|authorizationStrategy|autoDeleteUnusedStats|` +
		`(channel|subscription)ExpiredTimeout`, "", Skipped, "applies only to RocketMQ's internals"},
	{`innerClientAuthenticationCredentials`, "", Skipped, nodeLinks},
	{`totalReplicas|inSyncReplicas|minInSyncReplicas`, "1", Skipped, "this is RocketMQ's default"},
	{`totalReplicas|inSyncReplicas|minInSyncReplicas`, "", Unresolved,
		"in Trine, the mode determines how many replicas must acknowledge a message; " + setMode +
			", and the number of replicas with trine broker alter --replicas"},
	{`enable(DLegerCommitLog|Controller.*|ElectUncleanMaster|AutoInSyncReplicas)|allAckInSyncStateSet|migrateAuthFromV1Enabled`,
		"false", Skipped, sameBehavior},
	{`auth(entication|orization)(Metadata)?Provider`, `org\.apache\.rocketmq\.auth\..*\.(Local|Default)\w+Provider`, Skipped, sameBehavior},
	{`brokerPermission`, "6|7", Skipped, sameBehavior},
	{`autoCreate(TopicEnable|SubscriptionGroup)`, "true", Skipped, sameBehavior},
	{`autoCreate(TopicEnable|SubscriptionGroup)`, "", Unresolved,
		"Trine cannot disable the automatic creation of topics and subscription groups; restrict clients with ACLs"},
	{`tls\..*`, "", Unresolved, "Trine does not support this TLS setting; see docs/security/SECURITY.md"},
	{`enablePropertyFilter`, "true", Skipped, sameBehavior},
	{`.*Thread(Pool)?(Nums?|s|QueueCapacity)|mapp?edFileSize.*|transientStorePool.*|warmMapedFileEnable|useReentrantLockWhenPutMessage|` +
		`useEpollNativeSelector|(server|client)Socket(Snd|Rcv)BufSize|osPageCacheBusyTimeOutMills|transferMsgByHeap|` +
		`waitTimeMillsIn\w+Queue`, "", Skipped, tuning},
}

var (
	brokerSetting  = regexp.MustCompile(`^(broker|namesrvAddr|storePath|fileReserved|flush|deleteWhen|acl|auth|autoCreate|dLeger|ha[A-Z])`)
	nameServerFile = regexp.MustCompile(`(?i)namesrv|nameserver`)
)

// rocketListener converts listenPort, which brokers and NameServers both use.
func (c *converter) rocketListener() {
	file := filepath.Base(c.file)
	isBroker := slices.ContainsFunc(c.result.Lines, func(l *Line) bool { return brokerSetting.MatchString(l.key) })
	if !isBroker && !nameServerFile.MatchString(file) {
		isBroker = strings.Contains(strings.ToLower(file), "broker") || strings.HasSuffix(c.value("listenPort"), "911")
	}
	key, port := "rocketmq.nameserver", "9876"
	if isBroker {
		key, port = "rocketmq.broker", "10911"
	}
	if l := c.byKey["listenPort"]; l != nil {
		c.setAddress(l, key, c.use("bindAddress"), c.use("listenPort"))
	} else if l := c.byKey["bindAddress"]; l != nil {
		c.setAddress(l, key, c.use("bindAddress"), port)
	}
	c.warnLoopback("listenPort", key)
}

// rocketAccess converts the switches of RocketMQ's two ACL systems, and the first user of the newer one.
func (c *converter) rocketAccess() {
	for _, l := range c.takeAll(`aclEnable|authenticationEnabled|authorizationEnabled`) {
		if c.choice(l.key, "true", "false") == "false" {
			continue
		}
		c.requireLogin()
		if l.key == "aclEnable" {
			l.fail("the accounts and allowed addresses of plain_acl.yml are not imported; create them with trine user create and trine acl allow")
		} else {
			l.warn("clients must authenticate; " + createUsers)
		}
	}
	l := c.take("initAuthenticationUser")
	if l == nil || l.value == "" {
		return
	}
	var first struct{ Username, Password string }
	if json.Unmarshal([]byte(l.value), &first) != nil || first.Username == "" || first.Password == "" {
		l.fail(`invalid value: expected {"username":"NAME","password":"PASSWORD"}`)
		return
	}
	c.firstAdministrator(l, first.Username, first.Password)
}
