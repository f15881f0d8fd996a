package tier

import (
	"testing"
	"time"

	"trine/internal/core"
)

func TestRecentUploadsCountMoreAndLowerTheCeiling(t *testing.T) {
	state := throttleState{ceiling: 150, waitingSince: 10, bytes: 100, duration: 4}
	state.uploaded(200, 13)
	equal(t, "after an upload of a backlog", state, throttleState{ceiling: 50, bytes: 250, duration: 5})
	state.uploaded(200, 99)
	equal(t, "after an upload that was not waited for", state, throttleState{bytes: 250, duration: 5})
}

// Objects have 10 MiB, so the rate is 0.5 MiB/s until an upload has been measured.
func TestWriteLimitFollowsFromTheBacklogAndTheLocalRetention(t *testing.T) {
	type setup func(*keeper, *stream)
	local := func(ms, bytes int64) setup {
		return func(_ *keeper, st *stream) { st.Stream.Keep.Tier.LocalMs, st.Stream.Keep.Tier.LocalBytes = ms, bytes }
	}
	ceiling := func(n int64) setup { return func(_ *keeper, st *stream) { st.throttle.ceiling = n * mib } }
	speed := func(perSecond float64) setup {
		return func(_ *keeper, st *stream) { st.throttle.bytes, st.throttle.duration = perSecond*8*mib, float64(8*sec) }
	}
	waited := func(d time.Duration) setup {
		return func(k *keeper, st *stream) { st.throttle.waitingSince = k.now() - core.Time(d) }
	}
	failures := func(n int) setup { return func(_ *keeper, st *stream) { st.jobs[uploadJob].failures = n } }
	blocked := func(_ *keeper, st *stream) { st.Stable = 0 }
	for name, c := range map[string]struct {
		backlog     int64 // in MiB, of a local retention of 100
		setups      []setup
		burst, rate float64 // in MiB; no rate means no limit
	}{
		"below the ceiling":        {30, nil, 70, 0.5},
		"one object above it":      {110, nil, -10, 0.5},
		"inherited backlog":        {111, nil, 10, 0.5},
		"above a raised ceiling":   {200, []setup{ceiling(150)}, -50, 0.5},
		"raised ceiling follows":   {120, []setup{ceiling(150)}, 10, 0.5},
		"no local retention":       {200, []setup{local(0, 0), speed(2), ceiling(150)}, 0, 0},
		"room for two objects":     {0, []setup{local(0, 1)}, 16, 0.4},
		"time limit":               {30, []setup{local(60_000, 0), speed(2)}, 90, 1},
		"short time limit":         {30, []setup{local(1000, 0), speed(4)}, 10, 2},
		"both limits":              {30, []setup{local(60_000, 100*mib), speed(2)}, 70, 1},
		"upload within one poll":   {30, []setup{speed(100)}, 70, 5},
		"time limit, no upload":    {5, []setup{local(60_000, 0)}, 0, 0},
		"first upload is in time":  {25, []setup{local(60_000, 0), waited(60 * sec)}, 0, 0},
		"first upload is too slow": {25, []setup{local(60_000, 0), waited(80 * sec)}, -5, 0.5 / 64},
		"upload is in time":        {10, []setup{waited(5 * sec)}, 90, 0.5},
		"upload is late":           {10, []setup{waited(20 * sec)}, 90, 0.5 / 4},
		"no full object waits":     {9, []setup{waited(20 * sec)}, 91, 0.5},
		"transaction, small lag":   {99, []setup{blocked, waited(20 * sec)}, 1, 0.5},
		"transaction, large lag":   {100, []setup{blocked, ceiling(150)}, 0, 0},
		"later transaction":        {100, []setup{func(_ *keeper, st *stream) { st.Stable = 4 }}, 0, 0.5},
		"everything is uploaded":   {100, []setup{func(_ *keeper, st *stream) { st.LocalStart = 8 }}, 0, 0.5},
		"brief failure":            {30, []setup{failures(2)}, 70, 0.5},
		"lasting failure":          {30, []setup{failures(3), ceiling(150)}, 0, 0},
		"outage":                   {30, []setup{func(k *keeper, _ *stream) { k.bucket.err = errRefused }}, 0, 0},
		"standby":                  {30, []setup{func(_ *keeper, st *stream) { st.Stream.Role = core.RoleFollowing }}, 0, 0},
		"uploads disabled":         {30, []setup{func(_ *keeper, st *stream) { st.Stream.Keep.Tier.Upload = false }}, 0, 0},
	} {
		w := start(t, Options{ObjectBytes: 10 * mib})
		k, l := &w.service.keeper, w.addLog(core.Keep{Tier: core.Tiering{Upload: true, LocalBytes: 100 * mib}}).write(4)
		st := &stream{id: l.ID, TierFigures: l.figures()}
		st.PendingBytes = c.backlog * mib
		for _, setup := range c.setups {
			setup(k, st)
		}
		got, want := k.writeLimit(st), core.WriteLimit{Stream: l.ID, Burst: int64(c.burst * mib), Rate: int64(c.rate * mib)}
		if c.rate != 0 {
			want.DelayMax = 8 * core.Second
		} else {
			equal(t, name+": ceiling", st.throttle.ceiling, 0)
		}
		if max(got.Burst-want.Burst, want.Burst-got.Burst, got.Rate-want.Rate, want.Rate-got.Rate) > 1 || got.DelayMax != want.DelayMax {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func limited() core.Keep { return core.Keep{Tier: core.Tiering{Upload: true, LocalBytes: 4 * mib}} }

func TestLimitIsSentOnlyIfItMayHaveChangedOrIsUsedUp(t *testing.T) {
	w := start(t, Options{ObjectBytes: 8 * mib})
	l, unlimited := w.addLog(limited()), w.addLog(uploading())
	w.until(2 * sec)
	l.write(1)
	unlimited.write(1)
	w.until(4 * sec)
	l.write(1).extraPending = -batchBytes // the same limit, of which the core has used a part
	w.until(6 * sec)
	l.extraPending = 16*mib - 2*batchBytes // no burst is left
	w.slow("Tier open", time.Hour)
	w.until(8 * sec)
	l.Keep.Tier.LocalBytes = 0
	w.until(12 * sec)
	w.expectTimes("Limit", 1, 3, 5, 7, 8, 9)
	equal(t, "last limit", w.limits[5], core.WriteLimit{Stream: l.ID})
}

func TestLimitsEndWithTieredStorage(t *testing.T) {
	w := start(t, Options{ShortTimeouts: func(s *core.Stream) bool { return s.ID == 2 }})
	var want []core.WriteLimit
	for range 12 {
		want = append(want, core.WriteLimit{Stream: w.addLog(limited()).ID})
	}
	w.addLog(uploading())
	w.slow("PUT", 3*sec)
	w.logs[0].write(4)
	w.until(sec)
	equal(t, "longest delays", []core.Time{w.limits[0].DelayMax, w.limits[1].DelayMax}, []core.Time{8 * core.Second, 2 * core.Second})
	w.limits = nil
	for _, l := range w.logs {
		l.Keep = core.Keep{}
	}
	w.logs[0].follower = true
	w.until(3 * sec)
	w.logs[0].follower, w.logs[0].Keep = false, limited()
	w.onNth(1, "Poll", func() error { w.latency = core.Hour; return nil }) // its upload ends before it is noticed again
	w.until(5 * sec)
	equal(t, "uploaded objects", len(w.logs[0].data), 1)
	equal(t, "limits", w.limits, want)
}

func TestLimitFollowsTheMeasuredUploadAtOnce(t *testing.T) {
	w := start(t, Options{})
	w.slow("PUT", 2500*ms)
	w.addLog(core.Keep{Tier: core.Tiering{Upload: true, LocalMs: 60_000}}).write(4)
	w.until(5 * sec)
	w.expectTimes("Limit", 3.5)
	equal(t, "rate: half an object in 2.5 s", w.limits[0].Rate, 80)
}

func TestThrottlingIsReportedWhileItLasts(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(limited())
	l.extraPending = 4 * mib
	for _, step := range []struct {
		until    time.Duration
		delaying bool
		wantMs   int64
	}{{5 * sec, true, 0}, {6 * sec, true, 5000}, {11 * sec, false, 10_000}, {12 * sec, false, 0}, {17 * sec, true, 0}, {18 * sec, true, 5000}} {
		w.delaying = step.delaying
		w.until(step.until)
		var want []Problem
		if step.wantMs != 0 {
			want = []Problem{{Stream: l.ID, Name: l.Name, ThrottledMs: step.wantMs}}
		}
		equal(t, "problems at "+step.until.String(), w.service.Status().Problems, want)
	}
	l.Keep, w.delaying = uploading(), false
	w.run(sec)
	equal(t, "problems without a limit", w.service.Status().Problems, nil)
}
