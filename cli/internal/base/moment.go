package base

import (
	"regexp"
	"strings"
	"time"
)

// ReadMoment reads a time as people and programs write it, or as in "10m ago". Without a zone it is in that of now.
func ReadMoment(text string, now time.Time) (time.Time, bool) {
	if ago, ok := strings.CutSuffix(text, "ago"); ok || strings.HasPrefix(text, "-") {
		d, err := ParseDuration(shortUnits(strings.TrimPrefix(strings.TrimSpace(ago), "-")))
		return now.Add(-d.Abs()), err == nil
	}
	if digits, ok := strings.CutPrefix(text, "@"); ok {
		sinceEpoch, err := time.ParseDuration(digits + "s")
		return time.Unix(0, 0).Add(sinceEpoch), err == nil
	}
	if timeOfDay.MatchString(text) {
		text = now.Format(time.DateOnly) + " " + text
	}
	for _, layout := range momentLayouts() {
		t, err := time.ParseInLocation(layout, strings.ToUpper(text), now.Location())
		if err == nil && (strings.Contains(layout, "07") || knownZone(t, now)) {
			return t, true
		}
	}
	return time.Time{}, false
}

var timeOfDay = regexp.MustCompile(`^\d\d?:`)

// momentLayouts are the forms in which logs, databases and date print times. Seconds may have a fraction.
func momentLayouts() []string {
	layouts := []string{time.RFC1123, time.RFC1123Z, time.UnixDate, time.RubyDate, time.ANSIC}
	zones := []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07", " MST", " -0700 MST"}
	for _, zone := range zones {
		layouts = append(layouts, "20060102T150405"+zone)
		for _, day := range []string{"2006-01-02T", "2006-01-02 ", "2006/01/02 "} {
			layouts = append(layouts, day+"15:04:05"+zone, day+"15:04"+zone)
		}
	}
	return layouts
}

// knownZone reports whether t is in UTC or in the zone of now. Package time takes any other abbreviation for UTC.
func knownZone(t, now time.Time) bool {
	name, _ := t.Zone()
	return t.Location() == now.Location() || name == "UTC" || name == "GMT"
}

var unitWord = regexp.MustCompile(`(\d) *(?:(w)eek|(d)ay|(h)our|(m)in(?:ute)?|(s)ec(?:ond)?)s?\b`)

// shortUnits turns "1 hour 5 min" into "1h5m".
func shortUnits(text string) string {
	return strings.ReplaceAll(unitWord.ReplaceAllString(text, "$1$2$3$4$5$6"), " ", "")
}
