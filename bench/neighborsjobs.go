package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"golang.org/x/sync/errgroup"
)

// The offered loads of the jobs. Rates are per second.
const (
	stormRate       = 5000
	stormConnecting = 1000 // clients at a time
	tlsRate         = 200
	passwordRate    = 100
	loginBursts     = 2 // the logins of a second arrive in this many groups

	largeBytes = 60 << 20
	largeRate  = 0.5

	mediumBytes = 15_000_000 // within RabbitMQ's default limit
	mediumRate  = 2

	listedQueues = 5000
	listRate     = 0.5

	statusStreams = 100_000
	statusRate    = 0.4

	kafkaSASLPort = "9095"
)

// neighborJob is heavy work beside which bench/run neighbors measures latency. Its clients connect to node 1.
type neighborJob struct {
	name, peer, what string // peer is empty if neither RabbitMQ nor Kafka can run the job
	setup            jobSetup
	bucket           bool // the nodes have tiered storage
	scheduled        bool // the setup has chosen when the job begins, so there is no time for the cluster to settle
	restartsPeer     bool // starting a new peer is faster than cleaning up
}

// jobSetup prepares a job, and returns its work. Either the work or jobRun.verify fails unless the job took effect.
type jobSetup func(ctx context.Context, r *jobRun) (work func(context.Context) error, err error)

var neighborJobs = []*neighborJob{
	{name: "tls-amqp", peer: "rabbitmq", what: "200 TLS logins per second, in groups of 100", setup: tlsLogins(amqpTLSLogin)},
	{name: "tls-kafka", peer: "kafka", what: "200 TLS connections per second, in groups of 100", setup: tlsLogins(kafkaTLSLogin)},
	{name: "password-amqp", peer: "rabbitmq", what: "100 users log in per second, in groups of 50", setup: passwordLogins(amqpLogin)},
	{name: "password-kafka", peer: "kafka", what: "the same with SASL/PLAIN", setup: passwordLogins(kafkaLogin)},
	{name: "replay-amqp", peer: "rabbitmq", what: "consume a classic queue from the disk at 50 MiB/s", setup: replayQueue},
	{name: "replay-kafka", peer: "kafka", what: "consume a partition from the disk at 100 MiB/s", setup: replayTopic},
	{name: "replay-bucket", what: "consume a partition from the bucket at 50 MiB/s", setup: replayBucket, bucket: true},
	{name: "large-amqp", peer: "rabbitmq", what: "a message of 60 MiB through a quorum queue every 2 s",
		setup: largeMessages(largeBytes, largeRate)},
	{name: "medium-amqp", peer: "rabbitmq", what: "two messages of 15 MB per second through a quorum queue",
		setup: largeMessages(mediumBytes, mediumRate)},
	{name: "large-kafka", peer: "kafka", what: "a record of 60 MiB through three replicas every 2 s", setup: largeRecords},
	{name: "purge", peer: "rabbitmq", what: "purge a million messages from a quorum queue", setup: purgeBacklog},
	{name: "expiry", peer: "rabbitmq", what: "a million messages of a quorum queue expire at once", setup: expireBacklog, scheduled: true},
	{name: "compaction", peer: "kafka", what: "compact two million records with 200,000 keys", setup: compactTopic},
	{name: "backup", what: "back up a partition at the default rate of 50 MB/s", setup: backUpTopic},
	{name: "catchup", peer: "kafka", what: "add a replica of a partition of 256 MiB on node 3", setup: addReplica},
	{name: "storm", peer: "rabbitmq", what: "15,000 MQTT clients reconnect and subscribe, 5,000 per second", setup: reconnectStorm,
		restartsPeer: true},
	{name: "import", peer: "rabbitmq", what: "import 2,000 exchanges, 4,000 classic queues and 4,000 bindings", setup: importDefinitions,
		restartsPeer: true},
	{name: "fanout", peer: "rabbitmq", what: "one message per second to 10,000 classic queues", setup: fanOut, restartsPeer: true},
	{name: "list", peer: "rabbitmq", what: "list 5,000 classic queues with their counts every 2 s", setup: listQueues, restartsPeer: true},
	{name: "flood-amqp", what: "a tenant tries to exceed its limits on connections, bytes and queues", setup: flooding(floodAMQP)},
	{name: "flood-mqtt", what: "the same with MQTT", setup: flooding(floodMQTT)},
	{name: "flood-kafka", what: "the same with Kafka", setup: flooding(floodKafka)},
	{name: "flood-rocketmq", what: "the same with RocketMQ", setup: flooding(floodRocketMQ)},
	{name: "status", what: "status and metrics with 50,000 quorum queues and 50,000 partitions", setup: requestStatus},
}

