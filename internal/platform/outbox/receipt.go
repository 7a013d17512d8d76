package outbox

import "math"

// A receipt is an empty reply by which a node says that bytes are arriving. The sender needs it because its pings
// queue behind what it has written before. Nodes of all releases ignore a reply to no request; a client has to ask.
const (
	// ReceiptID is the ID of a receipt, which no request has.
	ReceiptID = math.MaxUint64
	// CapReceipts in a client's hello asks for receipts.
	CapReceipts = "receipts"
)
