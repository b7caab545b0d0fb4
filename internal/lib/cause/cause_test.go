package cause

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOf(t *testing.T) {
	lost := RemovedLock.Errorf("session lost")
	for want, err := range map[Cause]error{
		"":          io.EOF,
		RemovedLock: fmt.Errorf("released: %w", Failure.Default(lost)),
		Outage:      Outage.Errorf("%w: no renewal", lost),
		Failure:     Failure.Default(io.EOF),
	} {
		assert.Equal(t, want, Of(err), "%v", err)
	}
}

func TestWrapKeepsTheError(t *testing.T) {
	assert.ErrorIs(t, Stop.Wrap(io.EOF), io.EOF)
	assert.EqualError(t, Stop.Wrap(io.EOF), io.EOF.Error())
}
