package env

import "github.com/ringcore/ringcore/vnodes/internal/background"

// newBudget returns the budget for background reading. A node's Registry brings the operator's setting, since Config
// is released machinery and gets no new fields.
func newBudget(r Registry) *background.Budget {
	if node, ok := r.(interface{ BackgroundIOPS() int }); ok {
		return background.NewBudget(node.BackgroundIOPS())
	}
	return background.NewBudget(0)
}

func (e *Env) storageHooks() background.Hooks {
	hooks := background.Hooks{Budget: e.Budget, Expires: make(map[string]background.Expires)}
	for _, svc := range e.Services {
		if svc.Expirer != nil {
			hooks.Expires[svc.Name] = svc.Expires
		}
	}
	return hooks
}
