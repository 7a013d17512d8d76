package base

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// ParseDuration is time.ParseDuration, but the text may begin with a whole number of days of 24 hours: 7d, 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	const day = 24 * time.Hour
	days, rest, ok := strings.Cut(text, "d")
	if !ok {
		return time.ParseDuration(text)
	}
	n, err := strconv.ParseUint(days, 10, 16)
	var d time.Duration
	if err == nil && rest != "" {
		d, err = time.ParseDuration(rest)
	}
	if err != nil || d < 0 || d > math.MaxInt64-time.Duration(n)*day {
		return 0, errors.New("write a duration such as 90s, 12h, 7d or 1d12h")
	}
	return time.Duration(n)*day + d, nil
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
