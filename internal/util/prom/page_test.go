package prom_test

import (
	"testing"

	"trine/internal/front/fronttest/boards"
	"trine/internal/util/prom"
)

// TestAPageIsReadWhateverQueuesAreCalled has names that are no UTF-8, and such that end a line or a label.
func TestAPageIsReadWhateverQueuesAreCalled(t *testing.T) {
	p := &prom.Page{}
	p.Family("waiting", prom.Gauge, "Messages.")
	names := map[string]string{`a"b\c`: `a"b\c`, "a\nb": "a\nb", "a\xffb": "a\uFFFDb", "# HELP waiting": "# HELP waiting", "": ""}
	for name := range names {
		p.Add(prom.Labels("queue", name), 1)
	}
	p.Family("seconds", prom.Histogram, "Times.")
	p.Buckets(`protocol="x"`, []float64{.1, 1}, []uint64{2, 1, 1}, 4.5)
	all := boards.Parse(t, p.Text)
	read := map[string]bool{}
	for _, m := range all["waiting"].Metric {
		read[m.Label[0].GetValue()] = true
	}
	for name, want := range names {
		if !read[want] {
			t.Errorf("%q is not read as %q", name, want)
		}
	}
	if h := all["seconds"].Metric[0].Histogram; h.GetSampleCount() != 4 || h.GetSampleSum() != 4.5 || h.Bucket[1].GetCumulativeCount() != 3 {
		t.Errorf("the times are read as %v", h)
	}
}
