package drill

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func millis(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func TestSiteVerdictFindsEachViolation(t *testing.T) {
	timeline := siteTimeline{switching: millis(1000), switched: millis(1400), resumed: millis(1600), killed: millis(5000),
		promoting: millis(5000), promoted: millis(5300)}
	// The messages: before and after the switch, copied before the kill, lost in it, unconfirmed, after the promotion.
	early, copied, lost, late := message{0, 1}, message{0, 3}, message{0, 4}, message{0, 6}
	for name, c := range map[string]struct {
		plant func(*siteEvidence, *promotionReport)
		want  SiteVerdict
	}{
		"no violation": {func(*siteEvidence, *promotionReport) {}, SiteVerdict{SetAside: 1}},
		"lost in the switch": {func(e *siteEvidence, _ *promotionReport) { delete(e.afterSwitch, early) },
			SiteVerdict{SetAside: 1, LostInSwitch: 1}},
		"not set aside": {func(e *siteEvidence, _ *promotionReport) { delete(e.setAside, lost) }, SiteVerdict{Lost: 1}},
		"acknowledged by the former primary after the promotion": {func(e *siteEvidence, _ *promotionReport) {
			delete(e.final, late)
			e.setAside[late] = lostMessage{"queue q", 5}
		}, SiteVerdict{SetAside: 1, LostAfterPromotion: 1}},
		"object not reported": {func(_ *siteEvidence, r *promotionReport) { clear(r.ends) }, SiteVerdict{SetAside: 1, Unreported: 1}},
		"reported end too high": {func(_ *siteEvidence, r *promotionReport) { r.ends["queue q"]++ },
			SiteVerdict{SetAside: 1, Unreported: 1}},
		"reported time too late": {func(_ *siteEvidence, r *promotionReport) { r.copiedBefore = millis(4950) },
			SiteVerdict{SetAside: 1, Unreported: 1}},
		"skipped": {func(e *siteEvidence, _ *promotionReport) { delete(e.delivered, copied) }, SiteVerdict{SetAside: 1, Skipped: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			stored := func() map[message]bool { return map[message]bool{early: true, {0, 2}: true, copied: true, late: true} }
			e := siteEvidence{afterSwitch: stored(), final: stored(), delivered: stored(),
				setAside: map[message]lostMessage{lost: {"queue q", 3}}}
			for i, at := range []int{900, 1500, 4000, 4900, 5001, 5700} {
				e.sends = append(e.sends, Send{Seq: int64(i + 1), Outcome: Acked, sent: millis(at - 10), At: millis(at), part: "q"})
			}
			e.sends[4].Outcome = Unknown
			report := promotionReport{copiedBefore: millis(4500), ends: map[string]int64{"queue q": 3}}
			c.plant(&e, &report)
			got := e.judge(&timeline, &report)
			got.LostFirst = nil
			c.want.Acked, c.want.SwitchPause, c.want.Recovery = 5, millis(500), millis(700)
			if !reflect.DeepEqual(got, c.want) {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
			if n := len(got.violations()); (n == 0) != (name == "no violation") {
				t.Errorf("got %d violations", n)
			}
		})
	}
}

func TestLagIsMeasuredFromTheLogsAndComparedWithTheStatus(t *testing.T) {
	sends := []Send{
		{Outcome: Acked, At: millis(50), part: "p", offset: 0},
		{Outcome: Acked, At: millis(150), part: "p", offset: 1},
		{Outcome: Unknown, At: millis(160), part: "p", offset: 9},
	}
	for name, c := range map[string]struct {
		copiedBefore int
		backlog      int64
		understated  int
	}{
		"correct status":      {100, 1, 0},
		"unknown backlog":     {100, -1, 0},
		"understated lag":     {180, 1, 1},
		"understated backlog": {100, 0, 1},
	} {
		samples := []lagSample{
			{asked: 0, at: millis(10)},
			{asked: millis(200), at: millis(210), ends: map[string]int64{"p": 1}, copiedBefore: millis(c.copiedBefore), backlog: c.backlog},
			{asked: millis(400), at: millis(410), ends: map[string]int64{"p": 2}, copiedBefore: millis(300), reported: millis(100)},
		}
		want := Lag{Messages: 2, Median: millis(160), P99: millis(260), Max: millis(260), Samples: 3, StatusP99: millis(100),
			Understated: c.understated}
		if got := measureLag(samples, sends, nil); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestTargetsAreMetOnlyAtTheRequestedRate(t *testing.T) {
	for _, c := range []struct {
		achieved int
		pause    time.Duration
		met      bool
		text     string
	}{
		{1000, time.Second, true, "under 3s: met"},
		{1000, 3 * time.Second, false, "under 3s: MISSED"},
		{900, time.Second, false, "under 3s: not verified"},
	} {
		r := SiteLossResult{Achieved: c.achieved, Protocols: []SiteVerdict{{SwitchPause: c.pause}, {}}}
		r.Options.Rate = 1000
		r.conclude()
		var out strings.Builder
		if err := r.Print(&out); err != nil || r.TargetsMet() != c.met || !strings.Contains(out.String(), c.text) {
			t.Errorf("%+v: met %v, error %v, report:\n%s", c, r.TargetsMet(), err, &out)
		}
	}
}

func TestSiteLossRefusesInvalidOptions(t *testing.T) {
	for flag, change := range map[string]func(*SiteLossOptions){
		"--nodes":      func(o *SiteLossOptions) { o.Nodes = 10 },
		"--streams":    func(o *SiteLossOptions) { o.Streams = 5 },
		"--rate":       func(o *SiteLossOptions) { o.Rate = 29 },
		"--round-trip": func(o *SiteLossOptions) { o.RoundTrip = -1 },
		"--duration":   func(o *SiteLossOptions) { o.Duration = 0 },
		"--address":    func(o *SiteLossOptions) { o.Address = "127.0.27.100" },
	} {
		o := SiteLossOptions{SiteOptions: SiteOptions{Address: "127.0.27.0", Nodes: 1, Streams: 6, Rate: 30},
			Duration: time.Second, Progress: func(string) {}}
		change(&o)
		if _, err := RunSiteLoss(t.Context(), o); err == nil || !strings.HasPrefix(err.Error(), "invalid "+flag) {
			t.Errorf("%s: got error %v", flag, err)
		}
	}
}
