//go:build full

package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/tests/support/nodes"
)

// application is a client of the client credentials grant at any provider. Without a scope in the request, its tokens
// must allow configuring, reading and writing in the default virtual host.
type application struct {
	tokenURL, clientID, secret string
	username                   string        // that Trine finds in its tokens
	validity                   time.Duration // of its tokens, including the cluster's clock skew
}

func (a application) fetchToken() (string, error) {
	response, err := http.PostForm(a.tokenURL,
		url.Values{"grant_type": {"client_credentials"}, "client_id": {a.clientID}, "client_secret": {a.secret}})
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var answer struct {
		AccessToken string `json:"access_token"`
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || answer.AccessToken == "" {
		return "", fmt.Errorf("fetch token: %s, %v", response.Status, err)
	}
	return answer.AccessToken, nil
}

// progress returns how many messages a running client has sent and received, or why it has stopped.
type progress func() (roundTrips int, err error)

// keepClientsRunning starts six clients and calls rotateKeys once all of them work. They must continue until all
// earlier tokens have expired, and no node may refuse a token or close a connection because of one.
func keepClientsRunning(t *testing.T, c *nodes.Cluster, app application, rotateKeys func()) {
	createTopics(t, c, app.username, "java", "librdkafka", "franz-go", "sarama")
	// Kafka's tools bring the JSON and JWT libraries that both Java clients need for OAuth.
	java := []string{"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-cp", nodes.Installed("java/tools/lib/*") + ":" + nodes.Installed("java/lib/*")}
	python := []string{nodes.Installed("venv/bin/python")}
	clients := map[string]progress{
		"Java AMQP":  startProgram(t, java, "AmqpClient.java", c.Hosts[0], app, "java"),
		"pika":       startProgram(t, python, "pika_client.py", c.Hosts[1], app, "pika"),
		"Java Kafka": startProgram(t, java, "KafkaClient.java", c.Hosts[2], app, "java"),
		"librdkafka": startProgram(t, python, "librdkafka_client.py", c.Hosts[0], app, "librdkafka"),
		"franz-go":   startLoop(t, franzRoundTrip(t, c, app)),
		"sarama":     startLoop(t, saramaRoundTrip(t, c, app)),
	}
	awaitProgress(t, clients)
	rotateKeys()
	time.Sleep(app.validity + time.Second)
	awaitProgress(t, clients)

	// Kafka clients reconnect silently, so only the logs show whether they reauthenticated in time.
	for line := range strings.Lines(logs(t, c)) {
		if strings.Contains(line, "token refused") || strings.Contains(line, "login refused") || strings.Contains(line, "expired") {
			t.Errorf("unexpected log entry: %s", line)
		}
	}
}

// awaitProgress waits until each client has completed another round trip.
func awaitProgress(t *testing.T, clients map[string]progress) {
	t.Helper()
	for name, progress := range clients {
		before, _ := progress()
		eventually(t, func() error {
			n, err := progress()
			if err != nil {
				t.Fatalf("%s stopped after %d round trips: %v", name, n, err)
			}
			if n == before {
				return fmt.Errorf("%s is stuck after %d round trips", name, n)
			}
			return nil
		})
	}
}

// createTopics creates topics, and lets a user use them and the groups with the same names.
func createTopics(t *testing.T, c *nodes.Cluster, user string, topics ...string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Hosts[0]+":9092"), kgo.SASL(plain.Auth{User: "guest", Pass: "guest"}.AsMechanism()))
	check(t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	_, err = admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:"+user).Topics(topics...).Groups(topics...).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead, kadm.OpWrite))
	check(t, err)
	created, err := admin.CreateTopics(t.Context(), 1, -1, nil, topics...)
	check(t, errors.Join(err, created.Error()))
}

func startProgram(t *testing.T, command []string, file, host string, app application, queue string) progress {
	args := append(command[1:len(command):len(command)], filepath.Join("clients", file), host, app.tokenURL, app.clientID, app.secret, queue)
	p, err := nodes.StartOther(filepath.Join(t.TempDir(), "log"), command[0], args...)
	check(t, err)
	t.Cleanup(func() {
		p.Signal(syscall.SIGKILL)
		p.Wait(context.Background())
	})
	return func() (int, error) {
		exited, output := p.PID() == 0, p.Output()
		n := strings.Count(output, "round trip\n")
		if exited {
			return n, errors.New(strings.ReplaceAll(output, "round trip\n", ""))
		}
		return n, nil
	}
}

// startLoop repeats a round trip until it fails or the test ends.
func startLoop(t *testing.T, roundTrip func() error) progress {
	var count atomic.Int64
	var failure atomic.Pointer[error]
	var running sync.WaitGroup
	running.Go(func() {
		for t.Context().Err() == nil {
			if err := roundTrip(); err != nil {
				failure.Store(&err)
				return
			}
			count.Add(1)
			time.Sleep(200 * time.Millisecond)
		}
	})
	t.Cleanup(running.Wait)
	return func() (int, error) {
		if err := failure.Load(); err != nil {
			return int(count.Load()), *err
		}
		return int(count.Load()), nil
	}
}

func franzClient(t *testing.T, host string, token func() (string, error), options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(host+":9092"),
		kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			text, err := token()
			return oauth.Auth{Token: text}, err
		})))...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

func franzRoundTrip(t *testing.T, c *nodes.Cluster, app application) func() error {
	client := franzClient(t, c.Hosts[1], app.fetchToken, kgo.DefaultProduceTopic("franz-go"), kgo.ConsumeTopics("franz-go"))
	return func() error {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("message")).FirstErr(); err != nil {
			return err
		}
		return client.PollFetches(t.Context()).Err()
	}
}

// tokenProvider is a sarama.AccessTokenProvider.
type tokenProvider func() (string, error)

func (p tokenProvider) Token() (*sarama.AccessToken, error) {
	text, err := p()
	return &sarama.AccessToken{Token: text}, err
}

func saramaConfig(token tokenProvider) *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.V3_6_0_0
	config.Net.SASL.Enable, config.Net.SASL.Mechanism, config.Net.SASL.TokenProvider = true, sarama.SASLTypeOAuth, token
	config.Producer.Return.Successes, config.Consumer.Return.Errors = true, true
	return config
}

func saramaRoundTrip(t *testing.T, c *nodes.Cluster, app application) func() error {
	brokers, config := []string{c.Hosts[0] + ":9092"}, saramaConfig(app.fetchToken)
	producer, err := sarama.NewSyncProducer(brokers, config)
	check(t, err)
	t.Cleanup(func() { _ = producer.Close() })
	consumer, err := sarama.NewConsumer(brokers, config)
	check(t, err)
	t.Cleanup(func() { _ = consumer.Close() })
	partition, err := consumer.ConsumePartition("sarama", 0, sarama.OffsetOldest)
	check(t, err)
	t.Cleanup(func() { _ = partition.Close() })
	return func() error {
		if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "sarama", Value: sarama.StringEncoder("message")}); err != nil {
			return err
		}
		select {
		case <-partition.Messages():
			return nil
		case err := <-partition.Errors():
			return err
		case <-t.Context().Done():
			return nil
		}
	}
}
