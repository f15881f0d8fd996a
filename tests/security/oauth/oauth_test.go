//go:build full

package oauth

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const (
	tokenLifetime = 8 * time.Second
	clockSkew     = 5 * time.Second // the time that a stalled client has to renew its token
)

var allScopes = []string{"rabbitmq.configure:*/*", "rabbitmq.read:*/*", "rabbitmq.write:*/*"}

var (
	check      = nodes.Check
	eventually = nodes.Poller{Timeout: 2 * time.Minute, Interval: 100 * time.Millisecond}.Eventually
)

// startCluster starts three nodes that accept the tokens of an issuer. They inherit other settings from the environment.
func startCluster(t *testing.T, issuer, audience string) *nodes.Cluster {
	t.Setenv("TRINE_OAUTH_ISSUER", issuer)
	t.Setenv("TRINE_OAUTH_RESOURCE_SERVER_ID", audience)
	t.Setenv("TRINE_OAUTH_CLOCK_SKEW", clockSkew.String())
	c, err := nodes.Dev(t.TempDir(), 3)
	check(t, err)
	t.Cleanup(func() {
		if c.Stop(); t.Failed() {
			t.Log(c.Complaints())
		}
	})
	return c
}

func logs(t *testing.T, c *nodes.Cluster) string {
	var all []byte
	for i := range c.Hosts {
		text, err := os.ReadFile(c.Node(i+1) + ".log")
		check(t, err)
		all = append(all, text...)
	}
	return string(all)
}

func amqpLogin(host, token string) error {
	connection, err := amqp091.DialConfig("amqp://"+host, amqp091.Config{SASL: []amqp091.Authentication{&amqp091.PlainAuth{Password: token}}})
	if err != nil {
		return err
	}
	return connection.Close()
}

func kafkaLogin(t *testing.T, host, token string) error {
	return franzClient(t, host, func() (string, error) { return token, nil }, kgo.RequestRetries(0)).Ping(t.Context())
}

func saramaLogin(host, token string) error {
	config := saramaConfig(func() (string, error) { return token, nil })
	config.Metadata.Retry.Max = 0
	client, err := sarama.NewClient([]string{host + ":9092"}, config)
	if err != nil {
		return err
	}
	return client.Close()
}

func TestTokensOfRealProvider(t *testing.T) {
	p := provider.Start(t)
	p.SetClient("app", provider.Identity{Scopes: allScopes, Lifetime: tokenLifetime})
	p.SetClient("lasting", provider.Identity{Scopes: allScopes})
	p.SetClient("stranger", provider.Identity{Scopes: allScopes, Audience: "billing"})
	c := startCluster(t, p.Issuer, provider.Audience)

	t.Run("clients keep running across expiry and key rotation", func(t *testing.T) {
		keepClientsRunning(t, c, application{p.TokenURL, "app", provider.Secret, "app", tokenLifetime + clockSkew}, p.Rotate)
	})
	t.Run("invalid tokens are refused with a logged reason", func(t *testing.T) { testRefusals(t, c, p) })
	t.Run("a token does not own a local user's connections", func(t *testing.T) { testOwnership(t, c, p) })
	t.Run("a withdrawn key stops working", func(t *testing.T) {
		old := p.Token("lasting")
		check(t, amqpLogin(c.Hosts[0], old))
		p.Rotate()
		p.WithdrawOldKeys()
		check(t, amqpLogin(c.Hosts[0], p.Token("lasting")))
		if amqpLogin(c.Hosts[0], old) == nil {
			t.Error("a token of the withdrawn key was accepted")
		}
	})
	t.Run("an outage does not affect valid tokens", func(t *testing.T) { testOutage(t, c, p) })
}

