package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"time"
)

// SiteLossOptions configures RunSiteLoss.
type SiteLossOptions struct {
	SiteOptions
	Duration time.Duration     `json:"duration_ns"` // for which the lag is measured
	Keep     string            `json:"-"`           // the directory for data and logs; by default, they are kept only after a failure
	Progress func(line string) `json:"-"`
}

// killDelayMax spreads the kill over the link's cycle. The end of a round is the moment with the least to lose.
const killDelayMax = 500 * time.Millisecond

// siteLoss is one run of the drill.
type siteLoss struct {
	*Sites
	o        *SiteLossOptions
	load     *SiteLoad
	timeline siteTimeline
	samples  []lagSample
	report   promotionReport
	evidence []siteEvidence // in the order of load.protocols
	result   SiteLossResult
}

// RunSiteLoss links two sites, and puts them through a switch, the loss of the primary, a promotion and a rejoin under
// load. It returns an error if a step fails. Lost messages are reported in the result instead.
func RunSiteLoss(ctx context.Context, o SiteLossOptions) (*SiteLossResult, error) {
	switch err := o.validate(); {
	case err != nil:
		return nil, err
	case o.Rate/streamRateMin < o.Streams:
		return nil, fmt.Errorf("invalid --rate %d: each of the %d queues and partitions needs at least %d messages per second",
			o.Rate, o.Streams, streamRateMin)
	case o.Duration < time.Second:
		return nil, fmt.Errorf("invalid --duration %v: the minimum is 1s", o.Duration)
	}
	if o.Keep != "" {
		if err := os.MkdirAll(o.Keep, 0o750); err != nil {
			return nil, err
		}
	}
	dir, err := os.MkdirTemp(o.Keep, "trine-drill-")
	if err != nil {
		return nil, err
	}
	d := &siteLoss{o: &o, result: SiteLossResult{Options: o, Violations: []string{}}}
	err = d.run(ctx, dir)
	failed := (err != nil || len(d.result.Violations) > 0) && ctx.Err() == nil
	if files, _ := os.ReadDir(dir); len(files) > 0 && (failed || o.Keep != "") {
		d.result.Kept = dir
	} else {
		os.RemoveAll(dir)
	}
	switch {
	case err == nil:
		return &d.result, nil
	case d.result.Kept != "":
		return nil, fmt.Errorf("%w\ndata and logs: %s", err, dir)
	}
	return nil, err
}

func (d *siteLoss) run(ctx context.Context, dir string) (err error) {
	d.o.Progress("Starting two sites: " + d.o.String())
	if d.Sites, err = StartSites(ctx, d.o.SiteOptions, dir); err != nil {
		return err
	}
	defer d.Close()
	d.load = d.newLoad()
	d.addRabbitMQ4(d.load)
	if err := d.create(ctx, d.load); err != nil {
		return err
	}
	defer d.load.Close()
	d.evidence = make([]siteEvidence, len(d.load.protocols))
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"Creating the link", d.Link},
		{"Starting the clients", d.load.Start},
		{"Measuring the lag", d.observeLag},
		{"Switching to site B", d.switchOver},
		{"Reading all messages from site B", d.readAfterSwitch},
		{"Killing site B, and promoting site A", d.losePrimary},
		{"Restarting site B, and rejoining", d.rejoin},
		{"Exporting the lost messages from site B", d.exportLost},
		{"Reading all messages from site A", d.judge},
	} {
		d.o.Progress(step.name)
		if err := step.run(ctx); ctx.Err() != nil {
			return errors.New("the drill was interrupted")
		} else if err = errors.Join(d.checkCrashes(), err); err != nil {
			return err
		}
	}
	return nil
}

func (d *siteLoss) observeLag(ctx context.Context) (err error) {
	if err := d.load.kafka.awaitCommits(ctx); err != nil {
		return err
	}
	d.samples, err = d.sampleLag(ctx, d.load, d.o.Duration)
	return err
}

func (d *siteLoss) switchOver(ctx context.Context) error {
	t, kafka := &d.timeline, d.load.kafka
	kafka.stopRestarted()
	t.switching = d.load.now()
	if err := d.standby.command(ctx, "switch", nil); err != nil {
		return err
	}
	t.switched = d.load.now()
	d.primary, d.standby = d.standby, d.primary
	if err := d.load.awaitWrites(ctx); err != nil {
		return err
	}
	t.resumed = d.load.now()
	return kafka.restartConsumer(kafka.commits())
}

// readAfterSwitch is needed because the final primary is the site that acknowledged the messages before the switch.
// Reading from that site alone would not reveal a loss. The producers pause, so that the readers are not starved.
func (d *siteLoss) readAfterSwitch(ctx context.Context) (err error) {
	d.load.flush()
	for i, p := range d.load.protocols {
		expected := acknowledged(p.ledger.Evidence().Sends, func(m Send) bool { return m.At < d.timeline.resumed })
		if d.evidence[i].afterSwitch, _, err = p.read(ctx, d.primary, expected); err != nil {
			return err
		}
	}
	return d.load.send(ctx)
}

// read reads from a site until it has the expected messages. See receipts.await.
func (p *protocolLoad) read(ctx context.Context, from *site, expected []message) (map[message]bool, int, error) {
	r, stop, err := p.readBack(from)
	if err != nil {
		return nil, 0, fmt.Errorf("%s: read from site %s: %w", p.name, from.name, err)
	}
	defer stop()
	received, repeated := r.await(ctx, expected)
	return received, repeated, nil
}

