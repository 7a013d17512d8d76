package deferred

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/storage"
)

var someOutbox = hidden.Outbox(1, 2)

func messageWrite(id uint64, flags vnodes.RecordFlags) *storage.Write {
	return &storage.Write{Key: hidden.AppendNumbers(someOutbox.From(id), id), Record: vnodes.Record{Flags: flags}}
}

func TestDeliveredMessageHidesNoLaterOne(t *testing.T) {
	for _, last := range []uint64{2, maxListed + 2} {
		var s sender
		for id := range last {
			s.noticeWrite(messageWrite(id+1, 0), false)
		}
		for id := range last - 1 {
			s.noticeWrite(messageWrite(id+1, vnodes.FlagTombstone), false)
		}
		if first := s.undelivered()[someOutbox]; first == 0 || first > last {
			t.Fatalf("message %d is not sent: the outbox begins at %d", last, first)
		}
		s.noticeWrite(messageWrite(last, vnodes.FlagTombstone), false)
		if listedAll := last <= maxListed; s.idle() != listedAll {
			t.Errorf("after %d messages and their deletions, the outboxes are %v", last, s.undelivered())
		}
	}
}

func TestMessageThatIsWrittenDuringASearchIsKept(t *testing.T) {
	for _, own := range []bool{false, true} {
		var s sender
		s.found(someOutbox, 1)
		s.overdue(time.Now())
		s.noticeWrite(messageWrite(2, 0), own)
		s.caughtUp(someOutbox, 0)
		if s.idle() {
			t.Errorf("the message is forgotten; it was written here: %v", own)
		}
	}
}