func testRefusals(t *testing.T, c *nodes.Cluster, p *provider.Provider) {
	sign := func(claim string, value any) string {
		return p.Sign(map[string]any{"sub": "app", "scope": allScopes, claim: value})
	}
	valid := sign("note", "valid")
	check(t, errors.Join(amqpLogin(c.Hosts[0], valid), kafkaLogin(t, c.Hosts[0], valid), saramaLogin(c.Hosts[0], valid)))
	tokens := map[string]string{
		"token expired at":    sign("exp", time.Now().Add(-time.Minute).Unix()),
		"token is not signed": base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(valid, ".")[1] + ".",
		"token is too large":  sign("padding", strings.Repeat("x", 50_000)),
		"token issuer is":     sign("iss", p.Issuer+"/other"),
		"token audience is":   p.Token("stranger"),
	}
	var logins sync.WaitGroup
	for reason, token := range tokens {
		logins.Go(func() {
			if amqpLogin(c.Hosts[0], token) == nil || kafkaLogin(t, c.Hosts[1], token) == nil || saramaLogin(c.Hosts[2], token) == nil {
				t.Errorf("a client logged in although the %s", reason)
			}
		})
	}
	logins.Wait()

	events, err := nodes.Trine("events", "--http", c.Hosts[0]+":15672")
	check(t, err)
	log := logs(t, c)
	for reason, token := range tokens {
		if n := strings.Count(log, `reason="`+reason); n < 3 {
			t.Errorf("the logs have %q %d times, want once for each client", reason, n)
		}
		if n := strings.Count(events, reason); n != 3 {
			t.Errorf("the events have %q %d times, want once for each client:\n%s", reason, n, events)
		}
		if claims := strings.Split(token, ".")[1]; strings.Contains(log+events, claims[:40]) {
			t.Errorf("the logs or events contain the token for which the %s", reason)
		}
	}

	// These frames are refused by their size, before the token is read.
	huge := sign("padding", strings.Repeat("x", 1<<20))
	if amqpLogin(c.Hosts[0], huge) == nil || kafkaLogin(t, c.Hosts[0], huge) == nil {
		t.Error("a client logged in with a token of more than a megabyte")
	}
	for _, reason := range []string{"frame_too_large", "is outside the allowed range"} {
		if !strings.Contains(logs(t, c), reason) {
			t.Errorf("the logs do not contain %q", reason)
		}
	}
}

func testOutage(t *testing.T, c *nodes.Cluster, p *provider.Provider) {
	token := p.Token("lasting")
	logInEverywhere := func() {
		t.Helper()
		for _, host := range c.Hosts {
			check(t, errors.Join(amqpLogin(host, token), kafkaLogin(t, host, token)))
		}
	}
	expectDoctor := func(node int, text string) {
		t.Helper()
		eventually(t, func() error {
			host := c.Hosts[node-1]
			report, _ := nodes.Trine("doctor", "--all", "--node", strconv.Itoa(node), "--data", c.Node(node),
				"--listen", host+":7400", "--http", host+":15672") // the exit code also depends on the machine
			if !strings.Contains(report, text) {
				return fmt.Errorf("the doctor does not report %q:\n%s", text, report)
			}
			return nil
		})
	}
	logInEverywhere()
	expectDoctor(1, "the key set of "+p.Issuer+" (1 signing key) is ")

	p.SetOutage(provider.Unavailable)
	p.Rotate()
	ofNewKey := p.Sign(map[string]any{"sub": "app", "scope": allScopes})
	if amqpLogin(c.Hosts[0], ofNewKey) == nil {
		t.Error("a token was accepted although its key could not be fetched")
	}
	expectDoctor(1, "old and cannot be refreshed")
	logInEverywhere()
	p.SetOutage(provider.Hanging)
	logInEverywhere()

	p.SetOutage(provider.Unavailable)
	c.Do(t, "stop", 3)
	c.Do(t, "start", 3)
	expectDoctor(3, "has no key set")
	p.SetOutage(provider.Available)
	for _, host := range c.Hosts {
		eventually(t, func() error { return errors.Join(amqpLogin(host, ofNewKey), amqpLogin(host, token)) })
	}
}
