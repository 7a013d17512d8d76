package cut

// SetRoom limits the bytes of the archive's tails.
func (c *Part) SetRoom(bytes int64) { c.archiveRoom.Store(bytes) }

// Room is how many bytes the archive's tails may still take.
func (c *Part) Room() int64 { return c.archiveRoom.Load() }
