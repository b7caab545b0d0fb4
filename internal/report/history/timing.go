package history

import "time"

const (
	// longestBatch is how long a write waits at most while addresses keep moving. They need Consul more.
	longestBatch = 5 * time.Second
	// lastWrite limits the write at the end of the process. The session's end runs beside it, and may take longer.
	lastWrite = time.Second

	// shortestOutage is the shortest that can end a session, less the timeout of the first request.
	shortestOutage = 5 * time.Second

	// A member marks its journal as seen and deletes expired ones firstUpkeep after its start, and then daily.
	firstUpkeep    = 10 * time.Minute
	upkeepInterval = 24 * time.Hour
	// retention is how long the journal of a member that has gone stays.
	retention = 30 * 24 * time.Hour
)
