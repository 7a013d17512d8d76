package bubble

import (
	"errors"
	"os"
)

// Keep writes text to a file that outlives the test, and returns its path or the reason why there is none.
func Keep(name, text string) string {
	f, err := os.CreateTemp("", "ringcore-"+name+"-*.txt")
	if err == nil {
		_, err = f.WriteString(text)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return "not kept: " + err.Error()
	}
	return f.Name()
}
