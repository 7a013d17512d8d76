package split

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
)

func TestOnlyALastingFailureCancels(t *testing.T) {
	for cause, cancels := range map[error]bool{syscall.ENOSPC: true, syscall.EIO: false} {
		if err := impossible(fmt.Errorf("sync: %w", cause)); errors.Is(err, ErrImpossible) != cancels || !errors.Is(err, cause) {
			t.Errorf("%v cancels the resize: %v", cause, !cancels)
		}
	}
}
