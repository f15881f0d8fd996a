package queue

import (
	"encoding/binary"
	"maps"
	"slices"
	"sort"
	"unique"

	"trine/internal/core"
)

// progressPage is the number of offsets in one page of a progressMap. It bounds the cost of one change.
const progressPage = 1024

// progressMap maps offsets to their core.ForwardError.Progress. Each page is a sorted list of runs, so consecutive
// messages with the same progress need no extra memory. The zero value is empty.
type progressMap map[core.Offset][]progressRun

type progressRun struct {
	core.OffsetRange
	progress unique.Handle[string]
}

// firstRun returns the index of the first run that ends at or after o.
func firstRun(runs []progressRun, o core.Offset) int {
	return sort.Search(len(runs), func(i int) bool { return runs[i].To >= o })
}

// run returns the progress of an offset, and an offset up to which all have the same.
func (m progressMap) run(o core.Offset) (progress string, last core.Offset) {
	runs := m[o/progressPage]
	switch i := firstRun(runs, o); {
	case i == len(runs):
		return "", o | (progressPage - 1)
	case runs[i].From > o:
		return "", runs[i].From - 1
	default:
		return runs[i].progress.Value(), runs[i].To
	}
}

func (m progressMap) get(o core.Offset) string {
	progress, _ := m.run(o)
	return progress
}

// set replaces the progress of the offsets in a range. An empty progress removes them.
func (m *progressMap) set(from, to core.Offset, progress string) {
	if *m == nil && progress == "" {
		return
	}
	if *m == nil {
		*m = progressMap{}
	}
	for page := from / progressPage; page <= to/progressPage; page++ {
		r := core.OffsetRange{From: max(from, page*progressPage), To: min(to, (page+1)*progressPage-1)}
		if runs := replaceRuns((*m)[page], r, progress); len(runs) > 0 {
			(*m)[page] = runs
		} else {
			delete(*m, page)
		}
	}
	if len(*m) == 0 {
		*m = nil
	}
}

func replaceRuns(runs []progressRun, r core.OffsetRange, progress string) []progressRun {
	// The adjacent runs are replaced too, so that they can be merged.
	i, j := firstRun(runs, r.From-1), sort.Search(len(runs), func(i int) bool { return runs[i].From > r.To+1 })
	parts := make([]progressRun, 0, 3)
	if i < j && runs[i].From < r.From {
		parts = append(parts, progressRun{core.OffsetRange{From: runs[i].From, To: r.From - 1}, runs[i].progress})
	}
	if progress != "" {
		parts = appendRun(parts, progressRun{r, unique.Make(progress)})
	}
	if i < j && runs[j-1].To > r.To {
		parts = appendRun(parts, progressRun{core.OffsetRange{From: r.To + 1, To: runs[j-1].To}, runs[j-1].progress})
	}
	return slices.Replace(runs, i, j, parts...)
}

// appendRun appends a run to a list, or extends the last run.
func appendRun(runs []progressRun, r progressRun) []progressRun {
	if n := len(runs); n > 0 && runs[n-1].To+1 == r.From && runs[n-1].progress == r.progress {
		runs[n-1].To = r.To
		return runs
	}
	return append(runs, r)
}

// list returns all runs in ascending order.
func (m progressMap) list() (all []progressRun) {
	for _, page := range slices.Sorted(maps.Keys(m)) {
		for _, r := range m[page] {
			all = appendRun(all, r)
		}
	}
	return all
}

// advance records the progress of messages.
func (f *facts) advance(from, to core.Offset, progress string) {
	f.progress = appendRun(f.progress, progressRun{core.OffsetRange{From: from, To: to}, unique.Make(progress)})
}

// weight returns the number of ranges that take as much room in an entry as r.
func (r *progressRun) weight() int { return 2 + len(r.progress.Value())/8 }

func (s *state) applyProgress(r progressRun) {
	for why := range s.given {
		s.given[why].each(r.From, r.To, func(from, to core.Offset) bool {
			s.progress.set(from, to, r.progress.Value())
			return true
		})
	}
}

// appendProgress writes each run as its range and a number. The number is 0 if a new progress follows with its
// length, and otherwise refers to an earlier one, counting from 1.
func appendProgress(b []byte, runs []progressRun) []byte {
	last, numbers := core.Offset(0), map[unique.Handle[string]]int{}
	for _, r := range runs {
		b, last = appendRange(b, last, r.OffsetRange)
		n := numbers[r.progress]
		if b = binary.AppendUvarint(b, uint64(n)); n == 0 {
			numbers[r.progress] = len(numbers) + 1
			b = append(binary.AppendUvarint(b, uint64(len(r.progress.Value()))), r.progress.Value()...)
		}
	}
	return b
}

// progress reads what appendProgress wrote, up to the end of the input.
func (in *input) progress() (runs []progressRun) {
	var known []unique.Handle[string]
	for last := core.Offset(0); in.more(); {
		r, n := in.offsets(&last), in.Uint()
		if n == 0 {
			known = append(known, unique.Make(string(in.Take(in.Uint()))))
			n = uint64(len(known))
		}
		if n > uint64(len(known)) {
			in.fail()
			return nil
		}
		runs = append(runs, progressRun{r, known[n-1]})
	}
	return runs
}
