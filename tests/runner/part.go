package main

import (
	"fmt"
	"slices"
	"strings"
)

type tier string

const (
	quick   tier = "quick"   // make test; it needs only Go, and omits the files with the build tag full
	ci      tier = "ci"      // what .ci/run adds
	release tier = "release" // what make release-check adds
)

// part is a list of steps that passes or fails as a whole. Each prefix of its name that ends before a hyphen names a
// group of parts.
type part struct {
	name  string
	tier  tier
	steps []step

	// background parts run at the lowest priority, beside all later parts. They must not depend on real time.
	background bool

	// The other fields apply to the release tier.
	minutes int    // the expected time on two idle cores, without downloads
	subject string // the paths whose change makes a rotating part due; without them, the part runs in every check
	reads   string // the paths that the part uses besides the product, its test packages and what they import
}

func (p *part) rotates() bool { return p.subject != "" }

// label returns the name of a step in reports.
func (p *part) label(step int) string {
	if len(p.steps) == 1 {
		return p.name
	}
	return fmt.Sprintf("%s.%d", p.name, step+1)
}

// step is a script, or one run of go test. If a script fails, its part ends.
//
// Tests are given as selections. A selection is a list of packages, such as ./a or ./a/..., and then of test names,
// which may contain *. Without a name, it has all tests of the packages. A leading - excludes a package or a test.
// TestA/b is a subtest, and must be spelled out. Each of these words must match something.
type step struct {
	script string // for bash, in the root of the repository
	reads  string // as for a part

	owns    []string // tests that belong to this step, and that no other step may own
	rest    []string // tests that belong to this step unless another one owns them, or has them in an earlier rest
	repeats []string // tests that belong to another step, and run here again with other settings

	env         string // variables for the tests; they can refer to $PEERS, and to the part's directory $SCRATCH
	parallel    int    // how many packages run at once, if more than one; manyPackages depends on the machine
	small       bool   // whether testsize.Pick returns the small size, as it always does in the quick tier
	race        bool   // whether the tests are built with the race detector
	racedBroker bool   // whether the brokers that they start are
	fuzz        bool   // whether the tests are fuzz targets, which then get generated inputs
}

// manyPackages runs more packages at once than there are cores, because many tests wait more than they compute.
const manyPackages = -1

// selectParts returns the parts that have one of the names or are in a group of that name, in the order of the table.
func selectParts(table []part, names []string) ([]*part, error) {
	var selected []*part
	used := map[string]bool{}
	for i, p := range table {
		for _, name := range names {
			if strings.HasPrefix(p.name+"-", name+"-") {
				selected, used[name] = append(selected, &table[i]), true
			}
		}
	}
	for _, name := range names {
		if !used[name] {
			return nil, fmt.Errorf("unknown part or group %q; see tests/runner/table.go", name)
		}
	}
	return slices.Compact(selected), nil
}
