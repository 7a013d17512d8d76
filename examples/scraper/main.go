// Scraper checks a list of web servers. The nodes share the list: each target is checked by the leader of its partition.
package main

import (
	"context"
	"flag"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

// result is the state of a target.
type result struct {
	Up    bool
	At    time.Time
	Token uint64 `json:",string"` // of the leadership that has checked it
}

var (
	report = typed.Command[result, struct{}]{Service: "scraper", Name: "report"}
	last   = typed.Query[struct{}, result]{Service: "scraper", Name: "last"}
)

type settings struct {
	targets []string
	every   time.Duration
	check   func(ctx context.Context, target string) (up bool)
}

type scraper struct {
	typed.Methods
	*settings
}

func (s *settings) service() ringcore.Service {
	methods := typed.Methods{report.By(typed.Update(onReport)), last.By(typed.Read(onLast))}
	return ringcore.Service{Name: "scraper", New: func(ringcore.Partition) ringcore.Vnode { return scraper{methods, s} }}
}

func (s scraper) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	mine := slices.DeleteFunc(slices.Clone(s.targets), func(target string) bool { return !lead.Owns("", []byte(target)) })
	for {
		for _, target := range mine {
			r := result{Up: s.check(ctx, target), At: time.Now(), Token: lead.Token()}
			_, _ = report.Do(ctx, lead, target, r) // the next round reports again
		}
		select {
		case <-time.After(s.every):
		case <-lead.Resigning(): // also closed when ctx has ended
			return nil
		}
	}
}

// onReport ignores a former leader that has not noticed its successor yet.
func onReport(_ *ringcore.Tx, stored *result, r result) (struct{}, error) {
	if r.Token >= stored.Token {
		*stored = r
	}
	return struct{}{}, nil
}

func onLast(_ *ringcore.Tx, stored result, _ struct{}) (result, error) { return stored, nil }

func checkHTTP(ctx context.Context, target string) (up bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target, nil)
	if err != nil {
		return false
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	_ = res.Body.Close() // only the status counts
	return res.StatusCode == http.StatusOK
}

func main() {
	s := &settings{check: checkHTTP}
	cli.Program{
		Config: ringcore.Config{Services: []ringcore.Service{s.service()}, WithoutKV: true},
		Flags: func(fs *flag.FlagSet) {
			fs.DurationVar(&s.every, "every", time.Second, "pause between two rounds of checks")
			fs.Func("targets", "HOST:PORT of web servers, with commas between", func(list string) error {
				s.targets = strings.Split(list, ",")
				return nil
			})
		},
	}.Main()
}
