// A strict NAT for TCP. Only an outbound SYN creates a flow, and packets without a flow are dropped without a reset,
// so neither end learns that its connection is gone. Packets from and to a site's public addresses pass unchanged.

package main

import (
	"encoding/binary"
	"net/netip"
	"syscall"
	"time"
)

const (
	firstPort, ports = 1024, 64000
	syn, ack         = 0x02, 0x10
)

// endpoint is an address and a port, in network byte order.
type endpoint [6]byte

type connection struct{ private, remote endpoint }

type flow struct {
	connection
	public   endpoint
	lastUsed time.Time
}

type nat struct {
	address      [4]byte
	idleTimeout  time.Duration
	created      int
	byConnection map[connection]*flow
	byPublic     map[endpoint]*flow
}

func newNat(address [4]byte) *nat {
	return &nat{address: address, byConnection: map[connection]*flow{}, byPublic: map[endpoint]*flow{}}
}

func (n *nat) forget() {
	clear(n.byConnection)
	clear(n.byPublic)
}

func (n *nat) outbound(ip []byte, now time.Time) bool {
	if !netip.AddrFrom4(source.address(ip)).IsPrivate() {
		return true
	}
	tcp := segmentOf(ip)
	if tcp == nil {
		return false
	}
	key := connection{source.read(ip, tcp), destination.read(ip, tcp)}
	f := n.byConnection[key]
	if !n.refresh(f, now) {
		if tcp[13]&(syn|ack) != syn {
			return false
		}
		f = n.create(key, now)
	}
	source.write(ip, tcp, f.public)
	return true
}

func (n *nat) inbound(ip []byte, now time.Time) bool {
	if to := destination.address(ip); to != n.address {
		return !netip.AddrFrom4(to).IsPrivate()
	}
	tcp := segmentOf(ip)
	if tcp == nil {
		return false
	}
	f := n.byPublic[destination.read(ip, tcp)]
	if f == nil || f.remote != source.read(ip, tcp) || !n.refresh(f, now) {
		return false
	}
	destination.write(ip, tcp, f.private)
	return true
}

// refresh reports whether a flow is still known, and if so restarts its idle timeout.
func (n *nat) refresh(f *flow, now time.Time) bool {
	if f == nil || n.idleTimeout > 0 && now.Sub(f.lastUsed) > n.idleTimeout {
		n.remove(f)
		return false
	}
	f.lastUsed = now
	return true
}

// create uses the ports in turn, so a full table loses its oldest flow.
func (n *nat) create(key connection, now time.Time) *flow {
	f := &flow{connection: key, lastUsed: now}
	copy(f.public[:], n.address[:])
	binary.BigEndian.PutUint16(f.public[4:], uint16(firstPort+n.created%ports))
	n.created++
	n.remove(n.byPublic[f.public])
	n.byConnection[key], n.byPublic[f.public] = f, f
	return f
}

func (n *nat) remove(f *flow) {
	if f != nil {
		delete(n.byConnection, f.connection)
		delete(n.byPublic, f.public)
	}
}

// segmentOf returns nil for other protocols and for fragments.
func segmentOf(ip []byte) []byte {
	start := int(ip[0]&0x0f) * 4
	if ip[9] != syscall.IPPROTO_TCP || binary.BigEndian.Uint16(ip[6:])&0x3fff != 0 || len(ip) < start+20 {
		return nil
	}
	return ip[start:]
}

// field locates an endpoint in the IP and TCP headers.
type field struct{ addressAt, portAt int }

var source, destination = field{12, 0}, field{16, 2}

func (f field) address(ip []byte) [4]byte {
	return [4]byte(ip[f.addressAt:])
}

func (f field) read(ip, tcp []byte) (e endpoint) {
	copy(e[:4], ip[f.addressAt:])
	copy(e[4:], tcp[f.portAt:])
	return e
}

func (f field) write(ip, tcp []byte, e endpoint) {
	old := f.read(ip, tcp)
	copy(ip[f.addressAt:], e[:4])
	copy(tcp[f.portAt:], e[4:])
	updateChecksum(ip[10:], old[:4], e[:4])
	updateChecksum(tcp[16:], old[:], e[:])
}

// updateChecksum adjusts a ones' complement checksum for replaced bytes.
func updateChecksum(checksum, before, after []byte) {
	word := binary.BigEndian.Uint16
	sum := uint32(^word(checksum))
	for at := 0; at < len(before); at += 2 {
		sum += uint32(^word(before[at:])) + uint32(word(after[at:]))
	}
	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}
	binary.BigEndian.PutUint16(checksum, ^uint16(sum))
}
