package server

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/audit"
	"trine/internal/protocol/rocketmq/wire"
)

// auditedChange is a change, the ways to make it, and the records that each of them must have.
type auditedChange struct {
	want []string // as recordText returns them
	ways []way
}

func change(want string, ways ...way) auditedChange {
	return auditedChange{strings.Split(want, "\n"), ways}
}

const trineAPI = "/api/trine/v1/"

// auditedChanges are sequences of changes to an object called NAME. Every secret in them contains S3CRET.
var auditedChanges = map[string][]auditedChange{
	"user": {
		change(`user.set NAME created="true"; password="set"; tags=""`,
			byCLI("user create NAME --password S3CRET"),
			byHTTP("PUT /api/users/NAME", `{"password":"S3CRET","tags":""}`),
			byImport(`"users":[{"name":"NAME","password_hash":"S3CRETS3CRET"}]`),
			byKafka(scramUpsertion("a")),
			byRocketMQ(wire.CreateUser, "username=NAME", `{"password":"S3CRET"}`)),
		change(`user.set NAME password="set"; tags=""`,
			byCLI("user set-password NAME --password S3CRET2"),
			byHTTP("PUT /api/users/NAME", `{"password":"S3CRET2","tags":""}`),
			byImport(`"users":[{"name":"NAME","password_hash":"S3CRETS3CRE2"}]`),
			byKafka(scramUpsertion("b")),
			byRocketMQ(wire.UpdateUser, "username=NAME", `{"password":"S3CRET2"}`)),
		change(`user.set NAME previous_tags=""; tags="administrator"`,
			byCLI("user set-tags NAME administrator"), // also for the user from Kafka, who has no password hash
			byRocketMQ(wire.UpdateUser, "username=NAME", `{"userType":"Super"}`),
			byImport(`"users":[{"name":"NAME","password_hash":"S3CRETS3CRE2","tags":"administrator"}]`)),
		change(`user-limit.set NAME limit="max-channels"; value="7"`,
			byHTTP("PUT /api/user-limits/NAME/max-channels", `{"value":7}`),
			byImport(`"users":[{"name":"NAME","password_hash":"S3CRETS3CRE2","tags":"administrator","limits":{"max-channels":7}}]`)),
		change(`permission.set /:NAME configure="^a"; read=".*"; write=".*"`,
			byCLI("user grant NAME --configure ^a --write .* --read .*"),
			byHTTP("PUT /api/permissions/%2F/NAME", `{"configure":"^a","write":".*","read":".*"}`),
			byImport(`"permissions":[{"user":"NAME","vhost":"/","configure":"^a","write":".*","read":".*"}]`)),
		change(`topic-permission.set /:NAME exchange="amq.topic"; read="^r"; write=""`,
			byHTTP("PUT /api/topic-permissions/%2F/NAME", `{"exchange":"amq.topic","write":"","read":"^r"}`),
			byImport(`"topic_permissions":[{"user":"NAME","vhost":"/","exchange":"amq.topic","write":"","read":"^r"}]`)),
		change(`acl.create NAME `+payrollRule,
			byCLI("acl deny NAME --topic pay* --operation read --host 10.0.0.1"),
			byHTTP("POST "+trineAPI+"acls", `{"effect":"deny","user":["User:NAME"],"topic":["pay*"],"operation":["read"],"host":["10.0.0.1"]}`),
			byKafka(func(name string) kmsg.Request {
				return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic,
					ResourceName: "pay", ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed, Principal: "User:" + name, Host: "10.0.0.1",
					Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeDeny}}}
			}),
			byRocketMQ(wire.CreateACL, "subject=User:NAME",
				`{"policies":[{"entries":[{"resource":"Topic:pay*","actions":["Sub"],"decision":"Deny","sourceIps":["10.0.0.1"]}]}]}`)),
		change(`acl.delete NAME `+payrollRule,
			byCLI("acl delete NAME --yes"),
			byHTTP("DELETE "+trineAPI+"acls?user=NAME", ""),
			byKafka(func(name string) kmsg.Request {
				return &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: kmsg.ACLResourceTypeAny,
					Principal: new("User:" + name), ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
					PermissionType: kmsg.ACLPermissionTypeAny}}}
			}),
			byRocketMQ(wire.DeleteACL, "subject=User:NAME", "")),
		change(`user.delete NAME tags="administrator"
permission.delete /:NAME configure="^a"; read=".*"; write=".*"
topic-permission.delete /:NAME exchange="amq.topic"; read="^r"; write=""`,
			byCLI("user delete NAME --yes"),
			byHTTP("DELETE /api/users/NAME", ""),
			byRocketMQ(wire.DeleteUser, "username=NAME", "")),
	},
	"queue": {
		change(`queue.create /:NAME arguments="api=[hidden], x-max-length=5, x-overflow=drop-head"; durable="true"; type="classic"`,
			byCLI("queue create NAME --type classic --argument x-max-length=5 --argument x-overflow=drop-head --argument api=S3CRET"),
			byHTTP("PUT /api/queues/%2F/NAME", `{"durable":true,`+queueArguments+`}`),
			byImport(`"queues":[{"name":"NAME","vhost":"/","durable":true,`+queueArguments+`}]`),
			byAMQP(func(ch *amqp091.Channel, name string) error {
				_, err := ch.QueueDeclare(name, true, false, false, false,
					amqp091.Table{"x-max-length": 5, "x-overflow": "drop-head", "api": "S3CRET"})
				return err
			})),
		change(`exchange.create /:NAME durable="true"; type="topic"`,
			byCLI("exchange create NAME --type topic"),
			byHTTP("PUT /api/exchanges/%2F/NAME", `{"type":"topic","durable":true}`),
			byImport(`"exchanges":[{"name":"NAME","vhost":"/","type":"topic","durable":true}]`),
			byAMQP(func(ch *amqp091.Channel, name string) error {
				return ch.ExchangeDeclare(name, "topic", true, false, false, false, nil)
			})),
		change(`binding.create /:NAME destination="NAME"; destination_type="queue"; routing_key="a.#"`,
			byCLI("exchange bind NAME NAME --key a.#"),
			byHTTP("POST /api/bindings/%2F/e/NAME/q/NAME", `{"routing_key":"a.#"}`),
			byImport(`"bindings":[{"source":"NAME","vhost":"/","destination":"NAME","destination_type":"queue","routing_key":"a.#"}]`),
			byAMQP(func(ch *amqp091.Channel, name string) error { return ch.QueueBind(name, "a.#", name, false, nil) })),
		change(`binding.delete /:NAME destination="NAME"; destination_type="queue"; routing_key="a.#"`,
			byCLI("exchange unbind NAME NAME --key a.#"),
			byHTTP("DELETE /api/bindings/%2F/e/NAME/q/NAME/a.%2523", ""),
			byAMQP(func(ch *amqp091.Channel, name string) error { return ch.QueueUnbind(name, "a.#", name, nil) })),
		change(`queue.purge /:NAME`,
			byCLI("queue purge NAME --yes"),
			byHTTP("POST "+trineAPI+"purge", `{"protocol":"amqp","name":"NAME"}`),
			byAMQP(func(ch *amqp091.Channel, name string) error { _, err := ch.QueuePurge(name, false); return err })),
		change(`queue.delete /:NAME`,
			byCLI("queue delete NAME --yes"),
			byHTTP("DELETE /api/queues/%2F/NAME", ""),
			byAMQP(func(ch *amqp091.Channel, name string) error {
				_, err := ch.QueueDelete(name, false, false, false)
				return err
			})),
		change(`exchange.delete /:NAME`,
			byCLI("exchange delete NAME --yes"),
			byHTTP("DELETE /api/exchanges/%2F/NAME", ""),
			byAMQP(func(ch *amqp091.Channel, name string) error { return ch.ExchangeDelete(name, false, false) })),
	},
	"policy": {
		change(`policy.set /:NAME apply-to="queues"; definition="max-length=9, overflow=reject-publish"; pattern="^none"; priority="0"`,
			byCLI("policy set NAME --pattern ^none --apply-to queues --definition max-length=9 --definition overflow=reject-publish"),
			byHTTP("PUT /api/policies/%2F/NAME", `{`+policyFields+`}`),
			byImport(`"policies":[{"name":"NAME","vhost":"/",`+policyFields+`}]`)),
		change(`parameter.set /:NAME `+shovelDetails,
			byCLI("shovel create NAME --src-uri "+shovelSource+" --src-queue from --dest-uri "+shovelDestination+" --dest-queue to"),
			byHTTP("PUT /api/parameters/shovel/%2F/NAME", `{`+shovelValue+`}`),
			byImport(`"parameters":[{"name":"NAME","vhost":"/","component":"shovel",`+shovelValue+`}]`)),
		change(`parameter.delete /:NAME `+shovelDetails,
			byCLI("shovel delete NAME --yes"),
			byHTTP("DELETE /api/shovels/vhost/%2F/NAME", "")),
		change(`vhost.set NAME created="true"; tags="a, b"
permission.set NAME:guest configure=".*"; read=".*"; write=".*"`,
			byHTTP("PUT /api/vhosts/NAME", `{"tags":"b,a"}`),
			byImport(`"vhosts":[{"name":"NAME","tags":["a","b"]}]`)),
		change(`vhost-limit.set NAME:max-queues value="3"`,
			byHTTP("PUT /api/vhost-limits/NAME/max-queues", `{"value":3}`),
			byImport(`"parameters":[{"name":"limits","vhost":"NAME","component":"vhost-limits","value":{"max-queues":3}}]`)),
	},
	"Kafka topic": {
		change(`topic.create NAME partitions="1"; protocol="kafka"; replication_factor="1"; settings="retention.ms=5000, segment.ms=9000"`,
			byCLI("topic create NAME --partitions 1 --replicas 1 --setting segment.ms=9000 --setting retention.ms=5000"),
			byHTTP("POST "+trineAPI+"topics", `{"name":"NAME","partitions":1,"copies":1,"settings":{"segment.ms":"9000","retention.ms":"5000"}}`),
			byKafka(func(name string) kmsg.Request {
				return &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1,
					ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.ms", Value: new("9000")},
						{Name: "retention.ms", Value: new("5000")}}}}}
			})),
		change(`topic.alter NAME protocol="kafka"; settings="delete segment.ms, retention.ms=7000"`,
			byCLI("topic alter NAME --setting retention.ms=7000 --setting segment.ms="),
			byHTTP("PATCH "+trineAPI+"topics?name=NAME", `{"settings":{"retention.ms":"7000","segment.ms":null}}`),
			byKafka(func(name string) kmsg.Request {
				return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
					ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
						{Name: "retention.ms", Value: new("7000")}, {Name: "segment.ms", Op: kmsg.IncrementalAlterConfigOpDelete}}}}}
			})),
		change(`topic.purge NAME protocol="kafka"`,
			byCLI("topic purge NAME --yes"),
			byHTTP("POST "+trineAPI+"purge", `{"protocol":"kafka","name":"NAME"}`)),
		change(`topic.alter NAME partitions="2"; protocol="kafka"`,
			byCLI("topic alter NAME --partitions 2"),
			byHTTP("PATCH "+trineAPI+"topics?name=NAME", `{"partitions":2}`),
			byKafka(func(name string) kmsg.Request {
				return &kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 2}}}
			})),
		change(`topic.delete NAME protocol="kafka"`,
			byCLI("topic delete NAME --yes"),
			byHTTP("DELETE "+trineAPI+"topics?name=NAME", ""),
			byKafka(func(name string) kmsg.Request {
				return &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}}
			})),
	},
	"RocketMQ topic": {
		change(`topic.create NAME brokers="broker-1"; permission="rw"; protocol="rocketmq"; read_queues="1"; write_queues="1"`,
			byHTTP("POST "+trineAPI+"rocketmq/topics", `{"name":"NAME","queues":1,"brokers":["broker-1"]}`),
			byRocketMQ(wire.CreateTopic, "topic=NAME readQueueNums=1 writeQueueNums=1 perm=6", "")),
		change(`topic.alter NAME brokers="broker-1"; permission="rw"; protocol="rocketmq"; read_queues="1"; `+
			`settings="reserve.time=24"; write_queues="1"`,
			byCLI("topic alter NAME --protocol rocketmq --setting reserve.time=24"),
			byHTTP("PATCH "+trineAPI+"rocketmq/topics?name=NAME", `{"settings":{"reserve.time":"24"}}`),
			byRocketMQ(wire.CreateTopic, "topic=NAME readQueueNums=1 writeQueueNums=1 perm=6 attributes=+reserve.time=24", "")),
		change(`group.create NAME protocol="rocketmq"; settings="retryMaxTimes=5"`,
			byCLI("group create NAME --protocol rocketmq --max-retries 5"),
			byHTTP("POST "+trineAPI+"rocketmq/groups", `{"name":"NAME","settings":{"retryMaxTimes":"5"}}`),
			byRocketMQ(wire.UpdateGroup, "", `{"groupName":"NAME","retryMaxTimes":5}`)),
		change(`group.alter NAME protocol="rocketmq"; settings="consumeEnable=false"`,
			byHTTP("PATCH "+trineAPI+"rocketmq/groups?name=NAME", `{"settings":{"consumeEnable":"false"}}`),
			byRocketMQ(wire.UpdateGroup, "", `{"groupName":"NAME","retryMaxTimes":5,"consumeEnable":false}`)),
		change(`group.reset-offsets NAME protocol="rocketmq"; time="1000"; to="time"; topic="NAME"`,
			byRocketMQ(wire.ResetOffsets, "group=NAME topic=NAME timestamp=1000 isForce=true", ""),
			byHTTP("POST "+trineAPI+"group/offsets", `{"protocol":"rocketmq","name":"NAME","topic":"NAME","to":"time","time":1000}`)),
		change(`group.delete NAME protocol="rocketmq"`,
			byCLI("group delete NAME --protocol rocketmq --yes"),
			byHTTP("DELETE "+trineAPI+"group?protocol=rocketmq&name=NAME", ""),
			byRocketMQ(wire.DeleteGroup, "groupName=NAME", "")),
		change(`topic.delete NAME protocol="rocketmq"`,
			byCLI("topic delete NAME --protocol rocketmq --yes"),
			byHTTP("DELETE "+trineAPI+"rocketmq/topics?name=NAME", ""),
			byRocketMQ(wire.DeleteTopic, "topic=NAME", "")),
		change(`broker.alter broker-1 protocol="rocketmq"; settings="fileReservedTime=48"`,
			byCLI("broker alter broker-1 --setting fileReservedTime=48"),
			byHTTP("PATCH "+trineAPI+"rocketmq/brokers?name=broker-1", `{"settings":{"fileReservedTime":"48"}}`),
			byRocketMQ(wire.UpdateBrokerConfig, "", "fileReservedTime=48\n")),
	},
}

