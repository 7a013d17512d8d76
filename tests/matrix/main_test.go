package matrix

import (
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestMain(m *testing.M) { testenv.RunSimulations(m) }
