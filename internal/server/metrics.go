package server

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"slices"

	"trine/internal/admin"
	"trine/internal/admin/metrics"
	"trine/internal/journal"
	"trine/internal/protocol"
	"trine/internal/protocol/kafka/metadata"
	kafkasetup "trine/internal/protocol/kafka/setup"
	"trine/internal/service/counters"
	"trine/internal/util/prom"
)

// serveMetrics opens the listeners for Prometheus alone that are wanted.
func (s *server) serveMetrics(conns int) error {
	c := &s.config.HTTP
	for _, one := range []struct{ flag, at, page string }{{"metrics", c.Metrics, admin.MetricsPath},
		{"metrics-kafka", c.Kafka, admin.KafkaPath}, {"metrics-rocketmq", c.RocketMQ, admin.RocketMQPath}} {
		if one.at == off {
			continue
		}
		l, err := listen(one.flag, one.at, s.log)
		if err != nil {
			return err
		}
		places := &visitors{max: conns}
		h := newHTTPServer(s.admin.Metrics(one.page, c.AnonymousMetrics), MetricsHeaderBytes, places, s.log)
		s.http = append(s.http, h)
		go h.Serve(l) // ends with endHTTP
	}
	return nil
}

// checkMetrics refuses listeners that would have nothing to show.
func (c *config) checkMetrics() error {
	h := &c.HTTP
	if c.alone() && (h.Metrics != off || h.Kafka != off || h.RocketMQ != off) {
		return errors.New("a standalone NameServer does not support the --metrics flags; it serves its metrics on the --http port")
	}
	if h.Kafka != off && !slices.ContainsFunc(of[*kafkasetup.Settings](c).Listeners(c.about()), func(l protocol.Listener) bool { return *l.At != off }) {
		return errors.New("--metrics-kafka requires a Kafka listener: set --kafka or --kafka-tls")
	}
	return nil
}

// exposeMetrics shows Trine's own metrics.
func (s *server) exposeMetrics(traffic *counters.Tally) {
	c, h := &s.config, s.host
	m := metrics.New(h.Core, metrics.Options{Release: s.release, Cluster: h.ClusterName, Rack: c.Rack, Disk: c.room, Led: h.Led,
		Survey: s.admin.Survey, Traffic: traffic, Budget: h.Budget, Events: s.admin.Events(), Roster: s.admin.Roster(), Tier: s.tier.Status})
	s.admin.Expose(admin.MetricsPath, m.Node)
	s.admin.Expose(admin.StreamsPath, m.Streams)
}

// exposeNodeMetrics shows the metrics that need no front end.
func (s *server) exposeNodeMetrics() {
	s.admin.Expose(admin.MetricsPath, s.storageMetrics)
	s.admin.Expose(admin.MetricsPath, metrics.EventLoops(s.node.ControlSteps))
}

// storageMetrics is the source of the journal's metrics.
func (s *server) storageMetrics(_ context.Context, _ url.Values, p *prom.Page) error {
	d := s.node.Disk()
	m := metrics.Storage{Flushes: d.Flushes, LogWrites: d.LogWrites, LogBytes: d.LogBytes, SegmentBytes: d.SegmentBytes,
		CopiedBytes: d.CopiedBytes, Unflushed: d.Unflushed, LogFiles: d.LogFiles, FilesOpen: d.FilesOpen, Damaged: d.Damaged,
		FlushBounds: journal.FlushBounds[:], FlushCounts: d.FlushTimes.Counts[:], FlushSeconds: d.FlushTimes.Seconds}
	m.AddTo(p)
	return nil
}

// room gives how many bytes are free for the data, and below how many it takes nothing.
func (c *config) room() (free, least int64) {
	_, free = diskRoom(c.Data)
	return free, diskReserve
}

// clusterID gives the cluster's id, "" for the moment before it has one.
func clusterID(seam seam) string {
	id := metadata.ClusterID(seam.Cluster(), func() (id [16]byte) {
		_, _ = rand.Read(id[:]) // never fails
		return id
	})
	if id == nil {
		return ""
	}
	return *id
}