// rowName returns the name of the job's outcomes on one broker.
func (j *neighborJob) rowName(trine bool) string { return "neighbors/" + j.name + "/" + side(trine) }

// chooseNeighborJobs returns the jobs whose names start with one of the prefixes, or all.
func chooseNeighborJobs(prefixes []string) ([]*neighborJob, error) {
	for _, prefix := range prefixes {
		if !slices.ContainsFunc(neighborJobs, func(j *neighborJob) bool { return strings.HasPrefix(j.name, prefix) }) {
			var list strings.Builder
			for _, j := range neighborJobs {
				fmt.Fprintf(&list, "\n  %-15s %s", j.name, j.what)
			}
			return nil, fmt.Errorf("unknown job %q; the jobs are:%s", prefix, &list)
		}
	}
	return slices.DeleteFunc(slices.Clone(neighborJobs), func(j *neighborJob) bool {
		return len(prefixes) > 0 && !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(j.name, p) })
	}), nil
}

// offer calls do for the numbers below n at a rate per second, in groups of the given size. A call does not wait for
// earlier ones unless limit of them are running.
func offer(ctx context.Context, n int, rate float64, group, limit int, do func(ctx context.Context, i int) error) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	at := clockOf(rate)
	for i := 0; i < n && at.await(running, int64(i-i%group)); i++ {
		g.Go(func() error { return do(running, i) })
	}
	return errors.Join(g.Wait(), ctx.Err())
}

// unpaced is a rate for setups, at which offer does not wait.
const unpaced = 1e9

// manage sends a request to the management API of node 1.
func (c *cluster) manage(ctx context.Context, method, path string, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+withPort(c.amqp[0], "15672")+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.SetBasicAuth("guest", "guest")
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s: %.300s", method, path, response.Status, text)
	}
	return err
}

// object is a JSON object.
type object = map[string]any

func (r *jobRun) manageJSON(ctx context.Context, method, path string, body object) error {
	b, _ := json.Marshal(body) // never fails
	return r.manage(ctx, method, path, b)
}

func reconnectStorm(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	clients := make([]*mqttClient, idleClients)
	connect := func(ctx context.Context, i int) (err error) {
		if clients[i] != nil {
			clients[i].Close()
		}
		if clients[i], err = dialMQTT(ctx, r.mqtt[0], fmt.Sprint("device-", i), true); err != nil {
			return err
		}
		return clients[i].subscribe(fmt.Sprintf("devices/%d/commands", i), 0)
	}
	r.cleanup(func() { clear(clients) }) // keeps the garbage collector from closing the connections
	return func(ctx context.Context) error {
		return offer(ctx, idleClients, stormRate, 1, stormConnecting, connect)
	}, offer(ctx, idleClients, unpaced, 1, idleConnecting, connect)
}

// tlsLogins returns a job with full handshakes: the clients resume no sessions.
func tlsLogins(login func(context.Context, *jobRun, *tls.Config) error) jobSetup {
	return func(_ context.Context, r *jobRun) (func(context.Context) error, error) {
		certificate, err := os.ReadFile(r.keyFile())
		config := clientTLSConfig(certificate)
		return func(ctx context.Context) error {
			return offer(ctx, r.count(tlsRate), tlsRate, tlsRate/loginBursts, tlsRate, func(ctx context.Context, _ int) error {
				return login(ctx, r, config)
			})
		}, err
	}
}

func amqpTLSLogin(_ context.Context, r *jobRun, config *tls.Config) error {
	conn, err := amqp.DialTLS("amqps://guest:guest@"+withPort(r.amqp[0], amqpTLSPort)+"/", config)
	if err != nil {
		return err
	}
	return conn.Close()
}

func kafkaTLSLogin(ctx context.Context, r *jobRun, config *tls.Config) error {
	return pingKafka(ctx, kgo.SeedBrokers(withPort(r.kafka[0], kafkaTLSPort)), kgo.DialTLSConfig(config))
}

func pingKafka(ctx context.Context, opts ...kgo.Opt) error {
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(ctx)
}

