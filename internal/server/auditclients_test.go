package server

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/cli/access"
	"trine/internal/cli/brokers"
	"trine/internal/cli/clients"
	"trine/internal/cli/groups"
	"trine/internal/cli/queues"
	"trine/internal/cli/shovels"
	"trine/internal/cli/topics"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
)

// adminClients are connected to one node as guest.
type adminClients struct {
	ctx   context.Context
	node  *auditedNode
	amqp  *amqp091.Channel
	kafka *kgo.Broker
}

func connectAdminClients(t *testing.T, n *auditedNode) *adminClients {
	conn, err := amqp091.Dial("amqp://guest:guest@" + n.host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	kafka, err := kgo.NewClient(kgo.SeedBrokers(n.host+":9092"), kgo.SASL(plain.Auth{User: "guest", Pass: "guest"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	return &adminClients{t.Context(), n, ch, kafka.SeedBrokers()[0]}
}

func (c *adminClients) callRocketMQ(code int, header rocketclient.Fields, body string) (rocketclient.Response, error) {
	header["AccessKey"] = "guest"
	signature := hmac.New(sha1.New, []byte("guest"))
	for _, key := range slices.Sorted(maps.Keys(header)) {
		signature.Write([]byte(header[key]))
	}
	signature.Write([]byte(body))
	header["Signature"] = base64.StdEncoding.EncodeToString(signature.Sum(nil))
	return rocketclient.Call(c.ctx, c.node.host+":10911", code, header, body)
}

// command runs trine as guest, and returns its standard output.
func (n *auditedNode) command(line string) (string, error) {
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(access.User(), access.ACL(), access.Policy(), queues.Queue(), queues.Exchange(), shovels.Shovel(), topics.Topic(),
		groups.Group(), brokers.Broker(), clients.Audit())
	var out strings.Builder
	root.SetOut(&out)
	root.SetErr(io.Discard)
	root.SetArgs(append(strings.Fields(line), "--http", n.host+":15672", "--user", "guest:guest"))
	err := root.Execute()
	return out.String(), err
}

// way makes a change through one interface. In its texts, NAME stands for the name of the object.
type way struct {
	name     string // of the interface
	protocol string // in its records
	apply    func(c *adminClients, name string) error
}

func byCLI(line string) way {
	return way{"cli", "http", func(c *adminClients, name string) error {
		_, err := c.node.command(strings.ReplaceAll(line, "NAME", name))
		return err
	}}
}

func byHTTP(request, body string) way {
	return way{"api", "http", func(c *adminClients, name string) error {
		method, path, _ := strings.Cut(strings.ReplaceAll(request, "NAME", name), " ")
		if w := c.node.request("guest", method, path, strings.ReplaceAll(body, "NAME", name)); w.Code >= 300 {
			return fmt.Errorf("status %d: %s", w.Code, w.Body)
		}
		return nil
	}}
}

func byImport(sections string) way {
	return way{"import", "http", byHTTP("POST /api/definitions", "{"+sections+"}").apply}
}

func byAMQP(call func(*amqp091.Channel, string) error) way {
	return way{"amqp", "amqp", func(c *adminClients, name string) error { return call(c.amqp, name) }}
}

// byKafka leaves it to the record to show an error in the response.
func byKafka(request func(name string) kmsg.Request) way {
	return way{"kafka", "kafka", func(c *adminClients, name string) error {
		_, err := c.kafka.Request(c.ctx, request(name))
		return err
	}}
}

func byRocketMQ(code int, fields, body string) way {
	return way{"rocketmq", "rocketmq", func(c *adminClients, name string) error {
		header := rocketclient.Fields{}
		for field := range strings.FieldsSeq(strings.ReplaceAll(fields, "NAME", name)) {
			key, value, _ := strings.Cut(field, "=")
			header[key] = value
		}
		response, err := c.callRocketMQ(code, header, strings.ReplaceAll(body, "NAME", name))
		if err == nil && response.Code != wire.Success {
			err = fmt.Errorf("response code %d", response.Code)
		}
		return err
	}}
}
