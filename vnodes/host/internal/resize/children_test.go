package resize

import (
	"errors"
	"fmt"
	"strings"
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

func TestFullDiskSaysWhatToDo(t *testing.T) {
	if err := impossible(fmt.Errorf("create: %w", syscall.ENOSPC)); !strings.Contains(err.Error(), "make room") {
		t.Errorf("no advice in %q", err)
	}
}
