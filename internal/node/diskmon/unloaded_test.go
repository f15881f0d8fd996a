package diskmon

import (
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// saturate keeps a device busy that performs one flush at a time. Those of the log take logFlush, and probes take probe.
// It returns a function that stops the load.
func (r *rig) saturate(logFlush, probe time.Duration) (stop func()) {
	device, stopped, done := make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
	for name, d := range map[string]time.Duration{"wal": logFlush, probeName: probe} {
		r.faults.Inject(vfs.Fault{Op: vfs.OpSync, Name: name, Delay: func() {
			device <- struct{}{}
			time.Sleep(d)
			<-device
		}})
	}
	f, err := r.FS().Create(logFile)
	if err != nil {
		r.t.Fatal(err)
	}
	go func() {
		defer close(done)
		for {
			select {
			case <-stopped:
				return
			default:
			}
			if _, err := f.WriteAt(make([]byte, 2*smallBytes), 0); err != nil || f.Sync() != nil {
				r.t.Error("failed to write the log")
				return
			}
		}
	}()
	synctest.Wait()
	return func() {
		close(stopped)
		<-done
		time.Sleep(gateMax) // for the probes in progress
	}
}

func TestUnloadedProbeTellsASlowDiskFromASaturatedOne(t *testing.T) {
	for _, latency := range []time.Duration{2 * time.Millisecond, 150 * time.Millisecond} {
		withMonitor(t, func(r *rig) {
			defer r.saturate(300*time.Millisecond, latency)()
			r.ProbeUnloaded()
			if last, _ := r.run(2 * time.Second); last.Unloaded != core.Time(latency) {
				r.t.Errorf("Unloaded = %v, want %v", time.Duration(last.Unloaded), latency)
			}
		})
	}
}

func TestUnloadedProbeExpires(t *testing.T) {
	withMonitor(t, func(r *rig) {
		defer r.saturate(300*time.Millisecond, 150*time.Millisecond)()
		r.ProbeUnloaded()
		if last, _ := r.run(time.Minute); last.Unloaded != 0 {
			r.t.Errorf("Unloaded = %v a minute after the probe, want 0", time.Duration(last.Unloaded))
		}
	})
}

func TestUnloadedProbesLeaveMostTimeToTheLog(t *testing.T) {
	written := map[bool]int64{}
	for _, probes := range []bool{false, true} {
		withMonitor(t, func(r *rig) {
			defer r.saturate(150*time.Millisecond, 150*time.Millisecond)()
			for range 30 * time.Second / heartbeat {
				if probes {
					r.ProbeUnloaded()
				}
				last, _ := r.run(heartbeat)
				written[probes] = last.Completed.Written
			}
		})
	}
	if written[true] < written[false]*3/4 {
		t.Errorf("%d bytes were flushed with unloaded probes, and %d without", written[true], written[false])
	}
}

func TestHungProbeReleasesTheLog(t *testing.T) {
	withMonitor(t, func(r *rig) {
		r.faults.Inject(vfs.Fault{Op: vfs.OpSync, Name: probeName, After: 1, Delay: func() { <-r.hung }})
		r.ProbeUnloaded()
		before, _ := r.run(heartbeat)
		r.write(logFile, smallBytes, true)
		held, _ := r.run(gateMax / 2)
		released, _ := r.run(gateMax)
		if held.Completed != before.Completed || released.Completed.Written != before.Completed.Written+smallBytes {
			r.t.Errorf("completed %+v, then %+v, then %+v; want the log's flush only at the end", before.Completed, held.Completed, released.Completed)
		}
	})
}
