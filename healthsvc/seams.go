package healthsvc

import "github.com/quorumwise/quorumwise/healthsvc/internal/sockowner"

// The simulation in e2e replaces this variable by name, because the kernel does not know its connections.
var ownerOfPeer = sockowner.OfPeer
