package prom

import (
	"math"
	"strconv"
	"strings"
)

// Type is what a family of metrics is.
type Type string

// The types.
const (
	Counter   Type = "counter"
	Gauge     Type = "gauge"
	Histogram Type = "histogram"
	Untyped   Type = "untyped"
)

// Page is one answer. Families follow each other: all that belongs to one is added before the next.
type Page struct {
	Text   []byte
	family string
}

// Write adds text that is whole by itself.
func (p *Page) Write(b []byte) (int, error) {
	p.Text = append(p.Text, b...)
	return len(b), nil
}

// Family begins a family of metrics.
func (p *Page) Family(name string, t Type, help string) {
	p.family = name
	p.Text = append(append(append(append(p.Text, "# HELP "...), name...), ' '), help...)
	p.Text = append(append(append(append(p.Text, "\n# TYPE "...), name...), ' '), t...)
	p.Text = append(p.Text, '\n')
}

// Add adds a metric to the family that was begun last. labels are what Labels gave, or "".
func (p *Page) Add(labels string, v float64) { p.sample("", labels, "", v) }

// One adds a family of one metric without labels.
func (p *Page) One(name string, t Type, help string, v float64) {
	p.Family(name, t, help)
	p.Add("", v)
}

// Buckets adds a histogram: how many there were up to each bound, and above the last, and their sum.
func (p *Page) Buckets(labels string, bounds []float64, counts []uint64, sum float64) {
	all := uint64(0)
	for i, n := range counts {
		all += n
		le := `le="+Inf"`
		if i < len(bounds) {
			le = `le="` + strconv.FormatFloat(bounds[i], 'g', -1, 64) + `"`
		}
		p.sample("_bucket", labels, le, float64(all))
	}
	p.sample("_sum", labels, "", sum)
	p.sample("_count", labels, "", float64(all))
}

func (p *Page) sample(suffix, labels, more string, v float64) {
	b := append(append(p.Text, p.family...), suffix...)
	if labels != "" || more != "" {
		b = append(append(b, '{'), labels...)
		if labels != "" && more != "" {
			b = append(b, ',')
		}
		b = append(append(b, more...), '}')
	}
	p.Text = append(number(append(b, ' '), v), '\n')
}

func number(b []byte, v float64) []byte {
	switch {
	case v == math.Trunc(v) && math.Abs(v) < 1<<53:
		return strconv.AppendInt(b, int64(v), 10)
	case math.IsInf(v, 1):
		return append(b, "+Inf"...)
	}
	return strconv.AppendFloat(b, v, 'g', -1, 64)
}

// Labels joins names and values, in turn. Prometheus rejects a whole page for a byte that is no UTF-8, which names of queues may have.
func Labels(pairs ...string) string {
	var b []byte
	for i := 0; i < len(pairs); i += 2 {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(b, pairs[i]...), `="`...)
		for _, c := range []byte(strings.ToValidUTF8(pairs[i+1], "\uFFFD")) {
			switch c {
			case '\\', '"':
				b = append(b, '\\', c)
			case '\n':
				b = append(b, `\n`...)
			default:
				b = append(b, c)
			}
		}
		b = append(b, '"')
	}
	return string(b)
}
