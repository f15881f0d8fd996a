package stats

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/service/counters"
)

// Broker counts what this node did for one broker name: clients ask for the figures of those.
type Broker struct {
	put   meter // messages stored
	given meter // messages that clients were given
	found meter // reads that gave some
	miss  meter // and those that gave none

	bytes, failed atomic.Int64 // of what was to be stored
	slowest       atomic.Int64 // ms until a message held
	slowestRead   atomic.Int64 // ms until a message was given that was there

	times     [len(steps) + 1]atomic.Int64 // of stores within this minute: see steps
	last      [len(steps) + 1]int64        // within the one before
	lastIs    bool
	nextTimes core.Time
}

// Broker gives the figures of a broker name.
func (f *Figures) Broker(name string) *Broker {
	f.mu.RLock()
	b := f.brokers[name]
	f.mu.RUnlock()
	if b == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		if b = f.brokers[name]; b == nil {
			b = &Broker{}
			f.brokers[name] = b
		}
	}
	return b
}

// steps are the ms at which a class of times ends, finer where most of them are.
var steps = func() (all [75]int64) {
	at, i := int64(0), 0
	for _, s := range [][2]int64{{1, 20}, {2, 15}, {5, 10}, {10, 10}, {50, 6}, {100, 5}, {1000, 9}} {
		for range s[1] {
			at += s[0]
			all[i], i = at, i+1
		}
	}
	return all
}()

func (b *Broker) stored(messages, bytes int, took core.Time) {
	b.put.count.Add(int64(messages))
	b.bytes.Add(int64(bytes))
	ms := int64(took / core.Millisecond)
	raise(&b.slowest, ms)
	class := 0
	for class < len(steps) && steps[class] <= ms {
		class++
	}
	b.times[class].Add(1)
}

func raise(to *atomic.Int64, v int64) {
	for was := to.Load(); v > was && !to.CompareAndSwap(was, v); was = to.Load() {
	}
}

// Failed counts a message that could not be stored.
func (b *Broker) Failed() { b.failed.Add(1) }

// Missed counts a read that gave no message.
func (b *Broker) Missed() { b.miss.count.Add(1) }

// Read notes how long a client waited for a message that was there.
func (b *Broker) Read(took core.Time) { raise(&b.slowestRead, int64(took/core.Millisecond)) }

func (b *Broker) sample(now core.Now) {
	for _, m := range []*meter{&b.put, &b.given, &b.found, &b.miss} {
		m.sample(now)
	}
	if now.Mono < b.nextTimes {
		return
	}
	b.lastIs = b.nextTimes != 0
	b.nextTimes = now.Mono + 60*core.Second
	for i := range b.times {
		if b.lastIs {
			b.last[i] = b.times[i].Swap(0)
		}
	}
}

// Table gives the figures under the names and in the forms that RocketMQ has for them.
func (f *Figures) Table(broker string) map[string]string {
	b := f.Broker(broker)
	f.mu.RLock()
	defer f.mu.RUnlock()
	n := func(v int64) string { return strconv.FormatInt(v, 10) }
	messages, bytes, mean := b.put.count.Load(), b.bytes.Load(), 0.0
	if messages > 0 {
		mean = float64(bytes) / float64(messages)
	}
	times := b.last
	if !b.lastIs {
		for i := range times {
			times[i] = b.times[i].Load()
		}
	}
	given := rates(&b.given)
	return map[string]string{
		"putTps": rates(&b.put), "getTransferedTps": given, "getTransferredTps": given,
		"getFoundTps": rates(&b.found), "getMissTps": rates(&b.miss), "getTotalTps": rates(&b.found, &b.miss),
		"msgPutTotalTodayNow": n(messages), "msgGetTotalTodayNow": n(b.given.count.Load()),
		"msgPutTotalTodayMorning": n(b.put.morning), "msgGetTotalTodayMorning": n(b.given.morning),
		"msgPutTotalYesterdayMorning": n(b.put.yesterday), "msgGetTotalYesterdayMorning": n(b.given.yesterday),
		"putMessageTimesTotal": n(messages), "putMessageSizeTotal": n(bytes), "putMessageFailedTimes": n(b.failed.Load()),
		"putMessageAverageSize":   strconv.FormatFloat(mean, 'f', 2, 64),
		"putMessageEntireTimeMax": n(b.slowest.Load()), "getMessageEntireTimeMax": n(b.slowestRead.Load()),
		"putMessageDistributeTime": distribution(&times),
		"putLatency99":             percentile(&times, 0.99), "putLatency999": percentile(&times, 0.999),
		"runtime": since(f.now.Mono - f.began.Mono), "bootTimestamp": n(int64(f.began.Wall)),
	}
}

