//go:build full

package churn

import (
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"trine/tests/support/nodes"
)

// profileSetting makes a node's heap profile sample one allocation per KiB.
const profileSetting = "GODEBUG=memprofilerate=1024"

// boundedSites are functions whose allocations have a limit that the test does not reach, or expire after it has ended.
var boundedSites = []string{
	"index.(*Index).GetOrCreateLocked", // a deleted stream, until its file of the write-ahead log is recycled
	"format.AddEntry",                  // the index of that file
	"timeseries.(*Store).Record",       // the charts of one day, with a limited number of series and points
	"monitor.(*sampler)",               // the rates of the last minutes
	"reader.(*Reader).read",            // timed-out reads of an idle log, up to twice the most that waited at once
	"model.(*cursor).read",             // their arguments
	"acl.(*Writes).May",                // a channel's cache of permissions
	"runtime.malg",                     // Go keeps the descriptors of the most goroutines that ever ran at once
}

// live is the memory that one site has allocated and that is still in use.
type live struct{ objects, bytes int }

// heap has the memory of a node by allocation site, which is the top of a stack.
type heap map[string]live

const siteFrames = 4

// checkGrowth reports the sites that keep an object for every other cycle, or that have a growing map or slice.
func (h heap) checkGrowth(before heap, cycles int) (err error) {
	const smallCachesMax, buffersMax = 16 << 10, 512 << 10
	for site, now := range h {
		objects, bytes := now.objects-before[site].objects, now.bytes-before[site].bytes
		grows := objects >= cycles/2 && bytes >= max(48*cycles, smallCachesMax) || bytes >= buffersMax+8*cycles
		if grows && !slices.ContainsFunc(boundedSites, func(name string) bool { return strings.Contains(site, name) }) {
			err = errors.Join(err, fmt.Errorf("%d more bytes in %d objects from %s", bytes, objects, site))
		}
	}
	return err
}

// The field numbers of pprof's profile.proto.
const (
	profileSamples, profileLocations, profileFunctions, profileStrings = 2, 4, 5, 6
	sampleLocations, sampleValues                                      = 1, 2
	locationID, locationLines, lineFunction                            = 1, 4, 1
	functionID, functionName                                           = 1, 2
)

func (r *run) heapOf(host string) heap {
	compressed := strings.NewReader(r.get(host + pprofPort + "/debug/pprof/heap?gc=1"))
	profile := decode(nodes.Must(io.ReadAll(nodes.Must(gzip.NewReader(compressed))(r.t)))(r.t))
	names, frames, h := map[int]string{}, map[int][]string{}, heap{}
	for _, encoded := range profile[profileFunctions] {
		function := decode(encoded)
		name, _, _ := strings.Cut(string(profile[profileStrings][function.number(functionName)]), "[")
		names[function.number(functionID)] = path.Base(name)
	}
	for _, encoded := range profile[profileLocations] {
		location := decode(encoded)
		id := location.number(locationID)
		for _, line := range location[locationLines] {
			frames[id] = append(frames[id], names[decode(line).number(lineFunction)])
		}
	}
	for _, encoded := range profile[profileSamples] {
		sample := decode(encoded)
		inUse := sample.numbers(sampleValues)[2:]
		if inUse[0] == 0 {
			continue
		}
		var stack []string
		for _, id := range sample.numbers(sampleLocations) {
			stack = append(stack, frames[id]...)
		}
		site := strings.Join(stack[:min(len(stack), siteFrames)], " < ")
		h[site] = live{h[site].objects + inUse[0], h[site].bytes + inUse[1]}
	}
	return h
}

// message is a Protocol Buffers message of a profile: the encoded values of each field.
type message [16][][]byte

func decode(b []byte) (m message) {
	const lengthDelimited = 2
	for len(b) > 0 {
		field, wireType := b[0]>>3, b[0]&7
		value, size := binary.Uvarint(b[1:])
		start, end := 1, 1+size
		if wireType == lengthDelimited {
			start, end = end, end+int(value)
		}
		m[field], b = append(m[field], b[start:end]), b[end:]
	}
	return m
}

func (m message) number(field int) int { return append(m.numbers(field), 0)[0] }

func (m message) numbers(field int) (all []int) {
	for _, packed := range m[field] {
		for len(packed) > 0 {
			value, size := binary.Uvarint(packed)
			all, packed = append(all, int(value)), packed[size:]
		}
	}
	return all
}
