package backup

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front/interop"
)

// Report describes a backup to its users.
type Report struct {
	Begun    time.Time `json:"begun"`
	Ended    time.Time `json:"ended"`
	Release  string    `json:"release"`
	Cluster  string    `json:"cluster,omitempty" doc:"the ID of the cluster that was backed up"`
	Only     []string  `json:"only,omitempty" doc:"the selection, unless the whole cluster was backed up"`
	Contents []Summary `json:"contents"`
	Messages int64     `json:"messages"`
	Lacks    []string  `json:"lacks" doc:"what could not be read, and why"`
	Notes    []string  `json:"notes,omitempty" doc:"the selected names that matched nothing"`

	unread []archive.Held // the streams that could not be read completely
}

// NewReport returns the Report for a backup's index.
func NewReport(c *archive.Contents) *Report {
	r := &Report{Begun: time.UnixMilli(int64(c.At)).UTC(), Ended: time.UnixMilli(int64(c.Ended)).UTC(),
		Release: c.Release, Cluster: c.Cluster, Only: c.Only, Contents: Summarize(c), Lacks: append([]string{}, Lacks(c)...)}
	for i := range r.Contents {
		r.Messages += r.Contents[i].Messages
	}
	for i := range c.Streams {
		if h := &c.Streams[i]; h.Lacks != "" && !h.Gone {
			r.unread = append(r.unread, *h)
		}
	}
	return r
}

// Covers reports whether the backup's selection includes everything that wanted selects.
func (r *Report) Covers(wanted *Choice) bool {
	if len(r.Only) == 0 || r.Only[0] == localMessages {
		return true
	}
	has := func(pattern string, one Choice) bool {
		return slices.Contains(r.Only, one.words()[0]) || !strings.ContainsAny(pattern, `*?[`) && one.matchesAny(r.Contents)
	}
	return !wanted.All() &&
		!slices.ContainsFunc(wanted.Topics, func(p string) bool { return !has(p, Choice{Topics: []string{p}}) }) &&
		!slices.ContainsFunc(wanted.Queues, func(p string) bool { return !has(p, Choice{Queues: []string{p}, Host: wanted.Host}) })
}

// Unread describes the parts of wanted that could not be read when the backup was created.
func (r *Report) Unread(wanted *Choice) []string {
	selected := slices.DeleteFunc(slices.Clone(r.unread), func(h archive.Held) bool { return !wanted.takesStream(h.Name) })
	return Lacks(&archive.Contents{Streams: selected})
}

// Unmatched returns a note for each name or pattern of c that selects nothing in contents. It is usually misspelled.
func (c *Choice) Unmatched(contents []Summary) (unmatched []string) {
	check := func(one Choice) {
		if !one.matchesAny(contents) {
			unmatched = append(unmatched, "the backup has no "+one.words()[0])
		}
	}
	for _, pattern := range c.Topics {
		check(Choice{Topics: []string{pattern}})
	}
	for _, pattern := range c.Queues {
		check(Choice{Queues: []string{pattern}, Host: c.Host})
	}
	return unmatched
}

func (c *Choice) matchesAny(contents []Summary) bool {
	return slices.ContainsFunc(contents, func(s Summary) bool { return c.takes(s.thing()) })
}

// Summary is one topic or queue in a backup.
type Summary struct {
	Kind     string `json:"kind" enum:"topic,queue"`
	Protocol string `json:"protocol"`
	Host     string `json:"vhost,omitempty"`
	Name     string `json:"name"`
	Parts    int    `json:"parts" doc:"the number of partitions or queues"`
	Messages int64  `json:"messages"`
	Bytes    int64  `json:"bytes"`
	Omitted  int64  `json:"omitted_offsets,omitempty" doc:"offsets that were left out because only tiered storage had them"`

	Unreadable bool `json:"unreadable,omitempty" doc:"whether the queue or a partition has no messages because it could not be read"`
}

func (s *Summary) thing() thing { return thing{interop.Protocol(s.Protocol), s.Kind, s.Host, s.Name} }

// Summarize gives what users know of a backup's contents, by kind and name. What brokers keep for
// themselves is not among it.
func Summarize(c *archive.Contents) []Summary {
	all := []Summary{}
	at := map[thing]int{}
	for i := range c.Streams {
		h := &c.Streams[i]
		t := owner(h.Name)
		if t.internal() || h.Gone || h.Name == t.companion() {
			continue
		}
		k, known := at[t]
		if !known {
			k = len(all)
			at[t] = k
			all = append(all, Summary{Kind: t.kind, Protocol: string(t.protocol), Host: t.host, Name: t.name})
		}
		s := &all[k]
		s.Parts++
		s.Messages += h.Records
		s.Bytes += h.Bytes
		s.Omitted += int64(h.Omitted)
		s.Unreadable = s.Unreadable || h.Lacks != "" && h.Records == 0
	}
	slices.SortFunc(all, func(a, b Summary) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// Lacks gives what a backup lacks, a line for each topic, queue or part of one.
func Lacks(c *archive.Contents) (lines []string) {
	for i := range c.Streams {
		h := &c.Streams[i]
		what := h.Name
		if t := owner(h.Name); t.prefix() == h.Name {
			what = t.String()
		} else if !t.internal() {
			what = t.String() + ", " + strings.TrimPrefix(h.Name, t.prefix())
		}
		switch _, remnant := core.ParseRemnant(h.Name); {
		case h.Gone && remnant: // its targets have its dead letters, and were read afterward
		case h.Gone:
			lines = append(lines, what+": deleted during the backup")
		case h.Lacks != "":
			lines = append(lines, what+": "+h.Lacks)
		}
	}
	return lines
}
