// Package unknownfields names a service's setting unknown-fields, which decides on a write that cannot keep a stored
// field which the program lacks. A program that has removed the field looks like one that was rolled back, so Ringcore
// cannot decide that alone. Package origin has the default. The package is pure.
package unknownfields

// Name is the setting's name on the command line, and the kind of its metadata.Change.
const Name = "unknown-fields"

// The values of the setting.
const (
	Refuse = "refuse" // the write fails
	Warn   = "warn"   // the write drops the field, and status warns
)

// MetadataVersion is the version of the metadata that stores an operator's choice.
const MetadataVersion = 9

// Valid reports whether value is one of the setting's.
func Valid(value string) bool { return value == Refuse || value == Warn }

// Command returns the command line that gives a service that value.
func Command(service, value string) string {
	return "ringcore service set " + service + " " + Name + "=" + value + " --commit"
}
