package kafka

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/settings"
)

// realKafka takes the place of Trine, and its answers that of those in testdata:
//
//	go test ./internal/protocol/kafka -run AsInKafka -real 127.0.0.1:9092
var realKafka = flag.String("real", "", "record what this broker, the only one of a real Kafka, answers")

const settingsAsked = "testdata/settings.txt"

// TestSettingsAreAsInKafka asks what stands behind > in testdata; the lines below are what Kafka 4.1.0
// answered, where a line behind ! is what Trine answers in place of the one above it, for the reason
// behind #.
func TestSettingsAreAsInKafka(t *testing.T) {
	addr := *realKafka
	if addr == "" {
		addr = serve(t, Config{AutoCreate: true, Listeners: "PLAINTEXT://127.0.0.1:9092", Groups: group.Config{InitialDelay: 3 * core.Second},
			Balance: settings.Balance{After: 300 * core.Second}, OffsetsPartitions: 50, TxnPartitions: 50}).addr
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	q := &settingsAsker{t: t, cl: cl, topic: "settings-" + strconv.FormatInt(time.Now().UnixNano(), 36)}
	q.begin()
	file, err := os.ReadFile(settingsAsked)
	if err != nil {
		t.Fatal(err)
	}
	var recorded strings.Builder
	for part := range strings.SplitSeq(strings.TrimPrefix(string(file), "> "), "\n> ") {
		lines := strings.Split(strings.TrimRight(part, "\n"), "\n")
		got := q.ask(lines[0])
		fmt.Fprintf(&recorded, "> %s\n", strings.Join(append(lines[:1:1], got...), "\n"))
		var want []string
		for _, line := range lines[1:] {
			ours, other := strings.CutPrefix(line, "! ")
			if other {
				want = want[:len(want)-1]
			}
			if !strings.HasPrefix(line, "# ") {
				want = append(want, ours)
			}
		}
		if *realKafka == "" && !slices.Equal(got, want) {
			t.Errorf("%s\nis answered\n\t%s\nand not\n\t%s", lines[0], strings.Join(got, "\n\t"),
				strings.Join(want, "\n\t"))
		}
	}
	if *realKafka != "" {
		if err := os.WriteFile(settingsAsked, []byte(recorded.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

var unknownToKafka41 = regexp.MustCompile(`^trine\.|remote\.copy\.lag\.|^group\.share\.(min|max)\.(delivery|partition)\.`)

type settingsAsker struct {
	t     *testing.T
	cl    *kgo.Client
	topic string
	id    int32
}

// begin makes the topic that is asked about.
func (q *settingsAsker) begin() {
	c := kmsg.NewPtrCreateTopicsRequest()
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = q.topic, 1, 1
	c.Topics = append(c.Topics, one)
	a, err := c.RequestWith(within(q.t), q.cl)
	if err != nil || a.Topics[0].ErrorCode != 0 {
		q.t.Fatal(err, a)
	}
	if *realKafka == "" { // as a new cluster of Kafka is told by itself
		tell(q.t, kadm.NewClient(q.cl), settings.MinInSync, "2")
	}
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(within(q.t), q.cl)
	if err != nil {
		q.t.Fatal(err)
	}
	q.id = m.Brokers[0].NodeID
}

func (q *settingsAsker) resource(who string) (kmsg.ConfigResourceType, string) {
	switch who {
	case "topic":
		return kmsg.ConfigResourceTypeTopic, q.topic
	case "nobody":
		return kmsg.ConfigResourceTypeTopic, "settings-of-nobody"
	case "default":
		return kmsg.ConfigResourceTypeBroker, ""
	case "broker":
		return kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(q.id))
	case "other":
		return kmsg.ConfigResourceTypeBroker, "77"
	}
	return kmsg.ConfigResourceTypeBroker, who
}

// ask sends one request, "WHO set NAME=VALUE" or "show WHO", and gives the answer's lines. Nothing
// is changed.
func (q *settingsAsker) ask(line string) []string {
	words := strings.SplitN(line, " ", 3)
	if words[0] == "show" {
		return q.show(words[1])
	}
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r.ValidateOnly = true
	x := kmsg.NewIncrementalAlterConfigsRequestResource()
	x.ResourceType, x.ResourceName = q.resource(words[0])
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	name, value, _ := strings.Cut(words[2], "=")
	c.Name, c.Value = name, &value
	switch words[1] {
	case "delete":
		c.Op, c.Value = kmsg.IncrementalAlterConfigOpDelete, nil
	case "null":
		c.Value = nil
	case "append":
		c.Op = kmsg.IncrementalAlterConfigOpAppend
	case "subtract":
		c.Op = kmsg.IncrementalAlterConfigOpSubtract
	case "twice":
		x.Configs = append(x.Configs, c)
	}
	x.Configs = append(x.Configs, c)
	r.Resources = append(r.Resources, x)
	// Not through the client's own routing, which knows brokers by their ids.
	a, err := q.cl.Broker(int(q.id)).Request(within(q.t), r)
	if err != nil {
		q.t.Fatal(line, err)
	}
	out := a.(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
	return []string{answered(out.ErrorCode, out.ErrorMessage)}
}

func answered(code int16, text *string) string {
	if text == nil || *text == "" {
		return strconv.Itoa(int(code))
	}
	return fmt.Sprintf("%d %s", code, *text)
}

// show gives settings, of a broker those that Trine has, without what only this one was started with.
func (q *settingsAsker) show(who string) (out []string) {
	r := kmsg.NewPtrDescribeConfigsRequest()
	r.IncludeSynonyms = true
	x := kmsg.NewDescribeConfigsRequestResource()
	x.ResourceType, x.ResourceName = q.resource(who)
	r.Resources = append(r.Resources, x)
	got, err := q.cl.Broker(int(q.id)).Request(within(q.t), r)
	if err != nil {
		q.t.Fatal(who, err)
	}
	a := got.(*kmsg.DescribeConfigsResponse).Resources[0]
	if a.ErrorCode != 0 {
		return []string{answered(a.ErrorCode, a.ErrorMessage)}
	}
	for _, c := range a.Configs {
		if who != "topic" && settings.FindBroker(c.Name) == nil || unknownToKafka41.MatchString(c.Name) {
			continue
		}
		line := fmt.Sprintf("%s=%s %v %v", c.Name, orNull(c.Value), c.Source, c.ConfigType)
		if c.Source == kmsg.ConfigSourceStaticBrokerConfig {
			line = fmt.Sprintf("%s %v %v", c.Name, c.Source, c.ConfigType)
		}
		if c.ReadOnly {
			line += " read-only"
		}
		for _, s := range c.ConfigSynonyms {
			if s.Source != kmsg.ConfigSourceStaticBrokerConfig {
				line += fmt.Sprintf(", %v:%s=%s", s.Source, s.Name, orNull(s.Value))
			}
		}
		out = append(out, line)
	}
	slices.Sort(out)
	return out
}

func orNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// TestEverySettingSaysWhatItDoes, to who asks for that (KIP-569).
func TestEverySettingSaysWhatItDoes(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 1, nil)
	q := kmsg.NewPtrDescribeConfigsRequest()
	for kind, name := range map[kmsg.ConfigResourceType]string{kmsg.ConfigResourceTypeTopic: "t",
		kmsg.ConfigResourceTypeBroker: "1", kmsg.ConfigResourceTypeGroupConfig: "g"} {
		x := kmsg.NewDescribeConfigsRequestResource()
		x.ResourceType, x.ResourceName = kind, name
		q.Resources = append(q.Resources, x)
	}
	for _, texts := range []bool{true, false} {
		q.IncludeDocumentation = texts
		for _, r := range ask[*kmsg.DescribeConfigsResponse](p, q, 3).Resources {
			if len(r.Configs) == 0 {
				t.Errorf("%v %s has no settings: code %d", r.ResourceType, r.ResourceName, r.ErrorCode)
			}
			for _, c := range r.Configs {
				if got := c.Documentation != nil && *c.Documentation != ""; got != texts {
					t.Errorf("%v %s: text %v, asked for %v", r.ResourceType, c.Name, got, texts)
				}
			}
		}
	}
}

// TestNoFeatureChangesWhereOneIsRefused, and each version says so for the whole request.
func TestNoFeatureChangesWhereOneIsRefused(t *testing.T) {
	p := newPeer(t, Config{})
	for name, want := range map[string]int16{"metadata.version": 95, "streams.version": 0, "sharding": 95} {
		for v := int16(0); v <= 2; v++ {
			q := kmsg.NewPtrUpdateFeaturesRequest()
			q.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
				{Feature: "metadata.version", MaxVersionLevel: 27}, {Feature: name}}
			a := ask[*kmsg.UpdateFeaturesResponse](p, q, v)
			results := 0
			if want == 0 && v < 2 {
				results = 2
			}
			if a.ErrorCode != want || (a.ErrorMessage == nil) != (want == 0) || len(a.Results) != results {
				t.Errorf("%s at 0, version %d: %+v", name, v, a)
			}
		}
	}
}
