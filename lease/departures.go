package lease

import "context"

// departuresAtOnce is how many holds may be stopping at the same time. Their transfers fill ten
// transactions, which a busy Consul commits well within transferTimeout.
const departuresAtOnce = 400

// departures let holds stop in turns. If thousands stopped at once, the time for a transfer would be over
// before most were sent, and their addresses would have no owner for seconds. The channel has a value for
// each hold that is stopping.
type departures chan struct{}

// inTurn returns a context that ends for the cause of ctx when ctx has ended and the hold has its turn.
// Call done when the hold's function has returned.
func (d departures) inTurn(ctx context.Context) (stop context.Context, done func()) {
	stop, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	hasTurn := make(chan bool, 1)
	forget := context.AfterFunc(ctx, func() {
		select {
		case d <- struct{}{}:
			cancel(context.Cause(ctx))
			hasTurn <- true
		case <-stop.Done():
			hasTurn <- false
		}
	})
	return stop, func() {
		cancel(nil)
		if !forget() && <-hasTurn {
			<-d
		}
	}
}
