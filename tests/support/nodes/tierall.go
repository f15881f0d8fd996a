package nodes

import (
	"fmt"
	"os"
	"strings"

	"trine/internal/service/tier/s3/s3test"
)

// tierAllFlags are added to the flags of every node that Start, Dev, Serve or NewServers starts.
var tierAllFlags []string

// AllTiered reports whether TRINE_TEST_TIERED is set.
func AllTiered() bool { return os.Getenv("TRINE_TEST_TIERED") == "1" }

// withAllTiered runs the tests, and returns their exit code. If TRINE_TEST_TIERED is 1, all topics and streams of
// their nodes move to a bucket after one second, and the run fails unless some records were read from there.
func withAllTiered(run func() int) int {
	if !AllTiered() {
		return run()
	}
	bucket, err := s3test.Start()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer bucket.Close()
	for _, variable := range bucket.Env() {
		name, value, _ := strings.Cut(variable, "=")
		os.Setenv(name, value)
	}
	tierAllFlags = append(bucket.Flags(), "--unsafe-tier-all", "--unsafe-tier-fast", "--tier-upload-interval=50ms")
	code := run()
	fmt.Printf("tiered storage: %d objects in the bucket, %d downloads of records\n", len(bucket.Keys()), bucket.RecordReads())
	if bucket.RecordReads() == 0 {
		fmt.Fprintln(os.Stderr, "FAIL: TRINE_TEST_TIERED is set, but no test has read records from the bucket")
		return 1
	}
	return code
}