// acknowledged returns the acknowledged messages that match.
func acknowledged(sends []Send, match func(Send) bool) (all []message) {
	for _, m := range sends {
		if m.Outcome == Acked && match(m) {
			all = append(all, message{m.Producer, m.Seq})
		}
	}
	return all
}

func (d *siteLoss) losePrimary(ctx context.Context) error {
	t, kafka := &d.timeline, d.load.kafka
	if err := kafka.awaitCommits(ctx); err != nil {
		return err
	}
	// Offsets are copied one round after messages. Later commits may be lost with the site, but these must not be.
	copied := kafka.commits()
	for range 2 {
		if _, err := d.AwaitCopy(ctx); err != nil {
			return err
		}
	}
	sleep(ctx, rand.N(killDelayMax))
	d.primary.kill()
	t.killed = d.load.now()
	kafka.stopRestarted()
	d.primary, d.standby = d.standby, d.primary
	t.promoting = d.load.now()
	if err := d.promote(ctx); err != nil {
		return err
	}
	t.promoted = d.load.now()
	if err := d.load.awaitWrites(ctx); err != nil {
		return err
	}
	return kafka.restartConsumer(copied)
}

func (d *siteLoss) promote(ctx context.Context) error {
	var result struct {
		Report *struct {
			CopiedAt int64 `json:"copied_at"`
			Objects  []struct {
				Name string
				End  int64
			}
		}
	}
	if err := d.primary.command(ctx, "promote", &result); err != nil {
		return err
	}
	if result.Report == nil {
		return errors.New("the promotion returned no report")
	}
	d.report = promotionReport{copiedBefore: time.UnixMilli(result.Report.CopiedAt).Sub(d.load.start), ends: map[string]int64{}}
	for _, o := range result.Report.Objects {
		d.report.ends[o.Name] = o.End
	}
	return nil
}

func (d *siteLoss) rejoin(ctx context.Context) error {
	if err := d.standby.restart(ctx); err != nil {
		return err
	}
	began := time.Now()
	if err := d.standby.command(ctx, "rejoin", nil); err != nil {
		return err
	}
	if _, err := d.AwaitCopy(ctx); err != nil {
		return err
	}
	d.result.Rejoin = time.Since(began)
	err := d.load.awaitWrites(ctx)
	d.load.flush()
	return err
}

const lostPath = "/api/trine/v1/standby/lost"

func (d *siteLoss) exportLost(ctx context.Context) error {
	var lost struct {
		Messages []struct {
			ID          json.Number
			Description string
		}
	}
	if err := d.standby.call(ctx, 1, "GET", lostPath, nil, nil, &lost); err != nil {
		return err
	}
	for i := range d.evidence {
		d.evidence[i].setAside = map[message]lostMessage{}
	}
	for _, object := range lost.Messages {
		err := d.standby.export(ctx, object.ID.String(), func(body []byte, offset int64) {
			for i, p := range d.load.protocols {
				if producer, seq, ours := p.ledger.whose(body); ours {
					d.evidence[i].setAside[message{producer, seq}] = lostMessage{object.Description, offset}
				}
			}
		})
		if err != nil {
			return fmt.Errorf("export the lost messages of %s: %w", object.Description, err)
		}
	}
	return nil
}

// export passes the lost messages of one queue or partition to handle.
func (s *site) export(ctx context.Context, id string, handle func(body []byte, offset int64)) error {
	body, err := s.open(ctx, 1, http.MethodGet, lostPath+"/messages/"+id, nil, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	for lines := json.NewDecoder(body); ; {
		var m struct {
			Body   string
			Offset int64
		}
		if err := lines.Decode(&m); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		handle([]byte(m.Body), m.Offset)
	}
}

func (d *siteLoss) judge(ctx context.Context) error {
	t, r := &d.timeline, &d.result
	var logs, queues []Send
	for i, p := range d.load.protocols {
		e, ledger := &d.evidence[i], p.ledger.Evidence()
		e.sends = ledger.Sends
		expected := acknowledged(e.sends, func(m Send) bool {
			_, setAside := e.setAside[message{m.Producer, m.Seq}]
			return !setAside || t.ackedByPromoted(m)
		})
		final, repeated, err := p.read(ctx, d.primary, expected)
		if err != nil {
			return err
		}
		e.final = final
		misplaced, duplicated := 0, 0
		switch clients := p.siteClients.(type) {
		case *siteKafka:
			stored := acknowledged(e.sends, func(m Send) bool { return final[message{m.Producer, m.Seq}] })
			e.delivered, repeated = clients.delivered.await(ctx, stored)
			logs, misplaced = append(logs, e.sends...), clients.misplacedStarts()
		case *siteAMQP:
			queues = confirmedPrefixes(e.sends)
		case *siteAMQP10:
		case *siteStream:
			duplicated = repeated
		default:
			logs = append(logs, e.sends...)
		}
		v := e.judge(t, &d.report)
		v.Protocol, v.Repeated, v.Misplaced, v.Errors = p.name, repeated, misplaced, ledger.Errors
		v.Duplicated = duplicated
		r.Protocols = append(r.Protocols, v)
	}
	r.Lag = measureLag(d.samples, logs, queues)
	r.Switch, r.Promote = t.switched-t.switching, t.promoted-t.promoting
	r.Achieved = int(float64(r.Lag.Messages) / (d.samples[len(d.samples)-1].copiedBefore - d.samples[0].asked).Seconds())
	r.conclude()
	return nil
}
