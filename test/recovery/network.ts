/**
 * Partitions the loopback network between the machines that run inside this process. Each has its own IP address.
 */
import { subscribe } from 'node:diagnostics_channel'
import { Socket } from 'node:net'
import { currentGuest } from './fast-time.ts'

/** The address of programs that all machines can always reach, such as etcd. */
const SHARED_HOST = '127.0.0.1'

const isolated = new Set<string>()
/** The open connections between machines, each with the addresses of its ends. */
const links = new Map<Socket, readonly string[]>()

const failure = (code: string) => Object.assign(new Error(`connect ${code}`), { code, syscall: 'connect' })

/** Closes a machine's connections with the other machines, and makes new ones fail. */
export function isolate(host: string): void {
  isolated.add(host)
  for (const [socket, ends] of links) if (ends.includes(host)) socket.destroy(failure('ECONNRESET'))
}

export const reconnect = (host: string): void => void isolated.delete(host)
export const isIsolated = (host: string): boolean => isolated.has(host)

/** Subjects all later TCP connections of this process to the partitions. Call it once. */
export function interceptConnections(): void {
  const { connect } = Socket.prototype
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
    const [from, to] = [currentGuest.getStore()?.host, Object(args.flat()[0]).host]
    if (from && to && from !== to && to !== SHARED_HOST) {
      if (isolated.has(from) || isolated.has(to)) {
        process.nextTick(() => this.destroy(failure('EHOSTUNREACH')))
        return Object.assign(this, { connecting: true })
      }
      links.set(this, [from, to])
      this.once('close', () => links.delete(this))
    }
    // A delayed ACK would last for seconds on the fast clock.
    return Reflect.apply(connect, this.setNoDelay(), args)
  }
  // Node runs the events of an accepted socket outside its listener's context.
  subscribe('net.server.socket', (message) => {
    const { socket } = message as { socket: Socket }
    const [guest, { emit }] = [currentGuest.getStore(), socket.setNoDelay()]
    socket.emit = (...args: unknown[]) => currentGuest.run(guest, () => Reflect.apply(emit, socket, args))
  })
}
