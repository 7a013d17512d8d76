package entities

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// BenchmarkOldestPoint asks for the first point of a series on a real disk: of one that has had only 1,000, and of
// one whose 299,000 older points were deleted.
func BenchmarkOldestPoint(b *testing.B) {
	const total, kept, batch = 300_000, 1000, 5000
	fill := typed.Command[span, none]{Service: service, Name: "fill"}
	oldest := typed.Query[none, int]{Service: service, Name: "oldest"}
	c := testcluster.Start(b, 1, config(1, func() ringcore.Vnode {
		return append(seriesMethods(),
			fill.By(func(tx *ringcore.Tx, s span) (_ none, err error) {
				for i := s.From; i < s.To; i++ {
					err = points.Put(tx, at(i), i)
				}
				return none{}, err
			}),
			oldest.By(func(tx *ringcore.Tx, _ none) (int, error) {
				for _, v := range points.Ascend(tx, "", "") {
					return v, nil
				}
				return 0, nil
			}))
	}))
	do(b, c, fill, "fresh", span{From: total - kept, To: total})
	for i := 0; i < total; i += batch {
		do(b, c, fill, "trimmed", span{From: i, To: i + batch})
	}
	began := time.Now()
	do(b, c, trim, "trimmed", span{To: total - kept})
	deleted := time.Since(began)
	awaitLive(b, c, 1, 2*kept+3)
	removed := time.Since(began)
	for _, key := range []string{"fresh", "trimmed"} {
		b.Run(key, func(b *testing.B) {
			for b.Loop() {
				want(b, "the oldest point", do(b, c, oldest, key, none{}), total-kept)
			}
			if key == "trimmed" {
				b.ReportMetric(deleted.Seconds()*1000, "ms-to-delete")
				b.ReportMetric(removed.Seconds()*1000, "ms-to-remove")
			}
		})
	}
}
