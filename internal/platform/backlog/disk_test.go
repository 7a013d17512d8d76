package backlog

import "testing"

func TestDiskEmptiesHoweverItsWritesEnd(t *testing.T) {
	for _, order := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		for durable := range 1 << 3 {
			var d Disk
			writes := [...]Write{d.Begin(100_000), d.Begin(70_000), d.Begin(300_000)}
			for _, i := range order {
				writes[i].End(durable>>i&1 == 1)
			}
			if d.Backlog() < 0 || d.Backlog() >= sampleBytes {
				t.Errorf("order %v, durable %03b: %d bytes are left", order, durable, d.Backlog())
			}
		}
	}
}

func TestOnlyADurableWriteSpeaksForEarlierOnes(t *testing.T) {
	var d Disk
	d.Begin(10 * Small)
	d.Begin(Small).End(false)
	if d.HasRoom() {
		t.Error("a refusal has made room")
	}
	d.Begin(Small).End(true)
	if !d.HasRoom() {
		t.Error("an unanswered write holds up a disk that has stored a later one")
	}
}
