package repair_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.TuneForSimulations()
	goleak.VerifyTestMain(m)
}
