package recovery

import (
	"testing"

	"github.com/ringcore/ringcore/internal/testenv"
)

func TestMain(m *testing.M) { testenv.RunSimulations(m) }