// loginName returns the name of the ith user, which is also its password.
func loginName(i int) string { return fmt.Sprint("neighbor", i) }

// passwordLogins returns a job in which each user logs in once, because a broker may cache a password that it has verified.
func passwordLogins(login func(ctx context.Context, r *jobRun, name string) error) jobSetup {
	return func(ctx context.Context, r *jobRun) (_ func(context.Context) error, err error) {
		users := r.count(passwordRate)
		if r.trine || r.row.peer == "rabbitmq" { // Kafka's users are in its settings
			err = offer(ctx, users, unpaced, 1, 8, func(ctx context.Context, i int) error {
				name := loginName(i)
				return errors.Join(r.manageJSON(ctx, http.MethodPut, "/api/users/"+name, object{"password": name, "tags": ""}),
					r.manageJSON(ctx, http.MethodPut, "/api/permissions/%2F/"+name, object{"configure": "", "write": "", "read": ".*"}))
			})
		}
		return func(ctx context.Context) error {
			return offer(ctx, users, passwordRate, passwordRate/loginBursts, passwordRate, func(ctx context.Context, i int) error {
				return login(ctx, r, loginName(i))
			})
		}, err
	}
}

func amqpLogin(_ context.Context, r *jobRun, name string) error {
	conn, err := amqp.Dial(fmt.Sprintf("amqp://%s:%[1]s@%s/", name, r.amqp[0]))
	if err != nil {
		return err
	}
	return conn.Close()
}

func kafkaLogin(ctx context.Context, r *jobRun, name string) error {
	address := r.kafka[0]
	if !r.trine {
		address = withPort(address, kafkaSASLPort)
	}
	return pingKafka(ctx, kgo.SeedBrokers(address), kgo.SASL(saslplain.Auth{User: name, Pass: name}.AsMechanism()))
}

// kafkaLoginSettings returns the settings that give Kafka a SASL listener beside that for TLS, and the users of
// passwordLogins.
func kafkaLoginSettings(span time.Duration) []string {
	var users strings.Builder
	for i := range (&jobRun{span: span}).count(passwordRate) {
		fmt.Fprintf(&users, ` user_%s="%[1]s"`, loginName(i))
	}
	return []string{
		kafkaTLSListeners + ",SASL_PLAINTEXT://127.0.0.@N:" + kafkaSASLPort,
		kafkaTLSProtocols + ",SASL_PLAINTEXT:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required" +
			users.String() + ";",
	}
}

// requestStatus runs trine status and scrapes two pages of metrics every 15 s, while a console refreshes its overview every 5 s.
func requestStatus(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	if err := r.makeStreams(ctx, "mixed", 0, statusStreams, true); err != nil {
		return nil, err
	}
	at := trineHost(0) + ":15672"
	r.verify = func(ctx context.Context) error {
		m, err := metricsOf(ctx, trineHost(0))
		if err == nil && m["trine_streams"] < statusStreams {
			err = fmt.Errorf("the metrics report %.0f streams, expected at least %d", m["trine_streams"], statusStreams)
		}
		return err
	}
	const overview = "/api/trine/v1/overview"
	paths := []string{"", overview, "/metrics", overview, "/metrics/streams", overview}
	return func(ctx context.Context) error {
		return offer(ctx, max(r.count(statusRate), len(paths)), statusRate, 1, 1, func(ctx context.Context, i int) error {
			if path := paths[i%len(paths)]; path != "" {
				return fetchInto(ctx, "http://"+at+path, io.Discard)
			}
			_, err := r.command(ctx, "status")
			return err
		})
	}, r.awaitLed(ctx, statusStreams, 0, nil)
}

func listQueues(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
	url := "http://" + withPort(r.amqp[0], "15672") + "/api/queues"
	r.verify = func(ctx context.Context) error {
		var list bytes.Buffer
		err := fetchInto(ctx, url, &list)
		if n := bytes.Count(list.Bytes(), []byte(`"messages_ready":`)); err == nil && n < listedQueues {
			err = fmt.Errorf("the list has the counts of %d queues, expected at least %d", n, listedQueues)
		}
		return err
	}
	return func(ctx context.Context) error {
		return offer(ctx, r.count(listRate), listRate, 1, 1, func(ctx context.Context, _ int) error { return fetchInto(ctx, url, io.Discard) })
	}, r.makeQueues(ctx, "classic", 0, listedQueues, true)
}
