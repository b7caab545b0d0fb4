package netif

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// TestCommands sends several requests at once: the kernel answers each, also after one
// that failed.
func TestCommands(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	h := newHost(t)
	// The answer to a request that nobody waited for.
	_, err := h.commands.conn.Write(delAddr(eth0, prefix("10.77.0.9/32")).appendTo(nil, 0))
	require.NoError(t, err)

	errs := h.commands.execute(
		newAddr(eth0, prefix("10.77.0.100/32"), AgentTag.asProtocol(), 60, unix.NLM_F_CREATE|unix.NLM_F_EXCL),
		newAddr(eth0, prefix("10.77.0.100/32"), AgentTag.asProtocol(), 60, unix.NLM_F_CREATE|unix.NLM_F_EXCL),
		delAddr(eth0+1000, prefix("10.77.0.100/32")),
		delAddr(eth0, prefix("10.77.0.100/32")),
	)
	require.Len(t, errs, 4)
	assert.NoError(t, errs[0])
	assert.ErrorIs(t, errs[1], unix.EEXIST)
	assert.ErrorIs(t, errs[2], unix.ENODEV)
	assert.NoError(t, errs[3])
}

// More answers come than the socket can queue. That fails these requests, and no later one.
func TestCommandsOverflow(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	h := newHost(t)
	require.NoError(t, h.commands.conn.SetsockoptInt(unix.SOL_SOCKET, unix.SO_RCVBUF, 1))
	requests := make([]request, batchSize)
	for i := range requests {
		requests[i] = delAddr(eth0, prefix("10.77.0.9/32"))
	}
	require.ErrorIs(t, h.commands.execute(requests...)[0], unix.ENOBUFS)
	require.ErrorIs(t, h.commands.execute(delAddr(eth0, prefix("10.77.0.9/32")))[0], unix.EADDRNOTAVAIL)
}

func TestCommandsClosed(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	h := newHost(t)
	a, err := h.Bind(eth0, prefix("10.77.0.100/32"), time.Minute)
	require.NoError(t, err)
	require.NoError(t, h.commands.conn.Close())
	restored, err := a.Refresh(time.Minute)
	require.Error(t, err)
	require.False(t, restored)
}

func TestParseAck(t *testing.T) {
	request := delAddr(7, prefix("10.77.0.100/32"))
	ack := func(errno unix.Errno, flags uint16, more ...byte) []byte {
		b := binary.NativeEndian.AppendUint32(nil, 0)
		b = binary.NativeEndian.AppendUint16(b, unix.NLMSG_ERROR)
		b = binary.NativeEndian.AppendUint16(b, flags)
		b = binary.NativeEndian.AppendUint32(b, 5)
		b = binary.NativeEndian.AppendUint32(b, 0)
		b = binary.NativeEndian.AppendUint32(b, uint32(-int32(errno)))
		return append(append(b, request.appendTo(nil, 0)...), more...)
	}
	sentence := []byte{7, 0, nlmsgerrAttrMsg, 0, 'n', 'o', 0, 0}
	for _, tt := range []struct {
		name   string
		ack    []byte
		result string // "": the request was carried out
		is     error
	}{
		{name: "carried out", ack: ack(0, 0)},
		{"refused", ack(unix.EADDRNOTAVAIL, 0), "cannot assign requested address", unix.EADDRNOTAVAIL},
		{"refused with a sentence", ack(unix.EINVAL, unix.NLM_F_ACK_TLVS, sentence...), "invalid argument: no", unix.EINVAL},
	} {
		t.Run(tt.name, func(t *testing.T) {
			seq, result, err := parseAck(tt.ack)
			require.NoError(t, err)
			assert.EqualValues(t, 5, seq)
			if tt.result == "" {
				require.NoError(t, result)
				return
			}
			require.EqualError(t, result, tt.result)
			require.ErrorIs(t, result, tt.is)
		})
	}
	for name, b := range map[string][]byte{
		"empty":          {},
		"short":          ack(0, 0)[:30],
		"not an answer":  request.appendTo(nil, 0),
		"a bad sentence": ack(unix.EINVAL, unix.NLM_F_ACK_TLVS, 99, 0, nlmsgerrAttrMsg, 0),
	} {
		_, _, err := parseAck(b)
		assert.Error(t, err, name)
	}
}
