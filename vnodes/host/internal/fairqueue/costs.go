package fairqueue

import "time"

const samples = 8

// costs predicts how long a call takes from the last few. It ignores the longest of those, because a single pause of
// the process or read of the disk must not get a burst refused.
type costs struct {
	last  [samples]time.Duration
	count uint64
	mean  time.Duration // 0 until known
	high  time.Duration // the second longest
}

func (c *costs) known() bool { return c.count >= samples }

func (c *costs) add(took time.Duration) {
	c.last[c.count%samples] = took
	c.count++
	var sum, longest, second time.Duration
	for _, d := range &c.last {
		sum += d
		second = max(second, min(d, longest))
		longest = max(longest, d)
	}
	c.high = second
	if c.known() {
		c.mean = (sum - longest) / (samples - 1)
	}
}
