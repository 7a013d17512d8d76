package serve

import (
	"os"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// makeTempDir creates the data directory of dev --temp. from says where each setting comes from.
// Only the flag overrides a data directory, and only one from the environment or the file: data that was meant
// to stay must not be deleted because of a forgotten setting.
func (a *app) makeTempDir(from map[string]string) (string, error) {
	overrides := from["temp"] == "flag" && from["data-dir"] != "flag"
	if from["data-dir"] != "" && !overrides {
		return "", base.Usagef("leave one out: --data-dir keeps the data, and --temp deletes it when dev stops",
			"both --temp (%s) and --data-dir (%s) are set", from["temp"], from["data-dir"])
	}
	dir, err := os.MkdirTemp("", a.Name()+"-dev-")
	if err != nil {
		return "", base.Failf(base.ExitFailed, "set TMPDIR to a directory that you can write to", "create a temporary data directory: %w", err)
	}
	return dir, nil
}

func (a *app) removeTempDir(dir string) {
	if err := os.RemoveAll(dir); err != nil {
		a.Note("note: the temporary data was not deleted: %v", err)
	}
}

// dataNote tells where the cluster's data is, and whether it is left from an earlier start or will be deleted.
// It must be called before the nodes start.
func (o *devOptions) dataNote(configs []ringcore.Config) string {
	if o.temp {
		return "Its temporary folder " + o.dir + " is then deleted."
	}
	note := "Its folder is " + o.dir + "."
	for i := range configs {
		if used, _ := traces(configs[i].Dir); used {
			return note + "\nThis cluster continues from an earlier start. For an empty one, use --temp."
		}
	}
	return note
}
