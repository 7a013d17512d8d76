package pressure

// Enders has, by service ID, a function that reports whether a command only ends a transaction. Such a command is not
// refused for overload, since its keys would stay locked. A host.Manager embeds it, as it does a Holder.
type Enders map[uint32]func(cmd []byte) bool

func (all Enders) enders() Enders { return all }

// EndsTransaction asks the Enders of a host.Manager.
func EndsTransaction(host interface{ enders() Enders }, service uint32, cmd []byte) bool {
	ends := host.enders()[service]
	return ends != nil && ends(cmd)
}
