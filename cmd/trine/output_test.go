package main

import (
	"net/url"
	"os/exec"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
)

// controlName clears the screen, sets the title, reverses the text and starts a line of its own.
const controlName = "a\x1b[2J\x1b]0;t\a\u009b2J\u202e\x7f\r\nforged"

// command runs trine against the node and returns everything that it printed.
func (p *prey) command(args ...string) (string, error) {
	cmd := exec.Command("trine", args...)
	cmd.Env = append(cmd.Environ(), "TRINE_HTTP="+p.at["http"])
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// remoteCommands returns the runnable commands that ask a node.
func remoteCommands(cmd *cobra.Command) (all []*cobra.Command) {
	if cmd.Runnable() && cmd.Flag("http") != nil && cmd.Flag("user") != nil {
		all = append(all, cmd)
	}
	for _, sub := range cmd.Commands() {
		all = append(all, remoteCommands(sub)...)
	}
	return all
}

// connectWithControlNames leaves an AMQP consumer, a member of a Kafka group, and a refused login.
func connectWithControlNames(t *testing.T, p *prey, queue string) {
	t.Helper()
	const name = controlName
	if _, err := amqp091.Dial("amqp://" + url.UserPassword(name, "wrong").String() + "@" + p.at["amqp"]); err == nil {
		t.Fatal("a wrong password was accepted")
	}
	c, err := amqp091.DialConfig("amqp://guest:guest@"+p.at["amqp"], amqp091.Config{Vhost: name,
		Properties: amqp091.Table{"connection_name": name, "product": name, "version": name}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	ch, err := c.Channel()
	if err == nil {
		_, err = ch.Consume(queue, name, false, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	k := kafkaClient(t, p, kgo.ClientID(name), kgo.ConsumerGroup(name), kgo.ConsumeTopics("clicks"))
	if err := k.ProduceSync(t.Context(), &kgo.Record{Key: []byte(name), Value: []byte(name)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := k.CommitRecords(t.Context(), k.PollFetches(t.Context()).Records()...); err != nil {
		t.Fatal(err)
	}
}

// kafkaClient returns a client that writes to the topic clicks, which it creates.
func kafkaClient(t *testing.T, p *prey, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	k, err := kgo.NewClient(append(opts, kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic("clicks"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k
}
