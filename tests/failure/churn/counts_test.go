//go:build full

package churn

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"trine/internal/journal/vfs"
	"trine/tests/support/nodes"
)

const pprofPort = ":6060"

// counts are measurements by name, as averages of all nodes.
type counts map[string]int

const (
	goroutines   = "goroutines"
	streams      = "streams"
	files        = "files"
	segmentBytes = "segment bytes"

	allocations    = "allocations"
	allocatedBytes = "allocated bytes"
	writtenBytes   = "written bytes"
)

func (c counts) minus(other counts) counts {
	difference := counts{}
	for name, value := range c {
		difference[name] = value - other[name]
	}
	return difference
}

func (c counts) within(limits counts) (err error) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if c[name] > limits[name] {
			err = errors.Join(err, fmt.Errorf("%d more %s, want at most %d", c[name], name, limits[name]))
		}
	}
	return err
}

func lowest(all []counts) counts {
	result := maps.Clone(all[0])
	for _, c := range all {
		for name, value := range c {
			result[name] = min(result[name], value)
		}
	}
	return result
}

func (r *run) get(url string) string {
	request := nodes.Must(http.NewRequest(http.MethodGet, "http://"+url, nil))(r.t)
	request.SetBasicAuth("guest", "guest")
	request.Header.Set("Accept-Encoding", "identity") // a compressor would stay in the node's memory
	response := nodes.Must((&http.Client{Timeout: requestTimeout}).Do(request))(r.t)
	defer response.Body.Close()
	return string(nodes.Must(io.ReadAll(response.Body))(r.t))
}

// read gets a page from each node, and stores the numbers that follow the prefixes under their names.
func (r *run) read(c counts, page string, prefixes map[string]string) {
	sums := map[string]float64{}
	for _, host := range r.servers.Hosts {
		text := r.get(host + page)
		for name, prefix := range prefixes {
			_, rest, _ := strings.Cut(text, prefix)
			var value float64
			if _, err := fmt.Sscan(rest, &value); err != nil {
				r.t.Fatalf("%s%s has no number after %q", host, page, prefix)
			}
			sums[name] += value
		}
	}
	for name, sum := range sums {
		c[name] = int(sum) / len(r.servers.Hosts)
	}
}

const (
	allocatedPage = pprofPort + "/debug/allocated"
	metricsPage   = ":15672/metrics"
)

// usage returns what the nodes have in use.
func (r *run) usage() counts {
	c := counts{files: 0, segmentBytes: 0}
	for i := range r.servers.Hosts {
		segments := filepath.Join(r.servers.Node(i+1), vfs.SegmentDir)
		nodes.Check(r.t, filepath.Walk(r.servers.Node(i+1), func(path string, info fs.FileInfo, err error) error {
			if errors.Is(err, fs.ErrNotExist) { // it was just deleted
				return nil
			}
			c[files]++
			if err == nil && !info.IsDir() && strings.HasPrefix(path, segments) {
				c[segmentBytes] += int(info.Size())
			}
			return err
		}))
	}
	c[files] /= len(r.servers.Hosts)
	c[segmentBytes] /= len(r.servers.Hosts)
	r.read(c, metricsPage, map[string]string{streams: "\ntrine_streams "})
	r.read(c, pprofPort+"/debug/pprof/goroutine?debug=1", map[string]string{goroutines: "total "})
	return c
}

// measure returns the work of the nodes during do.
func (r *run) measure(do func()) counts {
	allocated := map[string]string{allocations: "objects ", allocatedBytes: "bytes "}
	written := map[string]string{writtenBytes: "\ntrine_disk_log_bytes_total "}
	before, after := counts{}, counts{}
	r.read(before, metricsPage, written)
	r.read(before, allocatedPage, allocated)
	do()
	r.read(after, allocatedPage, allocated)
	r.read(after, metricsPage, written)
	return after.minus(before)
}
