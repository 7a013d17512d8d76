package admin

import "time"

// ClockView is the cluster's time, by which timers fire and values expire.
type ClockView struct {
	Time time.Time `json:"time"`
	// Lead is how far the stamps that order writes are ahead, after clocks were set back. It shrinks by itself.
	Lead float64 `json:"lead_seconds,omitempty"`
	// Doubts say why the time may be wrong. They are among the warnings too.
	Doubts []string `json:"doubts,omitempty"`
}
