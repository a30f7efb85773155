/**
 * Closes connections whose peer has silently died while data was on its way.
 *
 * TCP keepalive covers only idle connections. With unacknowledged data, Linux retransmits for 15 minutes, and Node
 * cannot set `TCP_USER_TIMEOUT`. The proxies therefore read the kernel's retransmission counts. A peer that is alive
 * but does not read causes no retransmissions.
 */
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { bytesToIp, type Clock, canonicalHost, type Timer } from '#base'

const CHECK_INTERVAL_MS = 5_000
/**
 * Matches a socket in /proc/net/tcp with six or more consecutive retransmission timeouts. Six take 13 s in a LAN, and
 * 22 s at a round-trip time of 150 ms. The groups are the local port, the peer's address and the peer's port.
 */
const STALLED_SOCKET = /^ *\d+: \w+:(\w{4}) (\w+):(\w{4}) \w\w \S+ \S+ (?!0{7}[0-5])\w{8} /gm

/** Returns an empty text on systems other than Linux, or without IPv6. */
const readKernelTable = (name: string): Promise<string> => readFile(`/proc/net/${name}`, 'latin1').catch(() => '')

async function retransmittedSegments(): Promise<string | undefined> {
  const [names = '', values = ''] = (await readKernelTable('snmp')).match(/^Tcp:.*/gm) ?? []
  return values.split(' ')[names.split(' ').indexOf('RetransSegs')]
}

async function stalledSockets(): Promise<ReadonlySet<string>> {
  const table = (await readKernelTable('tcp')) + (await readKernelTable('tcp6'))
  return new Set(
    [...table.matchAll(STALLED_SOCKET)].map(([, localPort = '', address = '', port = '']) => {
      // The kernel prints an address as little-endian 32-bit words.
      const host = bytesToIp(Buffer.from(address, 'hex').swap32())
      return `${Number.parseInt(localPort, 16)} ${host} ${Number.parseInt(port, 16)}`
    }),
  )
}

/** Destroys the stalled ones among `sockets()`, until the returned timer is cancelled. */
export function startDeadPeerChecks(clock: Clock, sockets: () => Iterable<Socket>): Timer {
  let retransmitted: string | undefined
  return clock.every(CHECK_INTERVAL_MS, async () => {
    const before = retransmitted
    retransmitted = await retransmittedSegments()
    // The socket tables are costly to read.
    if (retransmitted === before) return
    const stalled = await stalledSockets()
    if (stalled.size === 0) return
    for (const socket of sockets()) {
      const { localPort, remoteAddress = '', remotePort } = socket
      if (stalled.has(`${localPort} ${canonicalHost(remoteAddress)} ${remotePort}`)) socket.destroy()
    }
  })
}