const (
	payrollRule    = `effect="deny"; host="10.0.0.1"; operation="read"; pattern="prefix"; resource="pay"; resource_type="topic"`
	queueArguments = `"arguments":{"x-max-length":5,"x-overflow":"drop-head","api":"S3CRET"}`
	policyFields   = `"pattern":"^none","apply-to":"queues","definition":{"max-length":9,"overflow":"reject-publish"}`

	// Nothing listens on these ports of the test's first node.
	shovelSource      = "amqp://S3CRETuser:S3CRET@127.0.243.1:1/old"
	shovelDestination = "amqp://u:S3CRET%20x@127.0.243.1:2?heartbeat=5"
	shovelValue       = `"value":{"src-uri":"` + shovelSource + `","src-queue":"from","dest-uri":"` + shovelDestination + `","dest-queue":"to"}`
	shovelDetails     = `component="shovel"; dest-queue="to"; dest-uri="amqp://127.0.243.1:2"; src-queue="from"; src-uri="amqp://127.0.243.1:1/old"`
)

func scramUpsertion(salt string) func(string) kmsg.Request {
	return func(name string) kmsg.Request {
		return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: name,
			Mechanism: 1, Iterations: 4096, Salt: []byte("S3CRET" + salt), SaltedPassword: []byte("S3CRET" + strings.Repeat(salt, 26))}}}
	}
}

