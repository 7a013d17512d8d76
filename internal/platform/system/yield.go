package system

import "time"

// Yielder keeps bulk work from delaying requests. The zero value is ready, for one goroutine at a time.
type Yielder struct{ bytes int }

const (
	yieldBytes = 64 << 10

	// A process whose processors are all busy polls the network only every 10 ms. After a wait of
	// slowYield or more, the work goes on for about as long, so that it is not starved.
	slowYield  = 5 * time.Millisecond
	bytesPerMS = 256 << 10
)

// After accounts for work on n bytes. Every yieldBytes it lets requests run.
func (y *Yielder) After(n int) {
	y.bytes += n
	if y.bytes < yieldBytes {
		return
	}
	began := time.Now()
	yield()
	y.bytes = 0
	if time.Since(began) >= slowYield {
		y.bytes = -int(min(time.Since(began).Milliseconds(), 100)) * bytesPerMS
	}
}
