package boards

import (
	"bytes"
	"embed"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Asked is one metric that a board asks for.
type Asked struct {
	Name, Type string
	Labels     []string
}

//go:embed *.txt
var lists embed.FS

// The lists, by whose names they have.
const (
	RabbitMQ         = "rabbitmq.txt"
	KafkaExporter    = "kafka-exporter.txt"
	RocketMQExporter = "rocketmq-exporter.txt"
)

// Read gives what a board asks for, of a list; "": all that stands in it. A line has name, type, labels and boards, separated
// by tabs; - stands for none.
func Read(t testing.TB, list, board string) (all []Asked) {
	t.Helper()
	b, err := lists.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		f := strings.Split(line, "\t")
		if len(f) != 4 {
			t.Fatalf("%s: %q has %d columns, should have 4", list, line, len(f))
		}
		if board != "" && !slices.Contains(strings.Split(f[3], ","), board) {
			continue
		}
		a := Asked{Name: f[0], Type: f[1]}
		if f[2] != "-" {
			a.Labels = strings.Split(f[2], ",")
		}
		all = append(all, a)
	}
	return all
}

// Parse reads a page as Prometheus does.
func Parse(t testing.TB, page []byte) map[string]*dto.MetricFamily {
	t.Helper()
	p := expfmt.NewTextParser(model.LegacyValidation)
	all, err := p.TextToMetricFamilies(bytes.NewReader(page))
	if err != nil {
		t.Fatalf("the page cannot be read: %v\n%s", err, page)
	}
	return all
}

// Missing gives what is asked for and not on the page, or has another type or lacks a label there.
func Missing(t testing.TB, page []byte, asked []Asked) (bad []string) {
	t.Helper()
	all := Parse(t, page)
	for _, a := range asked {
		family := all[a.Name]
		if a.Type == "histogram" {
			name, _, _ := cutLast(a.Name)
			family = all[name]
		}
		switch {
		case family == nil || len(family.Metric) == 0:
			bad = append(bad, a.Name+" is missing")
			continue
		case a.Type != "untyped" && !strings.EqualFold(family.GetType().String(), a.Type):
			bad = append(bad, a.Name+" is a "+family.GetType().String())
		}
		for _, l := range a.Labels {
			has := func(p *dto.LabelPair) bool { return p.GetName() == l }
			if l != "le" && !slices.ContainsFunc(family.Metric[0].Label, has) {
				bad = append(bad, a.Name+" has no label "+l)
			}
		}
	}
	return bad
}

// cutLast cuts off _bucket, _sum or _count.
func cutLast(name string) (before, after string, ok bool) {
	i := strings.LastIndexByte(name, '_')
	if i < 0 {
		return name, "", false
	}
	return name[:i], name[i+1:], true
}
