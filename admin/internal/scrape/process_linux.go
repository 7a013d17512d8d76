package scrape

import "github.com/prometheus/procfs"

// Process adds those of the process_… metrics that /proc has.
func (s *Scrape) Process() {
	self, err := procfs.Self()
	if err != nil {
		return
	}
	if stat, err := self.Stat(); err == nil {
		s.figure("process_cpu_seconds_total", "CPU time in user and system mode.", stat.CPUTime())
		s.figure("process_resident_memory_bytes", "Resident memory.", float64(stat.ResidentMemory()))
		s.figure("process_virtual_memory_bytes", "Virtual memory.", float64(stat.VirtualMemory()))
		if started, err := stat.StartTime(); err == nil {
			s.figure("process_start_time_seconds", "Unix time of the start.", started)
		}
	}
	if open, err := self.FileDescriptorsLen(); err == nil {
		s.figure("process_open_fds", "Open file descriptors.", float64(open))
	}
	if limits, err := self.Limits(); err == nil {
		s.figure("process_max_fds", "The limit of open file descriptors.", float64(limits.OpenFiles))
		s.figure("process_virtual_memory_max_bytes", "The limit of virtual memory.", float64(limits.AddressSpace))
	}
	if net, err := self.Netstat(); err == nil && net.InOctets != nil && net.OutOctets != nil {
		s.figure("process_network_receive_bytes_total", "Bytes received in the network namespace.", *net.InOctets)
		s.figure("process_network_transmit_bytes_total", "Bytes sent in the network namespace.", *net.OutOctets)
	}
}
