package reset

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"syscall"

	"github.com/mdlayher/socket"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// The netlink library can neither filter a dump in the kernel nor destroy an IPv6 socket, and it destroys without
// the cookie. The layouts are those of linux/inet_diag.h.
const (
	attrBytecode  = 1 // INET_DIAG_REQ_BYTECODE
	opLocalIs     = 7 // INET_DIAG_BC_S_COND
	opPeerIs      = 8 // INET_DIAG_BC_D_COND
	timerTimeWait = 3 // in idiag_timer: the socket is closed, whatever its state says

	// connected are the states in which a program or a peer may wait.
	connected = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_FIN_WAIT1 |
		1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING
)

// socketID is struct inet_diag_sockid.
type socketID struct {
	LocalPort, PeerPort [2]byte
	Local, Peer         [16]byte
	Interface           uint32
	// Cookie is unique to the socket. Without it, the kernel would destroy the listener in place of a connection
	// that has ended.
	Cookie [2]uint32
}

// diagRequest is struct inet_diag_req_v2.
type diagRequest struct {
	Family, Protocol, _, _ uint8
	States                 uint32
	ID                     socketID
}

// diagMessage is the beginning of struct inet_diag_msg.
type diagMessage struct {
	Family, _, Timer, _ uint8
	ID                  socketID
}

// List returns the connections whose local address is addr, which need not be bound. It returns no listener.
func (*Kernel) List(ctx context.Context, addr netip.Addr) ([]Conn, error) {
	return list(ctx, opLocalIs, addr)
}

// list returns the connections that have addr at the end that op names.
func list(ctx context.Context, op uint8, addr netip.Addr) (conns []Conn, err error) {
	d, err := openDiag()
	if err != nil {
		return nil, err
	}
	defer d.Close()
	families := []uint8{unix.AF_INET6}
	if addr.Is4() {
		families = append(families, unix.AF_INET)
	}
	for _, family := range families {
		request := diagRequest{Family: family, Protocol: unix.IPPROTO_TCP, States: connected}
		err := d.execute(ctx, unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, request, filter(op, addr), func(m diagMessage) {
			if m.Timer != timerTimeWait {
				conns = append(conns, m.conn())
			}
		})
		if err != nil {
			return nil, explain(err, unix.ENOENT, "CONFIG_INET_TCP_DIAG")
		}
	}
	return conns, nil
}

// Destroy closes the sockets of those connections that still exist. Their programs get ECONNABORTED. It needs
// CAP_NET_ADMIN.
func (k *Kernel) Destroy(ctx context.Context, conns []Conn) error {
	d, err := openDiag()
	if err != nil {
		return err
	}
	defer d.Close()
	return k.each(ctx, conns, func(c Conn) error {
		request := diagRequest{Family: c.family, Protocol: unix.IPPROTO_TCP, ID: c.id}
		return destroyed(d.execute(ctx, unix.SOCK_DESTROY, unix.NLM_F_ACK, request, nil, nil))
	})
}

// destroyed interprets the kernel's answer to SOCK_DESTROY.
func destroyed(answer error) error {
	if errors.Is(answer, unix.ENOENT) || errors.Is(answer, unix.ESTALE) {
		return nil // the connection has ended meanwhile
	}
	return explain(answer, unix.EOPNOTSUPP, "CONFIG_INET_DIAG_DESTROY")
}

// explain names the kernel's option if err is the error that its absence causes.
func explain(err error, absent unix.Errno, option string) error {
	if errors.Is(err, absent) {
		return fmt.Errorf("the kernel lacks %s: %w", option, err)
	}
	return err
}

// filter returns the filter for sockets with an address at one end. An IPv4 address also matches its IPv4-mapped form.
func filter(op uint8, addr netip.Addr) []byte {
	const (
		sizeofOp        = 4
		sizeofCondition = 8
		anyPort         = 0xffffffff
	)
	size := uint8(sizeofOp + sizeofCondition + addr.BitLen()/8)
	// A jump to the end of the program accepts the socket, and a jump beyond it rejects it.
	code := binary.NativeEndian.AppendUint16([]byte{op, size}, uint16(size+sizeofOp))
	code = append(code, uint8(familyOf(addr)), uint8(addr.BitLen()), 0, 0)
	code = binary.NativeEndian.AppendUint32(code, anyPort)
	return nl.NewRtAttr(attrBytecode, append(code, addr.AsSlice()...)).Serialize()
}

func familyOf(addr netip.Addr) int {
	if addr.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func (m diagMessage) conn() Conn {
	end := func(ip [16]byte, port [2]byte) netip.AddrPort {
		addr := netip.AddrFrom16(ip).Unmap()
		if m.Family == unix.AF_INET {
			addr = netip.AddrFrom4([4]byte(ip[:4]))
		}
		return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(port[:]))
	}
	return Conn{Local: end(m.ID.Local, m.ID.LocalPort), Peer: end(m.ID.Peer, m.ID.PeerPort), family: m.Family, id: m.ID}
}

// diag is a socket for sock_diag(7).
type diag struct {
	*socket.Conn
	buffer [32 << 10]byte // the largest part of a dump
}

func openDiag() (*diag, error) {
	conn, err := socket.Socket(unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_SOCK_DIAG, "sock_diag", nil)
	if err != nil {
		return nil, fmt.Errorf("opening sock_diag: %w", explain(err, unix.EPROTONOSUPPORT, "CONFIG_INET_DIAG"))
	}
	return &diag{Conn: conn}, nil
}

// execute sends a request, and calls found for each socket in the answer. The kernel answers without delay.
func (d *diag) execute(ctx context.Context, kind, flags uint16, request diagRequest, attrs []byte, found func(diagMessage)) error {
	header := unix.NlMsghdr{Len: uint32(unix.SizeofNlMsghdr + binary.Size(request) + len(attrs)), Type: kind, Flags: flags | unix.NLM_F_REQUEST}
	out, _ := binary.Append(nil, binary.NativeEndian, header) // both have a fixed size
	out, _ = binary.Append(out, binary.NativeEndian, request)
	if _, err := d.Write(append(out, attrs...)); err != nil {
		return err
	}
	for ctx.Err() == nil {
		n, err := d.Read(d.buffer[:])
		if err != nil {
			return err
		}
		if done, err := parse(d.buffer[:n], found); done || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// parse reads one part of an answer, and reports whether it was the last.
func parse(part []byte, found func(diagMessage)) (done bool, err error) {
	messages, err := syscall.ParseNetlinkMessage(part)
	if err != nil {
		return false, err
	}
	for _, m := range messages {
		if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
			var code int32
			if _, err := binary.Decode(m.Data, binary.NativeEndian, &code); err != nil || code == 0 {
				return true, err
			}
			return true, unix.Errno(-code)
		}
		var message diagMessage
		if _, err := binary.Decode(m.Data, binary.NativeEndian, &message); err != nil {
			return false, err
		}
		found(message)
	}
	return false, nil
}
