// One direction of the link: random loss, then a tail-drop queue in front of the bandwidth limit, then the delay.

package main

import (
	"bytes"
	"math/rand"
	"os"
	"time"
)

const maxPacketsInFlight = 1 << 15

type packet struct {
	data    []byte
	arrival time.Time
}

// carry never reorders packets. admit may rewrite a packet, and returns false to drop it.
func (l *link) carry(from, to *os.File, admit func([]byte, time.Time) bool, seed int64) {
	inFlight := make(chan packet, maxPacketsInFlight)
	go deliver(inFlight, to)
	random := rand.New(rand.NewSource(seed))
	buffer := make([]byte, 1<<16)
	var busyUntil time.Time
	for {
		size, err := from.Read(buffer)
		check(err)
		data, now := buffer[:size], time.Now()
		if size < 20 || data[0]>>4 != 4 {
			continue
		}
		if busyUntil.Before(now) {
			busyUntil = now
		}
		l.Lock()
		switch {
		case random.Float64() < l.Loss:
			l.Lost++
		case !admit(data, now):
			l.Refused++
		case busyUntil.Sub(now) > milliseconds(l.QueueMs) || len(inFlight) == cap(inFlight):
			l.Overflowed++
		default:
			if l.Megabits > 0 {
				busyUntil = busyUntil.Add(milliseconds(float64(size) * 8 / (l.Megabits * 1000)))
			}
			l.Delivered++
			inFlight <- packet{bytes.Clone(data), busyUntil.Add(milliseconds(l.DelayMs))}
		}
		l.Unlock()
	}
}

func deliver(inFlight <-chan packet, to *os.File) {
	for each := range inFlight {
		time.Sleep(time.Until(each.arrival))
		// A write fails while the device is down, which is one more way to lose a packet.
		_, _ = to.Write(each.data)
	}
}
