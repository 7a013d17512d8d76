package exact

// Writes implements slot.Log.
func (g *group) Writes(key []byte) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, ok := g.overlay.Find(key)
	return ok
}
