//go:build full

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"trine/tests/support/nodes"
)

// archiveVariable makes the test binary check one archive instead of running the tests.
const archiveVariable = "RELEASED_ARCHIVE"

func TestMain(m *testing.M) {
	if os.Getenv(archiveVariable) != "" {
		os.Exit(nodes.Main(checkArchive))
	}
	os.Exit(nodes.Main(m.Run))
}

func checkArchive() int {
	failed, n, err := checkOne(os.Getenv("TRINE_TEST_BINARY"), os.Getenv(archiveVariable))
	fmt.Printf("%d of %d features hold\n", n-len(failed), n)
	if err != nil || len(failed) > 0 || n == 0 {
		fmt.Println(strings.Join(failed, "\n"), err)
		return 1
	}
	return 0
}

// intermediateCommits are commits that were not released, and whose format is not the current one.
var intermediateCommits = []string{"1f2ec63", "934daff", "95b4187", "96efcfe", "adb6fb0", "b7a00d01", "c3fcf341",
	"f4b2675", "fdab2f6", "17e4333c", "0cc50b44", "4b19260c", "efa1ad00", "c2f60d54"}

// checkedOnlyInSuites reports whether an archive is the three-node cluster of an intermediate commit. CI
// opens that commit's single node, and `make suites` opens both.
func checkedOnlyInSuites(archive string) bool {
	commit, found := strings.CutSuffix(filepath.Base(archive), "-3-stopped.tar.zst")
	return found && slices.Contains(intermediateCommits, commit)
}

// TestStoredDataOfEarlierReleasesOpens opens what each release left on its disks, stopped in order and
// killed, and looks for all of it with clients of all protocols.
func TestStoredDataOfEarlierReleasesOpens(t *testing.T) {
	if nodes.Host() != "127.0.0.1" {
		t.Fatal("this test needs a network namespace, because the stored clusters use 127.0.0.1; run it as root on Linux")
	}
	program, err := nodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	archives, err := filepath.Glob("testdata/*")
	if err != nil || len(archives) < 4 {
		t.Fatalf("%d archives, %v", len(archives), err)
	}
	if os.Getenv("ARCHIVES") != "all" {
		archives = slices.DeleteFunc(archives, checkedOnlyInSuites)
	}
	// The checks mostly wait. Each needs its own network, because all stored clusters have the same addresses.
	var running errgroup.Group
	running.SetLimit(3)
	for _, name := range archives {
		running.Go(func() error {
			t.Run(filepath.Base(name), func(t *testing.T) {
				out, err := nodes.Again(archiveVariable+"="+name, "TRINE_TEST_BINARY="+program).CombinedOutput()
				if t.Logf("%s", out); err != nil {
					t.Error(err)
				}
			})
			return nil
		})
	}
	_ = running.Wait() // the subtests report the failures
}
