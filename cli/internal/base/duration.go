package base

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// longUnits are the units that time.ParseDuration lacks, in the order in which they are written.
var longUnits = []struct {
	name   string
	length time.Duration
}{{"w", 7 * 24 * time.Hour}, {"d", 24 * time.Hour}}

var errDuration = errors.New("write a duration such as 90s, 12h, 7d, 2w or 1d12h")

// ParseDuration is time.ParseDuration, but the text may begin with whole numbers of weeks, and of days of 24 hours:
// 2w, 7d, 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	var long time.Duration
	rest := text
	for _, unit := range longUnits {
		count, after, ok := strings.Cut(rest, unit.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseUint(count, 10, 63)
		if err != nil || time.Duration(n) > (math.MaxInt64-long)/unit.length {
			return 0, errDuration
		}
		long += time.Duration(n) * unit.length
		rest = after
	}
	if rest == "" && text != "" {
		return long, nil
	}
	d, err := time.ParseDuration(rest)
	if err != nil || d < 0 && rest != text || d > math.MaxInt64-long {
		return 0, errDuration
	}
	return long + d, nil
}

// DurationFlag adds a flag that takes what ParseDuration does.
func DurationFlag(cmd *cobra.Command, to *time.Duration, name string, preset time.Duration, usage string) {
	*to = preset
	cmd.Flags().Var((*duration)(to), name, usage)
}

type duration time.Duration

func (d *duration) Type() string { return "duration" }

func (d *duration) String() string {
	if *d == 0 {
		return "0" // which help does not show as a default
	}
	return time.Duration(*d).String()
}

func (d *duration) Set(text string) error {
	parsed, err := ParseDuration(text)
	*d = duration(parsed)
	return err
}
