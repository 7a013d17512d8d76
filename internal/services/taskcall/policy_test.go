package taskcall

import (
	"io"
	"testing"
	"time"
)

func TestBusyWithoutAPauseBacksOff(t *testing.T) {
	r := Retry{For: time.Hour}
	var age time.Duration
	tries := 0
	for next := new(Again); next != nil; next = r.After(&BusyError{Err: io.EOF}, 1, age) {
		age += next.Pause
		tries++
	}
	if tries > 60 || age < r.For-time.Second || age > r.For {
		t.Errorf("%d tries in %v", tries, age)
	}
}
