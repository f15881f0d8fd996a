package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

const (
	shapeCount      = 20
	shapeStreamsMax = 3000
	shapeBytesMin   = 200
	shapeBytesMax   = mebibyte
)

// shapeKinds are the protocols and cluster sizes of the shapes. RocketMQ on three nodes is DLedger.
var shapeKinds = []struct {
	protocol string
	nodes    int
}{{"kafka", 1}, {"classic", 1}, {"rocketmq", 1}, {"kafka", 3}, {"quorum", 3}, {"rocketmq", 3}}

// shape is a saturating workload with flushed messages.
type shape struct {
	workload
	nodes int
}

// drawShapes returns the shapes of a seed. The numbers of streams and the sizes are evenly spaced on a logarithmic scale,
// and the seed only combines them, so that each seed covers both ranges and all kinds.
func drawShapes(seed uint64) []shape {
	random := rand.New(rand.NewPCG(seed, 0))
	streams, sizes, skews := random.Perm(shapeCount), random.Perm(shapeCount), random.Perm(shapeCount)
	scale := func(step int, least, most float64) int {
		return int(math.Round(least * math.Pow(most/least, float64(step)/(shapeCount-1))))
	}
	shapes := make([]shape, shapeCount)
	for i := range shapes {
		kind := shapeKinds[i%len(shapeKinds)]
		shapes[i] = shape{nodes: kind.nodes, workload: workload{protocol: kind.protocol, streams: scale(streams[i], 1, shapeStreamsMax),
			size: scale(sizes[i], shapeBytesMin, shapeBytesMax), skewed: skews[i]%2 == 1}}
	}
	return shapes
}

func shapeRows(seed uint64) (rows []*cloudRow) {
	for i, s := range drawShapes(seed) {
		row := workloadRow(fmt.Sprintf("shape-%02d", i+1), s.nodes, flushed, s.workload)
		row.warm, row.span, row.drawn = 2*time.Second, 8*time.Second, true
		rows = append(rows, row)
	}
	return rows
}
