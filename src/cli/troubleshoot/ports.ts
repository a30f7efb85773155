/**
 * `hanse troubleshoot ports`: checks whether a server's TCP ports accept connections from this host.
 */
import { connect } from 'node:net'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'

/** A server's default ports: DNS, HTTP, LAN gossip, WAN gossip and server RPC. */
const DEFAULT_PORTS = '8600,8500,8301,8302,8300'
const MAX_PORT = 65_535
/** A timeout is needed because a firewall that drops packets produces no connection error. */
const CONNECT_TIMEOUT_MS = 5_000

/** Parses a comma-separated list of ports. @throws FLAG_VALUE */
function portsOf(text: string): readonly number[] {
  return text.split(',').map((word) => {
    const port = /^ *\d{1,5} *$/.test(word) ? Number(word) : 0
    if (port >= 1 && port <= MAX_PORT) return port
    throw cliError('FLAG_VALUE', { flag: 'ports', value: word, wanted: `a port from 1 to ${MAX_PORT}` })
  })
}

function isOpen(host: string, port: number, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, signal, timeout: CONNECT_TIMEOUT_MS })
    const finish = (open: boolean) => {
      socket.destroy()
      resolve(open)
    }
    socket.once('connect', () => finish(true))
    socket.once('timeout', () => finish(false))
    socket.once('error', () => finish(false))
  })
}

export const command: Command = {
  name: 'troubleshoot ports',
  help: 'Opens and closes a TCP connection to each port. The gossip ports must also be reachable over UDP, which this command does not test.',
  flags: {
    host: { kind: 'string', value: 'address', help: 'Host name or IP address of the server (default: localhost)' },
    ports: { kind: 'string', value: 'ports', help: `Comma-separated list of ports (default: ${DEFAULT_PORTS})` },
  },
  exits: { 1: 'a port is closed' },
  async run({ flags, print, signal }) {
    const host = flags.string('host') ?? 'localhost'
    const ports = portsOf(flags.string('ports') ?? DEFAULT_PORTS)
    const open = await Promise.all(ports.map((port) => isOpen(host, port, signal)))
    for (const [at, port] of ports.entries()) {
      const state = open[at] ? 'open' : 'closed, unreachable, or the connection timed out'
      print(`TCP: Port ${port} on ${host} is ${state}.`)
    }
    return open.every(Boolean) ? 0 : 1
  },
}
