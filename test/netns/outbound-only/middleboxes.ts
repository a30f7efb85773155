/**
 * What stands between an outbound-only datacenter and its hub: an HTTP proxy, and the hub's load balancer.
 */
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { connect, createServer } from 'node:net'
import { type Duplex, pipeline } from 'node:stream'
import { INTERNET, type Link } from '../wan/link.ts'

const PROXY_PORT = 3128
const BALANCER_PORT = 443
const CONNECT_TIMEOUT_MS = 10_000

function relay(client: Duplex, target: string, greeting = ''): void {
  const [host = '', port] = target.split(':')
  const upstream = connect({ host, port: Number(port), allowHalfOpen: true, noDelay: true }).unref()
  // A dial across a cut link would keep the process alive for two minutes.
  setTimeout(() => upstream.connecting && upstream.destroy(), CONNECT_TIMEOUT_MS).unref()
  upstream.once('connect', () => client.write(greeting))
  pipeline(client, upstream, () => {})
  pipeline(upstream, client, () => {})
}

/** Drops the packets that leave a site and match an nftables expression. @returns the repair */
export function dropOutgoing(link: Link, match: string): () => void {
  link.run('nft', `table ip egress { chain out { type filter hook output priority 0; oifname wan ${match} drop; }; }`)
  return () => link.run('nft', 'delete table ip egress')
}

/** An HTTP CONNECT proxy that needs a password, and reaches only public addresses. */
export class HttpProxy {
  readonly password = 'proxy-password'
  readonly url = `http://shop:${this.password}@${INTERNET}:${PROXY_PORT}`
  /** Every "host:port" that a client has requested. */
  readonly targets = new Set<string>()
  readonly #clients = new Set<Duplex>()
  #isBlocked = false

  async listen(): Promise<void> {
    const server = createHttpServer().on('connect', ({ url = '', headers, socket }) => {
      const refuse = (status: string) => socket.resume().end(`HTTP/1.1 ${status}\r\n\r\n`)
      this.targets.add(url)
      this.#clients.add(socket.unref())
      socket.on('error', () => {}).on('close', () => this.#clients.delete(socket))
      if (headers['proxy-authorization'] !== `Basic ${btoa(`shop:${this.password}`)}`) refuse('407 Who are you')
      else if (this.#isBlocked || !url.startsWith('198.18.')) refuse('403 Forbidden')
      else relay(socket, url, 'HTTP/1.1 200 OK\r\n\r\n')
    })
    await once(server.listen(PROXY_PORT, INTERNET).unref(), 'listening')
  }

  /** Leaves a site no other way out. */
  confine(link: Link): void {
    dropOutgoing(link, `th dport != ${PROXY_PORT}`)
  }

  /** Closes all connections, and forbids new ones. @returns the repair */
  block(): () => void {
    this.#isBlocked = true
    for (const client of this.#clients) client.destroy()
    return () => {
      this.#isBlocked = false
    }
  }
}

/** A round-robin TCP load balancer. A removed backend keeps its connections. */
export class LoadBalancer {
  readonly address = `${INTERNET}:${BALANCER_PORT}`
  backends: readonly string[] = []

  async listen(): Promise<void> {
    let turn = 0
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
      const backend = this.backends[turn++ % this.backends.length]
      if (backend) relay(client.unref(), backend)
      else client.destroy()
    })
    await once(server.listen(BALANCER_PORT, INTERNET).unref(), 'listening')
  }
}