// recordText returns what a record says about a change.
func recordText(r audit.Record) string {
	name := r.Object.Name
	if r.Object.VHost != "" {
		name = r.Object.VHost + ":" + name
	}
	return strings.TrimSpace(r.Operation + " " + name + " " + r.DetailText())
}

// testChangesHaveEqualRecords makes each sequence of changes once for each interface, with an object of its own. A change
// that the interface does not offer is made in the first way.
func testChangesHaveEqualRecords(t *testing.T, n, _ *auditedNode) {
	clients := connectAdminClients(t, n)
	for _, sequence := range slices.Sorted(maps.Keys(auditedChanges)) {
		interfaces := map[string]bool{}
		for _, c := range auditedChanges[sequence] {
			for _, w := range c.ways {
				interfaces[w.name] = true
			}
		}
		for _, through := range slices.Sorted(maps.Keys(interfaces)) {
			name := strings.Fields(sequence)[0] + "-" + through
			for _, c := range auditedChanges[sequence] {
				w := c.ways[max(0, slices.IndexFunc(c.ways, func(w way) bool { return w.name == through }))]
				err := w.apply(clients, name)
				var got []string
				for _, r := range n.take() {
					encoded, _ := json.Marshal(r)
					if strings.Contains(string(encoded), "S3CRET") || r.User != "guest" || r.Outcome != audit.Success || r.Routine ||
						r.Protocol != w.protocol || !strings.HasPrefix(r.Address, "127.") || !strings.HasPrefix(r.Operation, r.Object.Kind+".") {
						t.Errorf("through %s: unexpected record %s", w.name, encoded)
					}
					if r.Operation != "definitions.import" {
						got = append(got, strings.ReplaceAll(recordText(r), name, "NAME"))
					}
				}
				if err != nil || !slices.Equal(got, c.want) {
					t.Errorf("through %s (error %v):\n got %s\nwant %s", w.name, err, strings.Join(got, "\n"), strings.Join(c.want, "\n"))
				}
			}
		}
	}
}