func since(d core.Time) string {
	s := int64(d / core.Second)
	return fmt.Sprintf("[ %d days, %d hours, %d minutes, %d seconds ]", s/86400, s/3600%24, s/60%60, s%60)
}

// classes are those in which RocketMQ shows how long stores took: where each ends.
var classes = []struct {
	name string
	end  int64 // ms
}{{"<=0ms", 1}, {"0~10ms", 10}, {"10~50ms", 50}, {"50~100ms", 100}, {"100~200ms", 200}, {"200~500ms", 500},
	{"500ms~1s", 1000}, {"1~2s", 2000}, {"2~3s", 3000}, {"3~4s", 4000}, {"4~5s", 5000}, {"5~10s", 10000}, {name: "10s~"}}

func distribution(times *[len(steps) + 1]int64) string {
	sums, c := make([]int64, len(classes)), 0
	for i, n := range times {
		for c < len(classes)-1 && (i == len(steps) || steps[i] > classes[c].end) {
			c++
		}
		sums[c] += n
	}
	var out strings.Builder
	for i, c := range classes {
		fmt.Fprintf(&out, "[%s]:%d ", c.name, sums[i])
	}
	return out.String()
}

// percentile gives within how many ms this share of stores was done.
func percentile(times *[len(steps) + 1]int64, share float64) string {
	total := int64(0)
	for _, n := range times {
		total += n
	}
	at, passed, from := share*float64(total), 0.0, int64(0)
	for i, end := range steps {
		if n := float64(times[i]); n > 0 && at <= passed+n {
			return strconv.FormatFloat(float64(from)+float64(end-from)*(at-passed)/n, 'f', 2, 64)
		}
		passed, from = passed+float64(times[i]), end
	}
	if total == 0 {
		from = 0
	}
	return strconv.FormatFloat(float64(from), 'f', 2, 64)
}

// meter counts and keeps ten minutes of samples, one a second.
type meter struct {
	count              atomic.Int64
	past               counters.Series[int64]
	next               core.Time
	day                int // of the year, in this machine's zone
	morning, yesterday int64
}

const (
	meterEvery = core.Second
	meterKeeps = 10 * time.Minute
)

func (m *meter) sample(now core.Now) {
	if now.Mono < m.next {
		return
	}
	m.next = now.Mono + meterEvery
	m.past.Add(int64(now.Mono/core.Millisecond), m.count.Load(), meterKeeps)
	if day := time.UnixMilli(int64(now.Wall)).YearDay(); day != m.day {
		if m.day != 0 {
			m.yesterday, m.morning = m.morning, m.count.Load()
		}
		m.day = day
	}
}

// rates gives how many a second some meters counted together within 10 s, a minute and ten minutes.
func rates(ms ...*meter) string {
	var all []string
	for _, period := range []time.Duration{10 * time.Second, time.Minute, meterKeeps} {
		rate := 0.0
		for _, m := range ms {
			rate += counters.Rate(m.past, period)
		}
		all = append(all, strconv.FormatFloat(rate, 'f', 2, 64))
	}
	return strings.Join(all, " ")
}
