package pcre

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// generator generates patterns and names from few characters, so that many of them match.
type generator struct {
	*rand.Rand
	atoms, anchors, openings, letters []string
}

// newCommonGenerator uses only the syntax and names on which RE2 and PCRE agree.
func newCommonGenerator(seed uint64) *generator {
	return &generator{
		Rand: rand.New(rand.NewPCG(seed, 0)),
		atoms: strings.Fields(`a a a b b A 1 - _ . . \. \- \d \D \w \W \s \S \x61 \x{2e} [ab] [^a] [a-c] [^A-Z] [\w.-] [\d-a] []a]
			[^\W1] [.] [[:alpha:]] [^[:upper:][:digit:]] {user}`),
		anchors:  strings.Fields(`^ ^ $ $ \A \z \b \B`),
		openings: strings.Fields(`( (?: (?i: (?-i: (?s: (?m: ((?i)`),
		letters:  []string{"a", "a", "a", "b", "b", "A", "B", "1", ".", "-", "_", " "},
	}
}

func newExtendedGenerator(seed uint64) *generator {
	g := newCommonGenerator(seed)
	g.atoms = append(g.atoms, "é", "[é]", `\n`, `[\x80-\xff]`)
	g.anchors = append(g.anchors, `\Z`, "(?i)", "(?m)", "(?s)")
	g.openings = append(g.openings, slices.Repeat([]string{"(?=", "(?!", "(?<=", "(?<!"}, 3)...)
	g.letters = append(g.letters, "\n", "\r", "é", "É", "キ")
	return g
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) name() (name string) {
	for range g.IntN(8) {
		name += g.pick(g.letters...)
	}
	return name
}

func (g *generator) pattern(depth int) (pattern string) {
	for range 1 + g.IntN(3) {
		item, repeatable := g.pick(g.atoms...), true
		switch n := g.IntN(10); {
		case n == 0:
			item, repeatable = g.pick(g.anchors...), false
		case n < 5 && depth > 0:
			opening := g.pick(g.openings...)
			item, repeatable = opening+g.pattern(depth-1)+")", !lookaroundSyntax.MatchString(opening)
		}
		pattern += item
		if repeatable && g.IntN(4) == 0 {
			pattern += g.pick("*", "*", "+", "?", "*?", "+?", "{2}", "{0,2}", "{2,}", "{0}")
		}
		if g.IntN(12) == 0 {
			pattern += "|"
		}
	}
	return pattern
}

// mistyped inserts or deletes a few characters.
func (g *generator) mistyped(pattern string) string {
	for range 1 + g.IntN(2) {
		at := g.IntN(len(pattern) + 1)
		end := min(at+g.IntN(2), len(pattern))
		pattern = pattern[:at] + g.pick("", "", `\`, "(", ")", "[", "]", "{", "}", "?", "+", "-", "^", ":", ",", "1") + pattern[end:]
	}
	return pattern
}
