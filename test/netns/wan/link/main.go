// A WAN link in user space, for kernels without netem. It carries IPv4 packets between two TUN devices.
//
// Arguments: the site's device, the internet's device, the NAT's address, and the seed of the packet loss.
// Each line of standard input is a command in JSON, and is answered with a line of counters. It exits with its input.
package main

import (
	"encoding/json"
	"io"
	"log"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// shape applies to each direction separately.
type shape struct {
	DelayMs, Loss, Megabits, QueueMs, NatIdleMs float64
}

type counters struct {
	Delivered  int `json:"delivered"`
	Lost       int `json:"lost"`
	Overflowed int `json:"overflowed"`
	Refused    int `json:"refused"`
}

// link is the state that both directions and the commands share.
type link struct {
	sync.Mutex
	shape
	counters
}

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: link SITE-DEVICE INTERNET-DEVICE NAT-ADDRESS SEED")
	}
	site, internet := openTun(os.Args[1]), openTun(os.Args[2])
	nat := newNat(netip.MustParseAddr(os.Args[3]).As4())
	seed, err := strconv.ParseInt(os.Args[4], 10, 64)
	check(err)
	var l link
	go l.carry(site, internet, nat.outbound, 2*seed)
	go l.carry(internet, site, nat.inbound, 2*seed+1)

	commands, replies := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	commands.DisallowUnknownFields()
	for {
		// Fields that the command omits keep their values.
		command := struct {
			shape
			ForgetFlows bool
		}{shape: l.shape}
		if err = commands.Decode(&command); err == io.EOF {
			return
		}
		check(err)
		l.Lock()
		l.shape = command.shape
		nat.idleTimeout = milliseconds(l.NatIdleMs)
		if command.ForgetFlows {
			nat.forget()
		}
		check(replies.Encode(l.counters))
		l.Unlock()
	}
}

// openTun creates a device, which keeps working when it is moved to another namespace.
func openTun(name string) *os.File {
	fd, err := syscall.Open("/dev/net/tun", syscall.O_RDWR|syscall.O_NONBLOCK, 0)
	check(os.NewSyscallError("open /dev/net/tun", err))
	request := struct {
		name  [syscall.IFNAMSIZ]byte
		flags uint16
		_     [22]byte
	}{flags: syscall.IFF_TUN | syscall.IFF_NO_PI}
	copy(request.name[:], name)
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), syscall.TUNSETIFF, uintptr(unsafe.Pointer(&request)))
	if errno != 0 {
		log.Fatalf("create device %q: %v", name, errno)
	}
	return os.NewFile(uintptr(fd), name)
}

func milliseconds(ms float64) time.Duration {
	return time.Duration(ms * float64(time.Millisecond))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
