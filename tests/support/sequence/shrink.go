package sequence

import (
	"slices"
	"strings"
)

// shrink removes the commands that a difference does not need. Each round runs its candidates at once, because they
// mostly wait, and can share a fault.
func (r *runner) shrink(best outcome) outcome {
	for size := max(1, len(best.transcript)/6); ; {
		commands := best.transcript.Commands()
		var removals [][]int
		for start := 0; start < len(commands)-1; start += size {
			var indexes []int
			for i := start; i < min(start+size, len(commands)-1); i++ {
				indexes = append(indexes, i)
			}
			removals = append(removals, indexes)
		}
		smaller, possible := r.tryRemovals(best, removals)
		if len(possible) > 1 {
			// Removals that work separately usually work together.
			var combined [][]int
			for n := 2; n <= len(possible); n++ {
				combined = append(combined, slices.Concat(possible[:n]...))
			}
			if smallest, _ := r.tryRemovals(best, combined); len(smallest.transcript) < len(smaller.transcript) {
				smaller = smallest
			}
		}
		if size == 1 && len(possible) == 0 {
			return best
		}
		best, size = smaller, max(1, size/3)
	}
}

// tryRemovals runs the script once without each list of commands. It returns the shortest run that still shows the
// difference, and the lists that it can do without.
func (r *runner) tryRemovals(original outcome, removals [][]int) (best outcome, possible [][]int) {
	candidates := make([]script, len(removals))
	for i, removed := range removals {
		for j, step := range original.transcript {
			if !slices.Contains(removed, j) {
				candidates[i].commands = append(candidates[i].commands, step.Command)
			}
		}
	}
	best = original
	p := r.paces[1]
	p.late = p.patience // most candidates differ, and the difference has already outlasted the longer wait
	for i, o := range r.runAll(candidates, p) {
		o = o.withoutDrain()
		if !o.resembles(original) {
			continue
		}
		possible = append(possible, removals[i])
		if len(o.transcript) < len(best.transcript) {
			best = o
		}
	}
	return best, possible
}

// resembles reports whether both runs ended in the same way, at the same kind of command.
func (o outcome) resembles(other outcome) bool {
	return o.verdict == other.verdict && (o.err == nil) == (other.err == nil) && o.lastVerb() == other.lastVerb()
}

func (o outcome) lastVerb() string {
	verb, _, _ := strings.Cut(o.transcript.Last().Command, " ")
	return verb
}
